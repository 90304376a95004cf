//! The output of `share` for each step.
//!
//! A terminal gets the code first, and a summary that fits 80 × 24. A pipe, `--json` and
//! `--tickets` get the CID, the ticket and the receiver's commands for each path.

use std::io::{IsTerminal, stderr, stdout};

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::Step;
use peerglass_files::{LeftOut, Share, Suspect};

use crate::args::ShareArgs;
use crate::commands::parity;
use crate::failure::Failure;
use crate::hint::{self, Hint, local_name};
use crate::output::{MAX_NAMED, Output, count};
use crate::running::Nodes;
use crate::status_panel::StatusPanel;
use crate::{qr, reach};

pub(super) struct Screen<'a> {
    args: &'a ShareArgs,
    nodes: &'a Nodes,
    panel: &'a StatusPanel,
    /// The number of paths.
    paths: usize,
    /// Whether a daemon serves the shares. The daemon's messages go to its log.
    is_handed_over: bool,
    /// Whether to print the short form for a terminal.
    is_brief: bool,
    /// Whether the brief form has shown the receiver's command.
    has_command: bool,
    pub(super) shares: Vec<Share>,
}

impl<'a> Screen<'a> {
    pub(super) fn new(
        args: &'a ShareArgs,
        nodes: &'a Nodes,
        panel: &'a StatusPanel,
        paths: usize,
        is_handed_over: bool,
    ) -> Self {
        let is_terminal = stdout().is_terminal() && stderr().is_terminal();
        Self {
            args,
            nodes,
            panel,
            paths,
            is_handed_over,
            is_brief: is_terminal && !nodes.output.json && !args.tickets,
            has_command: false,
            shares: Vec::new(),
        }
    }

    pub(super) fn show(&mut self, step: &Step<'_>) -> Result<(), Failure> {
        let output = self.nodes.output;
        match step {
            Step::Shared(share) => self.shared(Share::clone(share))?,
            Step::Protected(share, protected) => parity::report(protected, share, output)?,
            Step::Published(share) => {
                let follow = self
                    .nodes
                    .with_network_flags(Hint::new("follow").arg(&share.ticket));
                output.say(format_args!(
                    "everybody whom you tell can follow what you publish:\n  {follow}"
                ));
            }
            Step::Issued(code, link) if self.is_brief => {
                if let Some(command) = self.nodes.get_by_code(code, None, true) {
                    self.show_instruction(&command, *link);
                }
            }
            _ if self.is_brief => {}
            Step::Unannounced(ticket) => output.say(reach::unannounced(ticket)),
            Step::Announced(peers) => {
                output.say(format_args!(
                    "announced to {}",
                    count(*peers as u64, "peer")
                ));
            }
            Step::Issued(..) | Step::Submitted => {}
        }
        Ok(())
    }

    fn shared(&mut self, share: Share) -> Result<(), Failure> {
        let output = self.nodes.output;
        report_earlier_versions(&share, output);
        if !self.is_brief {
            self.print_in_full(share.clone())?;
        } else if !self.has_command {
            let command = self.by_code(&share, true);
            let command = command.unwrap_or_else(|| self.by_ticket(&share));
            self.show_instruction(&command, share.link.as_deref());
        }
        report_left_out(&share, output);
        self.shares.push(share);
        let hidden = match (self.is_brief, &self.shares[..]) {
            (false, [.., last]) => last.hidden,
            (true, all) if all.len() == self.paths => {
                self.summarize();
                all.iter().map(|share| share.hidden).sum()
            }
            _ => 0,
        };
        if hidden > 0 {
            output.say(format_args!(
                "hidden files are shared too: {hidden} (--no-hidden leaves them out)"
            ));
        }
        // All shares of one command are reachable from the same networks.
        if self.shares.len() == if self.is_brief { self.paths } else { 1 } {
            self.report_reach(&self.shares[0]);
        }
        Ok(())
    }

    fn show_instruction(&mut self, command: &Hint, link: Option<&str>) {
        let mut text = format!("on the other side: {command}");
        text.extend(link.map(|link| format!("\nor in a browser:   {link}")));
        self.panel.show_instruction(&text, link);
        self.has_command = true;
    }

    fn summarize(&self) {
        let what = match (&self.shares[..], &self.args.name) {
            _ if self.args.text.is_some() => "a text".to_owned(),
            ([_], Some(name)) => name.clone(),
            ([share], None) => local_name(share.path.as_ref()),
            (all, _) => count(all.len() as u64, "item"),
        };
        let bytes = HumanBytes(self.shares.iter().map(|share| share.bytes).sum());
        self.nodes.output.say(format_args!(
            "sharing {}, {bytes} (--tickets shows tickets and CIDs)",
            one_line(what)
        ));
    }

    fn report_reach(&self, share: &Share) {
        let (Ok(ticket), output) = (share.ticket.parse(), self.nodes.output) else {
            return;
        };
        match self.nodes.peers.anywhere {
            // The node reports when the code becomes reachable.
            true if !self.is_handed_over => {}
            false if self.is_brief => reach::report_briefly(&ticket, output),
            anywhere => reach::report(&ticket, anywhere, output),
        }
    }

    fn print_in_full(&self, mut share: Share) -> Result<(), Failure> {
        let output = self.nodes.output;
        let once = self.args.once;
        let mut by_code = self.by_code(&share, once);
        // Only the receiver of the code ends the share, so the ticket is not suggested.
        let command = by_code.take_if(|_| once);
        share.command = command
            .unwrap_or_else(|| self.by_ticket(&share))
            .to_string();
        let by_code = by_code.map_or_else(String::new, |command| format!("{command}\n  or\n    "));
        let link = share
            .link
            .as_ref()
            .map(|link| format!("\n  link     {link}"));
        if !once && link.is_none() {
            qr::show_ticket(&share.ticket, output);
        }
        let path = one_line(&share.path);
        let link = link.unwrap_or_default();
        let command = &share.command;
        output.result(
            &share,
            format_args!(
                "{path}\n  CID      {}\n  ticket   {}{link}\n  on the other side:\n    \
                 {by_code}{command}\n",
                share.cid, share.ticket,
            ),
        )?;
        if let Some(link) = share.link.filter(|_| self.shares.len() + 1 == self.paths) {
            qr::show_link(&link, output);
        }
        Ok(())
    }

    fn by_code(&self, share: &Share, is_required: bool) -> Option<Hint> {
        let code = share.code.as_ref()?;
        let ticket = Some(share.ticket.as_str());
        self.nodes.get_by_code(code, ticket, is_required)
    }

    fn by_ticket(&self, share: &Share) -> Hint {
        let name = self.args.name.as_ref().unwrap_or(&share.path);
        self.nodes.with_network_flags(match self.args.text {
            Some(_) => Hint::new("get").arg(&share.ticket).switch("-o -"),
            None => hint::get(&share.ticket, name.as_ref()),
        })
    }
}

fn report_earlier_versions(share: &Share, output: Output) {
    for cid in &share.earlier {
        output.warn(format_args!(
            "an earlier version of {} stays shared as it was, with all that was in it: \
             `peerglass unshare {cid}` ends that, also for followers, and any other share of the \
             same content",
            one_line(&share.path)
        ));
    }
    for Suspect { path, earlier, .. } in share.damaged.iter().take(MAX_NAMED) {
        output.warn(format_args!(
            "{} looks damaged: its content has changed but its modification time has not. It \
                 is shared as it is. `peerglass repair` restores it from parity or another \
                 peer; if you made the change, accept it with `peerglass unshare {earlier}`",
            one_line(path)
        ));
    }
    if let Some(more @ 1..) = share.damaged.len().checked_sub(MAX_NAMED) {
        output.warn(format_args!("{more} more look damaged (--json names all)"));
    }
    if let Some(code) = &share.kept_parity {
        output.say(format_args!("it keeps its parity ({code})"));
    }
}

/// Reports the files that are left out of the share.
fn report_left_out(share: &Share, output: Output) {
    let (by_choice, missing): (Vec<_>, Vec<_>) =
        share.left_out.iter().partition(|left| left.is_hidden);
    for left in missing.iter().take(MAX_NAMED) {
        warn_left_out(left, output);
    }
    if missing.len() > MAX_NAMED {
        output.warn(format_args!(
            "not shared either: {} more (--json names all)",
            missing.len() - MAX_NAMED
        ));
    }
    if !by_choice.is_empty() {
        let names = count(by_choice.len() as u64, "hidden name");
        output.say(format_args!("left out, as asked: {names}"));
    }
}

fn warn_left_out(left: &LeftOut, output: Output) {
    output.warn(format_args!(
        "not shared: {}: {}",
        one_line(&left.path),
        left.why
    ));
}

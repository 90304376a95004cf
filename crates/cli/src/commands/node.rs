//! `peerglass node`: serve earlier shares until stopped.

use std::time::Duration;

use peerglass_core::plain::one_line;
use peerglass_files::internal::{ErrorExt, FilesExt, Purpose};
use peerglass_files::{Network, Options};
use peerglass_node::Multiaddr;
use peerglass_node::internal::HostPort;
use peerglass_node::reach::worth_telling;
use peerglass_store::DiskStore;
use peerglass_store::disk::{Root, RootKind};
use serde::Serialize;

use crate::args::{DataArgs, NodeCommandArgs};
use crate::commands::{install, status};
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::Output;
use crate::running::{Nodes, daemon, serve};
use crate::{flags, settings, signals};

#[derive(Serialize)]
struct Shown {
    peer: String,
    addresses: Vec<String>,
    /// The addresses as `host:port`, if the node can be a relay.
    relay: Vec<String>,
    shares: Vec<Share>,
    /// Incomplete downloads, whose blocks so far are served too.
    unfinished: Vec<Share>,
}

#[derive(Serialize)]
struct Share {
    cid: String,
    path: String,
}

impl Share {
    fn of(root: &Root) -> Self {
        Self {
            cid: root.cid.to_string(),
            path: root.path.display().to_string(),
        }
    }
}

/// Warns of shares that can no longer be fetched in full. Checking large shares takes a while.
async fn warn_of_problems(store: DiskStore, shares: Vec<Root>, output: Output) {
    let check = move || {
        for root in shares {
            if let Some(problem) = store.problem(&root.cid) {
                output.warn(format_args!(
                    "{} cannot be fetched whole: {problem}. Restore the original files, or end \
                     the share with `{}`",
                    one_line(root.path.display()),
                    Hint::new("unshare").arg(&root.path)
                ));
            }
        }
    };
    // A panic only loses the warnings.
    let _ = tokio::task::spawn_blocking(check).await;
}

/// Returns whether the node relays for others, and does not need a relay itself.
fn offers_relaying(nodes: &Nodes, args: &NodeCommandArgs) -> bool {
    let peers = &nodes.peers;
    peers.network == Network::Private && peers.relays.is_empty() && !args.node.routers.no_relaying
}

/// Returns the addresses as `host:port`, the most widely reachable first.
fn short_forms(addresses: &[Multiaddr]) -> Vec<String> {
    let mut all = Vec::new();
    let best_first = worth_telling(&[], addresses);
    for short in best_first.iter().filter_map(HostPort::of) {
        if !all.contains(&short) {
            all.push(short);
        }
    }
    all.iter().map(HostPort::to_string).collect()
}

fn report_relaying(addresses: &[String], output: Output) {
    let set = |address| {
        format!(
            "\n  {}",
            Hint::new("config").arg("set").arg("relay").arg(address)
        )
    };
    let commands: String = addresses.iter().map(set).collect();
    if !commands.is_empty() {
        output.say(format_args!(
            "to use this node as their relay, others name an address that they can reach:{commands}"
        ));
    }
}

/// Runs the command.
pub(crate) async fn run(args: &NodeCommandArgs, output: Output) -> Result<(), Failure> {
    let adapt = |options: Options| {
        settings::anywhere_if(args.anywhere, options)
            .daemon(true)
            .earlier_shares(!args.new_only)
    };
    let (files, nodes) = Nodes::open(&args.node, &adapt, output)?;
    if args.service {
        if !cfg!(target_os = "linux") {
            let why = "--service writes a unit for systemd, which only Linux has: run `peerglass \
                       node --background` when you log in";
            return Err(Failure::new(Code::Usage, "make a service", why));
        }
        return install::service(files.dir(), output);
    }
    if args.background {
        daemon::ensure(&files, &flags::of_this_command())?;
        let data_dir = args.node.data_dir.clone();
        return status::status(&DataArgs { data_dir }, output);
    }
    if args.detached {
        signals::outlive_the_terminal();
    }
    let every = Duration::from_secs(args.check_every.saturating_mul(3600));
    let server = files.serve(Purpose::Daemon(every)).await?;
    let node = server.node();
    let setup = async {
        let info = node
            .info()
            .await
            .while_doing(|| "ask the node for its addresses".to_owned())?;
        let roots = node
            .store()
            .roots()
            .while_doing(|| "list what is shared".to_owned())?;
        let (unfinished, mut shares): (Vec<_>, Vec<_>) = roots
            .iter()
            .partition(|root| root.kind == RootKind::Downloading);
        // Omit the user's private copies, and the shares of groups that this node is not in.
        shares.retain(|root| node.gives(&root.cid));
        let roots: Vec<Root> = shares.iter().map(|root| (*root).clone()).collect();
        let shown = Shown {
            peer: info.id.to_string(),
            addresses: info
                .addresses
                .iter()
                .map(|address| format!("{address}/p2p/{}", info.id))
                .collect(),
            relay: match offers_relaying(&nodes, args) {
                true => short_forms(&info.addresses),
                false => Vec::new(),
            },
            shares: shares.into_iter().map(Share::of).collect(),
            unfinished: unfinished.into_iter().map(Share::of).collect(),
        };
        let list = |items: Vec<String>| {
            items
                .iter()
                .map(|item| format!("\n  {item}"))
                .collect::<String>()
        };
        let section = |heading: &str, shares: &[Share]| {
            if shares.is_empty() {
                return String::new();
            }
            let line = |share: &Share| format!("{}  {}", share.cid, one_line(&share.path));
            format!("\n{heading}:{}", list(shares.iter().map(line).collect()))
        };
        output.result(
            &shown,
            format_args!(
                "peer {}\naddresses (others join with --bootstrap ADDRESS):{}{}{}",
                shown.peer,
                list(shown.addresses.clone()),
                section("shares", &shown.shares),
                section("unfinished downloads", &shown.unfinished)
            ),
        )?;
        report_relaying(&shown.relay, output);
        warn_of_problems(node.store().clone(), roots, output).await;
        Ok(())
    };
    serve(&server, setup, std::future::pending(), output).await
}

//! `peerglass collect`: take uploads from browsers into a folder, until Ctrl-C.

use std::collections::BTreeSet;
use std::io::{IsTerminal, stderr, stdout};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::{FilesExt, blocking};
use peerglass_files::{CollectOptions, Files, Inbox, Upload};
use peerglass_node::rate::Amount;
use serde_json::json;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::output::{Output, count, name};
use crate::settings::SettingsArgs;
use crate::status_panel::StatusPanel;
use crate::{qr, signals};

/// The interval between updates of the number of running uploads.
const REFRESH: Duration = Duration::from_millis(200);
/// The timeout for writing the last lines to a slow reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct CollectArgs {
    /// Folder for the files; it is created if necessary
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Maximum size of the files that a device sends together
    #[arg(long, value_name = "SIZE", default_value = "4G", value_parser = size)]
    max_size: u64,
    /// Maximum number of files in all
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    max_files: u64,
    /// Space that uploads must leave free on the disk
    #[arg(long, value_name = "SIZE", default_value = "256M", value_parser = size)]
    min_free: u64,
    /// Address of the link. Default: the one that a device on the LAN most likely reaches
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// TCP port of the link. Default: one of the setting `port`, or any free one
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Ignore the settings file (`peerglass config`)
    #[arg(long)]
    no_config: bool,
}

fn size(text: &str) -> Result<u64, &'static str> {
    let wrong = "give a number of bytes, like 500M or 10G";
    text.parse().map(|Amount(bytes)| bytes).map_err(|_| wrong)
}

/// Runs the command.
pub(crate) async fn run(args: &CollectArgs, output: Output) -> Result<(), Failure> {
    let interruption = signals::interruption();
    let settings = SettingsArgs {
        no_config: args.no_config,
        ..SettingsArgs::default()
    };
    let files = output.files(None)?;
    let files = files.with_options(settings.options(&[], false)?);
    let inbox = files.collect_with(&args.folder, options(args)).await?;
    let panel = StatusPanel::new(output);
    announce(args, &inbox, &panel, output)?;
    let mut showing = Box::pin(show_uploads(&files, &inbox.link, &panel, output));
    let failed = tokio::select! {
        shown = &mut showing => Some(shown),
        () = interruption => None,
    };
    files.stop_collecting(&inbox.link).await?;
    match failed {
        Some(shown) => shown,
        None => timeout(FLUSH_TIMEOUT, showing).await.unwrap_or(Ok(())),
    }
}

fn options(args: &CollectArgs) -> CollectOptions {
    let options = CollectOptions::new()
        .max_size(args.max_size)
        .max_files(args.max_files)
        .min_free(args.min_free);
    let options = args.port.into_iter().fold(options, CollectOptions::port);
    (args.address.into_iter()).fold(options, CollectOptions::address)
}

fn announce(
    args: &CollectArgs,
    inbox: &Inbox,
    panel: &StatusPanel,
    output: Output,
) -> Result<(), Failure> {
    let link = &inbox.link;
    if stdout().is_terminal() && stderr().is_terminal() && !output.json {
        panel.show_instruction(&format!("to send files, open: {link}"), Some(link));
    } else {
        output.result(inbox, link)?;
        qr::show_link(link, output);
    }
    if args.address.is_none() && link.starts_with("http://127.") {
        output
            .warn("the link works on this machine only: connect it to a network, or use --address");
    }
    output.say(format_args!(
        "at most {} at once and {} in all, while {} stay free\n\
         collecting in {}; press Ctrl-C to stop",
        HumanBytes(inbox.max_size),
        count(inbox.max_files, "file"),
        HumanBytes(inbox.min_free),
        name(&args.folder)
    ));
    Ok(())
}

/// Prints each file and keeps their count, until the link has stopped.
async fn show_uploads(
    files: &Files,
    link: &str,
    panel: &StatusPanel,
    output: Output,
) -> Result<(), Failure> {
    let mut totals = Totals::default();
    loop {
        let upload = match timeout(REFRESH, files.next_upload(link)).await {
            Ok(next) => match next? {
                None => break,
                upload => upload,
            },
            Err(_) => None,
        };
        upload.iter().for_each(|upload| totals.add(upload));
        let status = totals.describe(files.running_uploads(link));
        let panel = panel.clone();
        // A full pipe must not keep Ctrl-C from working, so another thread writes.
        blocking(move || {
            panel.set_status(Some(status), 0);
            upload.map_or(Ok(()), |upload| print(&upload, output))
        })
        .await?;
    }
    panel.set_status(Some(totals.describe(0)), 0);
    panel.close();
    Ok(())
}

fn print(upload: &Upload, output: Output) -> Result<(), Failure> {
    let name = one_line(&upload.name);
    let bytes = HumanBytes(upload.bytes);
    let text = format!("{}: {name} ({bytes})", upload.address);
    output.result(&json!({ "upload": upload }), text)
}

#[derive(Default)]
struct Totals {
    files: u64,
    bytes: u64,
    /// The addresses from which files were uploaded.
    devices: BTreeSet<String>,
}

impl Totals {
    fn add(&mut self, upload: &Upload) {
        self.files += 1;
        self.bytes += upload.bytes;
        self.devices.insert(upload.address.clone());
    }

    fn describe(&self, running: usize) -> String {
        let files = count(self.files, "file");
        let devices = count(self.devices.len() as u64, "device");
        let text = format!("{files} from {devices}, {}", HumanBytes(self.bytes));
        match running {
            0 => text,
            _ => format!("{text}; {} running", count(running as u64, "upload")),
        }
    }
}

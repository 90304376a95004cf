//! `peerglass config`: shows and changes the settings file.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use peerglass_files::internal::FilesExt;
use peerglass_files::{Setting, Settings};
use serde_json::json;

use crate::failure::Failure;
use crate::output::{Output, name};

#[derive(Debug, Args)]
#[command(
    after_help = "Keys: network, relay, bootstrap, upnp, up, down, relay-budget, anywhere, port. \
                  Each takes the values of the flag with the same name, and that flag overrides \
                  it. See docs/settings.md.\n\n\
                  Examples: peerglass config set relay relay.example.org:4001\n          \
                  peerglass config set up 2M\n          \
                  peerglass config unset relay"
)]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    action: Option<Action>,
    /// Directory with the pinned keys of relays. Default: the platform's data directory
    #[arg(long, global = true, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    data_dir: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show every setting and where its value comes from (the default)
    #[command(alias = "list")]
    Show,
    /// Remember a value
    Set {
        /// The key, such as relay
        key: String,
        /// The value; relay and bootstrap take several
        #[arg(required = true)]
        value: Vec<String>,
    },
    /// Restore a default
    Unset {
        /// The key, such as relay
        key: String,
    },
    /// Print the path of the settings file
    Path,
    /// Forget the pinned key of a relay; its next use pins the key that it has then
    Forget {
        /// The relay, as it is written in --relay or in the settings
        #[arg(value_name = "HOST:PORT")]
        relay: String,
    },
}

/// Runs the command.
pub(crate) fn run(args: &ConfigArgs, output: Output) -> Result<(), Failure> {
    let path = Settings::default_path;
    match args.action.as_ref().unwrap_or(&Action::Show) {
        Action::Show => {
            let path = path()?;
            let settings = Settings::load()?.list();
            explain_anywhere(&settings, output);
            show(&path, &settings, output)
        }
        Action::Set { key, value } => {
            Settings::set(path()?, key, &value.join(" "))?;
            report_change(args, &path()?, key, output)
        }
        Action::Unset { key } => {
            Settings::unset(path()?, key)?;
            report_change(args, &path()?, key, output)
        }
        Action::Path => {
            let path = path()?;
            output.result(&json!({ "path": path.display().to_string() }), name(&path))
        }
        Action::Forget { relay } => {
            Settings::forget_relay(output.files(args.data_dir.as_deref())?.dir(), relay)?;
            output.result(
                &json!({ "relay": relay }),
                format_args!("the key of {relay} is forgotten; its next use pins a new one"),
            )
        }
    }
}

fn show(path: &Path, settings: &[Setting], output: Output) -> Result<(), Failure> {
    let widths = settings.iter().map(|setting| setting.value.len());
    // A multiaddr would push the last column, each value's origin, off the screen.
    let width = widths.filter(|width| *width <= 40).max().unwrap_or(0);
    let row = |setting: &Setting| {
        let Setting { key, value, .. } = setting;
        format!("{key:12}  {value:width$}  {}", source(setting, path))
    };
    let rows: Vec<String> = settings.iter().map(row).collect();
    let object = json!({ "path": path.display().to_string(), "settings": settings });
    output.result(&object, rows.join("\n"))
}

/// Explains `anywhere` if it is on. Otherwise the rows `network` and `upnp` would suggest that
/// nothing leaves the LAN.
fn explain_anywhere(settings: &[Setting], output: Output) {
    let is_on = |it: &Setting| it.key == "anywhere" && it.value == "true";
    if settings.iter().any(is_on) {
        output.say(
            "`anywhere` overrides `network` and `relay`: `share` and `node` serve on the Internet, \
             and request a port mapping unless you set `upnp` to false",
        );
    }
}

fn source(setting: &Setting, path: &Path) -> String {
    let note = match setting.unused {
        true => " (not used on this network)",
        false => "",
    };
    match setting.line {
        Some(line) => format!("{}:{line}{note}", name(path)),
        None if setting.key == "network" && setting.value != "lan" => {
            "default with a relay, a bootstrap peer or UPnP".to_owned()
        }
        None => "default".to_owned(),
    }
}

/// Shows the setting that has changed, and what keeps the change from taking effect.
fn report_change(args: &ConfigArgs, path: &Path, key: &str, output: Output) -> Result<(), Failure> {
    let mut settings = match Settings::load() {
        Ok(settings) => settings.list(),
        Err(why) => {
            output.warn(format_args!("the change is saved, but commands {why}"));
            return Ok(());
        }
    };
    for setting in settings.iter().filter(|setting| setting.unused) {
        output.warn(format_args!(
            "`{}` is not used on the network that the settings select: `peerglass config unset \
             network` lets it choose one",
            setting.key
        ));
    }
    explain_anywhere(&settings, output);
    settings.retain(|setting| setting.key == key);
    // A misspelt key that was removed has no value to show.
    if !settings.is_empty() || output.json {
        show(path, &settings, output)?;
    }
    let files = output.files(args.data_dir.as_deref());
    let is_running = files.and_then(|files| files.status_of_all()).is_ok();
    if is_running {
        output.say("a running node keeps its earlier settings until it is restarted");
    }
    Ok(())
}

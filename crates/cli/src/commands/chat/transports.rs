//! [`Transports`]: how friends outside the LAN are reached, according to the command line.

use std::fs;
use std::path::{Path, PathBuf};

use peerglass_files::Files;
use peerglass_files::internal::{Connectivity, FilesExt, OptionsExt};
use peerglass_net::chat::Lan;
use peerglass_net::connect::Mode;
use peerglass_net::internal::SettingsExt;
use peerglass_net::{Settings, SettingsError};
use peerglass_node::Options;

use crate::args::ChatArgs;
use crate::failure::{Failure, While};
use crate::output::Output;

pub(super) struct Transports {
    /// The directory of the libp2p node and of the messages in transit.
    folder: PathBuf,
    settings: Option<PathBuf>,
    /// The values of `--transports`.
    transports: Vec<String>,
    /// The transports that the flags, the environment and the settings file select together.
    pub(super) names: Vec<String>,
    /// Whether the user has requested these transports, so that the chat must not run without them.
    pub(super) are_required: bool,
    /// A warning about settings that have no effect.
    pub(super) warning: Option<String>,
    /// The relays and UPnP.
    peers: Connectivity,
    /// The data directory, which holds the pinned keys of relays.
    files: Files,
}

impl Transports {
    pub(super) fn new(
        folder: PathBuf,
        args: &ChatArgs,
        settings: &Settings,
        output: Output,
    ) -> Result<Self, Failure> {
        // A relay learns this machine's address, so the values of `peerglass config` apply only to
        // the default transports. An anonymous or covert chat contacts a `--relay` to learn its key
        // only if the chat uses libp2p.
        let is_concealed = settings.is_anonymous() || settings.is_covert();
        let mut config = args.config;
        let names = settings.chat_transports();
        config.no_config |= is_concealed || !has_default_transports(args);
        config.no_upnp |= args.no_lan;
        let has_libp2p = !settings.is_anonymous() && names.iter().any(|name| name == "libp2p");
        let has_relays = has_libp2p || !is_concealed;
        let relays = if has_relays { &args.relay[..] } else { &[] };
        let are_selected = args.settings.is_some() || !args.transports.is_empty();
        let has_friends = args.invite || !args.meet.is_empty();
        Ok(Self {
            folder,
            settings: args.settings.clone(),
            transports: args.transports.clone(),
            names,
            are_required: are_selected || has_friends || is_concealed || args.no_lan,
            warning: settings.warning(),
            peers: config
                .options(relays, args.upnp)?
                .anywhere(false)
                .connectivity(),
            files: output.files(args.data_dir.as_deref())?,
        })
    }

    /// Returns whether an earlier run has reached outside the LAN.
    pub(super) fn were_used(&self) -> bool {
        self.folder.exists()
    }

    /// Starts the transports of `lan`. If they are running (`is_beyond`), the chat only reports its
    /// invitation again.
    pub(super) async fn start(&self, lan: &mut Lan) -> Result<(), Failure> {
        let mut settings = Settings::new("");
        let mut relays = Vec::new();
        if !lan.is_beyond() {
            settings = read(self.settings.as_deref(), &self.transports).blaming_input(doing)?;
            relays = self.files.resolve_relays(&self.peers).await?;
        }
        let options = || Options {
            relays: relays.clone(),
            forwarding: self.peers.upnp,
            ..Options::new(&self.folder)
        };
        let started = lan.go_beyond_with(settings, options).await;
        started.while_doing(doing)
    }

    /// Records the settings file of this run. Returns a warning if only the previous run had one,
    /// because friends may know only the address that the file configured.
    pub(super) fn remember_settings(&self) -> Option<String> {
        let note = self.folder.join("last-settings");
        if let Some(file) = &self.settings {
            // If this write fails, the only effect is that the next run cannot warn.
            let _ = peerglass_store::private::replace(&note, file.to_string_lossy().as_bytes());
            return None;
        }
        let file = fs::read_to_string(&note).ok()?;
        let _ = fs::remove_file(&note);
        Some(format!(
            "the previous run had `--settings {file}`: without it, friends cannot reach you at the \
             addresses in that file"
        ))
    }
}

/// Returns whether neither the command line nor the environment chooses transports or a mode.
fn has_default_transports(args: &ChatArgs) -> bool {
    let is_set = |name| std::env::var_os(name).is_some();
    args.settings.is_none()
        && args.transports.is_empty()
        && !is_set("PEERGLASS_NET_CARRIERS")
        && !is_set("PEERGLASS_NET_MODE")
}

/// Returns the settings of this run. Those that cannot be read are an error, because they may have
/// asked for an anonymous or covert chat.
pub(super) fn settings(args: &ChatArgs) -> Result<Settings, Failure> {
    let settings = read(args.settings.as_deref(), &args.transports).blaming_input(doing)?;
    Ok(match args.anonymous {
        true => settings.mode(Mode::Anonymous),
        false => settings,
    })
}

fn doing() -> String {
    "reach friends outside this LAN".to_owned()
}

/// Reads the settings. `transports` override the environment, which overrides the file.
fn read(file: Option<&Path>, transports: &[String]) -> Result<Settings, SettingsError> {
    let settings = match file {
        Some(file) => Settings::read(file)?,
        None => Settings::new(""),
    };
    match transports {
        [] => settings.environment(),
        names => settings.environment()?.carriers(names),
    }
}

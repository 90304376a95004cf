//! [`Settings`]: a peer's configuration, from code, a file and the environment.

mod ways;

use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peerglass_core::Rng;
use peerglass_mail::endpoint::Endpoint;
use peerglass_mail::{Config, Mail, Strangers};
use peerglass_record::{Off, Tee};
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::runtime::Runtime;
use serde::Deserialize;
use thiserror::Error;

use crate::carrier::Carrier;
use crate::desk::Desk;
use crate::driver::{BoxedRecorder, Driver, Parts};
use crate::log::Log;
use crate::net::Net;
use crate::places::Table;
use crate::redact::redact;
use crate::settings::ways::{Libp2pKeys, Ways, WebSocketKeys};

/// What the names of variables in the environment begin with.
const ENVIRONMENT: &str = "PEERGLASS_NET_";

/// How a peer is set up.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::{Settings, Strangers};
///
/// let net = Settings::new("alice.db").named("alice").strangers(Strangers::Welcome).start().await?;
/// # Ok(()) }
/// ```
pub struct Settings {
    file: PathBuf,
    name: Option<String>,
    carriers: Vec<Box<dyn Carrier>>,
    ways: Ways,
    config: Config,
    recorder: BoxedRecorder,
    log: Option<PathBuf>,
}

/// Why a peer cannot start.
#[derive(Debug, Error)]
pub enum OpenError {
    /// Its file cannot be used.
    #[error(transparent)]
    Disk(#[from] SavedError),
    /// Its file cannot be made.
    #[error("cannot create {path}: {source}", path = .path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It is of something else, or of a later version.
    #[error("{} does not contain readable peer state: choose another file, or move it away to \
             start afresh", .0.display())]
    Unreadable(PathBuf),
    /// There is no key without randomness.
    #[error("the system's random number generator failed: {0}")]
    Dice(#[from] getrandom::Error),
    /// A carrier cannot be used.
    #[error("cannot start the transport `{name}`: {why}")]
    Carrier {
        /// Which.
        name: String,
        /// Why not.
        why: String,
    },
    /// There are settings that make no sense.
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

/// What is wrong with settings.
#[derive(Debug, Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("cannot read the settings file {path}: {source}", path = .path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It is no valid TOML, or has a key that does not exist.
    #[error("invalid settings in {path}: {why}", path = .path.display())]
    Syntax {
        /// Which file.
        path: PathBuf,
        /// What is wrong, and where.
        why: String,
    },
    /// A value is not one of those there are.
    #[error("invalid value {value:?} for `{name}`: it must be {expected}")]
    Value {
        /// The key, or the variable.
        name: String,
        /// What stands there.
        value: String,
        /// What could.
        expected: &'static str,
    },
}

/// A file of settings.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Keys {
    file: Option<PathBuf>,
    log: Option<PathBuf>,
    name: Option<String>,
    carriers: Option<Vec<String>>,
    prefer: Option<String>,
    strangers: Option<String>,
    life_secs: Option<u64>,
    longest: Option<usize>,
    waiting: Option<usize>,
    room: Option<usize>,
    held: Option<usize>,
    websocket: Option<WebSocketKeys>,
    libp2p: Option<Libp2pKeys>,
    gateway: Option<crate::gateways::Keys>,
    credits: Option<crate::credits::Keys>,
    retry: Option<crate::services::RetryKeys>,
}

impl Settings {
    /// A peer that keeps its identity and its messages in this file. It is made if it is not there.
    #[must_use]
    pub fn new(file: impl Into<PathBuf>) -> Self {
        Self {
            file: file.into(),
            name: None,
            carriers: Vec::new(),
            ways: Ways::default(),
            config: Config::default(),
            recorder: Box::new(Off),
            log: None,
        }
    }

    /// Reads settings from a TOML file. Paths in it are relative to where it is.
    ///
    /// # Errors
    ///
    /// When it cannot be read or makes no sense.
    pub fn read(path: &Path) -> Result<Self, SettingsError> {
        let (file, whole) = (path.to_owned(), std::fs::read(path));
        let bytes = whole.map_err(|source| SettingsError::File { path: file, source })?;
        let wrong = |why: String| SettingsError::Syntax {
            path: path.to_owned(),
            why,
        };
        let text = peerglass_core::text::decode(&bytes);
        let text =
            text.ok_or_else(|| wrong("unknown text encoding: save the file as UTF-8".to_owned()))?;
        let mut keys: Keys =
            toml::from_str(&text).map_err(|error| wrong(describe(&error, &text)))?;
        let folder = path.parent().unwrap_or(Path::new(""));
        let file = keys
            .file
            .as_ref()
            .map_or_else(|| path.with_extension("db"), |file| folder.join(file));
        let node = keys.libp2p.as_mut().and_then(|keys| keys.folder.as_mut());
        if let Some(node) = node {
            *node = folder.join(&node);
        }
        keys.log = keys.log.map(|log| folder.join(log));
        Self::new(file).with(keys)
    }

    /// Takes over what the environment says: `PEERGLASS_NET_NAME`, `_CARRIERS` (with commas between
    /// them), `_PREFER`, `_STRANGERS`, `_LOG`, and for WebSockets `_LISTEN`, `_ADDRESS` and `_PROXY`. It
    /// counts more than a file, and less than what is called after this.
    ///
    /// # Errors
    ///
    /// When a variable makes no sense.
    pub fn environment(self) -> Result<Self, SettingsError> {
        self.variables(|name| std::env::var(format!("{ENVIRONMENT}{name}")).ok())
    }

    fn variables(self, variable: impl Fn(&str) -> Option<String>) -> Result<Self, SettingsError> {
        let list = |text: String| text.split(',').map(|name| name.trim().to_owned()).collect();
        let before = &self.ways.websocket;
        let websocket = WebSocketKeys {
            listen: variable("LISTEN").or_else(|| before.listen.clone()),
            address: variable("ADDRESS").or_else(|| before.address.clone()),
            proxy: variable("PROXY").or_else(|| before.proxy.clone()),
        };
        self.with(Keys {
            websocket: Some(websocket),
            name: variable("NAME"),
            log: variable("LOG").map(PathBuf::from),
            carriers: variable("CARRIERS").map(list),
            prefer: variable("PREFER"),
            strangers: variable("STRANGERS"),
            ..Keys::default()
        })
    }

    fn with(mut self, keys: Keys) -> Result<Self, SettingsError> {
        let wrong = |name: &str, value: String, expected| SettingsError::Value {
            name: name.to_owned(),
            value,
            expected,
        };
        let config = &mut self.config;
        match keys.prefer.as_deref() {
            None => {}
            Some("measured") => config.is_ordered = false,
            Some("order") => config.is_ordered = true,
            Some(other) => {
                return Err(wrong("prefer", other.to_owned(), "`measured` or `order`"));
            }
        }
        config.strangers = match keys.strangers.as_deref() {
            None => config.strangers,
            Some("ask") => Strangers::Ask,
            Some("welcome") => Strangers::Welcome,
            Some("ignore") => Strangers::Ignore,
            Some(other) => {
                let expected = "`ask`, `welcome` or `ignore`";
                return Err(wrong("strangers", other.to_owned(), expected));
            }
        };
        if let Some(names) = keys.carriers {
            self.ways.name(names)?;
        }
        self.ways.websocket = keys.websocket.unwrap_or(self.ways.websocket);
        self.ways.libp2p = keys.libp2p.unwrap_or(self.ways.libp2p);
        self.name = keys.name.or(self.name);
        self.log = keys.log.or(self.log);
        config.life = keys.life_secs.map_or(config.life, Duration::from_secs);
        config.longest = keys.longest.unwrap_or(config.longest);
        config.all = keys.waiting.unwrap_or(config.all);
        config.room = keys.room.unwrap_or(config.room);
        config.held = keys.held.unwrap_or(config.held);
        Ok(self)
    }

    /// What others see as its name.
    #[must_use]
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Takes the carriers of these names, in this order: `lan`, `libp2p`, `websocket`.
    ///
    /// # Errors
    ///
    /// When there is no carrier of such a name.
    pub fn carriers(
        mut self,
        names: impl IntoIterator<Item: Into<String>>,
    ) -> Result<Self, SettingsError> {
        let names = names.into_iter().map(Into::into);
        self.ways.name(names.collect())?;
        Ok(self)
    }

    /// Adds a carrier, after those that have [names](Self::carriers). Without any there is the LAN.
    #[must_use]
    pub fn carrier(mut self, carrier: impl Carrier + 'static) -> Self {
        self.carriers.push(Box::new(carrier));
        self
    }

    /// Takes the first carrier that works, in the order in which they were added, instead of the one
    /// that is best by what is measured.
    #[must_use]
    pub fn in_order(mut self) -> Self {
        self.config.is_ordered = true;
        self
    }

    /// Who may write.
    #[must_use]
    pub fn strangers(mut self, strangers: Strangers) -> Self {
        self.config.strangers = strangers;
        self
    }

    /// Has everything recorded that happens: which carrier is taken, and why.
    #[must_use]
    pub fn recorder(mut self, recorder: BoxedRecorder) -> Self {
        self.recorder = recorder;
        self
    }

    /// Appends a line of JSON to this file for each thing that the peer does and decides. Those about
    /// one message have the same `id`, here and at its receiver.
    #[must_use]
    pub fn log(mut self, file: impl Into<PathBuf>) -> Self {
        self.log = Some(file.into());
        self
    }

    /// All parameters, to change those that have no method here. Its carriers and places are set when
    /// the peer starts.
    pub fn config(&mut self) -> &mut Config {
        &mut self.config
    }

    /// Starts the peer: a new one, or the one that is in the file.
    ///
    /// # Errors
    ///
    /// When its file or one of its carriers cannot be used.
    pub async fn start(self) -> Result<Net, OpenError> {
        let Self {
            file,
            name,
            carriers: added,
            mut ways,
            mut config,
            mut recorder,
            log,
        } = self;
        if let Some(path) = log {
            let log = Log::open(&path).map_err(|source| OpenError::File { path, source })?;
            recorder = Box::new(Tee(recorder, log));
        }
        if added.is_empty() && ways.names.is_empty() {
            ways.names.push("lan".to_owned());
        }
        let mut carriers = ways.open(&file).await?;
        carriers.extend(added);
        config.carriers = carriers.iter().map(|carrier| carrier.about()).collect();
        let names = config.carriers.iter().map(|carrier| carrier.name.clone());
        let table = Table::new(names.collect());
        config.places = Arc::new(table.clone());

        let path = file.clone();
        let (disk, saved) = peerglass_node::blocking(move || open(&path)).await?;
        let mut seeds = [[0; 32], [0; 32]];
        for seed in &mut seeds {
            getrandom::fill(seed)?;
        }
        let [secret, dice] = seeds;
        let mail = Mail::new(&secret, name.as_deref().unwrap_or_default());
        let (desk, called, ends) = Desk::new(mail.card().clone(), config.longest);
        let mut driver = Driver::new(Parts {
            runtime: Runtime::new(Endpoint::new(mail)),
            config,
            table,
            carriers,
            disk: Arc::new(disk.into()),
            dice: Rng::new(u64::from_le_bytes(*dice.first_chunk().unwrap_or(&[0; 8]))),
            desk,
            called,
            recorder,
        });
        if !driver.start(&saved).await? {
            return Err(OpenError::Unreadable(file));
        }
        let end = Arc::new(OnceLock::new());
        let net = Net::new(ends, Arc::clone(&end));
        if let Some(name) = name {
            net.rename(name);
        }
        tokio::spawn(async move {
            if let Err(why) = driver.run().await {
                // There is but one end.
                let _ = end.set(why.to_string());
            }
        });
        Ok(net)
    }
}

/// Describes a TOML error by its position. The line is not quoted, and a quoted value loses its
/// login: either may hold the password of a proxy.
fn describe(error: &toml::de::Error, text: &str) -> String {
    let mut why = error.message().to_owned();
    if let Some(quote) = why.find(['"', '`']) {
        let (mark, rest) = why[quote..].split_at(1);
        let length = rest
            .rfind(&format!("{mark}, expected"))
            .or_else(|| rest.rfind(mark));
        let quoted = &rest[..length.unwrap_or(rest.len())];
        let (range, shown) = (quote + 1..quote + 1 + quoted.len(), redact(quoted));
        why.replace_range(range, &shown);
    }
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
        return why;
    };
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    format!("line {line}, column {column}: {why}")
}

/// Opens the file of a peer, which nobody else may read.
fn open(path: &Path) -> Result<(SavedFile, peerglass_core::Saved), OpenError> {
    let mut options = OpenOptions::new();
    // An existing file is narrowed once it has turned out to be a peer's.
    let existing = options.write(true).open(path);
    let made = existing.or_else(|_| peerglass_store::private::open(path, options.create(true)));
    made.map_err(|source| OpenError::File {
        path: path.to_owned(),
        source,
    })?;
    Ok(SavedFile::open(path)?)
}

impl Net {
    /// Starts a peer that keeps its identity and its messages in this file, with the LAN as carrier
    /// and what the environment says ([`Settings::environment`]).
    ///
    /// # Errors
    ///
    /// When its file or one of its carriers cannot be used.
    pub async fn open(file: impl Into<PathBuf>) -> Result<Self, OpenError> {
        Settings::new(file).environment()?.start().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Settings, SettingsError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("alice.toml");
        std::fs::write(&path, text).unwrap();
        Settings::read(&path)
    }

    #[test]
    fn a_file_says_what_is_not_as_usual() {
        let settings = read("name = \"alice\"\nprefer = \"order\"\nlife_secs = 60\n").unwrap();
        assert_eq!(settings.name.as_deref(), Some("alice"));
        assert!(settings.file.ends_with("alice.db"));
        assert!(settings.config.is_ordered);
        assert_eq!(settings.config.life, Duration::from_secs(60));
    }

    #[test]
    fn a_file_in_another_folder_and_from_notepad_means_the_same() {
        let folder = tempfile::tempdir_in(".").unwrap();
        let path = Path::new(folder.path().file_name().unwrap()).join("alice.toml");
        let text = "\u{feff}name = \"Zoë\"\r\n".encode_utf16();
        std::fs::write(&path, text.flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
        let settings = Settings::read(&path).unwrap();
        assert_eq!(settings.name.as_deref(), Some("Zoë"));
        assert_eq!(settings.file, path.with_extension("db"));
    }

    #[test]
    fn the_environment_counts_more_than_a_file() {
        let file = "carriers = [\"lan\"]\n[websocket]\nlisten = \"0.0.0.0:80\"\nproxy = \"a:1\"\n";
        let variable = |name: &str| match name {
            "CARRIERS" => Some("websocket, libp2p".to_owned()),
            "PROXY" => Some("http://b:2".to_owned()),
            _ => None,
        };
        let settings = read(file).unwrap().variables(variable).unwrap();
        assert_eq!(settings.ways.names, ["websocket", "libp2p"]);
        let WebSocketKeys { listen, proxy, .. } = settings.ways.websocket;
        assert_eq!(listen.as_deref(), Some("0.0.0.0:80"));
        assert_eq!(proxy.as_deref(), Some("http://b:2"));
    }

    #[test]
    fn mistakes_are_named_with_what_would_be_right() {
        for (text, expected) in [
            (
                "strangers = \"maybe\"",
                "must be `ask`, `welcome` or `ignore`",
            ),
            ("carriers = [\"pigeon\"]", "must be `lan`, `libp2p`"),
            ("carriers = [\"lan\", \"lan\"]", "must be listed only once"),
            ("colour = 1", "unknown field `colour`"),
        ] {
            let error = read(text).err().unwrap().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[tokio::test]
    async fn a_proxy_under_another_key_is_refused_without_its_password() {
        for proxy in ["http://u:SECRET@a:1", "a:1:u:SECRET"] {
            for (carrier, line) in [
                ("websocket", format!("listen = {proxy:?}")),
                ("websocket", format!("address = {proxy:?}")),
                ("libp2p", format!("listen = [{proxy:?}]")),
            ] {
                let settings = read(&format!("carriers = [{carrier:?}]\n[{carrier}]\n{line}"));
                let error = settings.unwrap().start().await.unwrap_err().to_string();
                assert!(
                    error.contains("***") && !error.contains("SECRET"),
                    "{error}"
                );
            }
        }
    }

    #[test]
    fn a_syntax_error_names_its_line_and_no_password() {
        for text in [
            "[websocket]\nproxy = \"http://u:SECRET@a:1\n",
            "[websocket]\nproxi = \"http://u:SECRET@a:1\"\n",
            "[websocket]\nproxy = http://u:SECRET@a:1\n",
            "\nwebsocket = \"http://u:SECRET@a:1\"\n",
            "\n\"http://u:SECRET@a:1\" = 1\n",
            "\nwebsocket = \"a:1:u:SECRET\"\n",
            "[libp2p]\nlisten = \"a:1:u:SECRET\"\n",
        ] {
            let error = read(text).err().unwrap();
            assert!(error.to_string().contains("line 2, column"), "{error}");
            assert!(!format!("{error:?}").contains("SECRET"), "{error}");
        }
    }
}

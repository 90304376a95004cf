//! The keys of settings files and the environment, and how they apply to [`Settings`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_mail::Strangers;
use peerglass_mail::endpoint::Request;
use serde::Deserialize;

use super::Settings;
use super::syntax::{from_toml, from_yaml, line_in_yaml};
use super::transports::Libp2pKeys;
use crate::error::SettingsError;
use crate::transports::websocket;
use crate::transports::{ble, mix, tor};

/// The prefix of the environment variables.
const ENVIRONMENT: &str = "PEERGLASS_NET_";

/// A settings file, or the environment.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table of settings")]
struct Keys {
    file: Option<PathBuf>,
    log: Option<PathBuf>,
    group: Option<PathBuf>,
    flush_interval_secs: Option<f64>,
    name: Option<String>,
    #[serde(alias = "transports")]
    carriers: Option<Vec<String>>,
    mode: Option<String>,
    max_keys: Option<usize>,
    max_peers: Option<usize>,
    forget_visitors_secs: Option<u64>,
    prefer: Option<String>,
    strangers: Option<String>,
    /// The default lifetime of a message.
    life_secs: Option<u64>,
    /// The maximum size of a message, in bytes.
    longest: Option<usize>,
    /// The maximum number of queued messages, per contact and in total.
    waiting: Option<usize>,
    /// The maximum size of the outbox, and of the inbox, in bytes.
    room: Option<usize>,
    /// The maximum size of the messages stored for other peers, in bytes.
    held: Option<usize>,
    websocket: Option<websocket::Keys>,
    libp2p: Option<Libp2pKeys>,
    ble: Option<ble::Keys>,
    tor: Option<tor::Keys>,
    mix: Option<mix::Keys>,
    gateway: Option<crate::gateways::Keys>,
    credits: Option<crate::credits::Keys>,
    retry: Option<crate::services::RetryKeys>,
}

/// The tables that configure other layers. They apply when the peer starts.
#[derive(Debug, Default)]
pub(super) struct Tables {
    gateway: Option<crate::gateways::Keys>,
    credits: Option<crate::credits::Keys>,
    retry: Option<crate::services::RetryKeys>,
}

impl Tables {
    /// Returns the requests that apply the tables to a peer with these transports. Credits come
    /// first, so that nothing is forwarded without its allowance.
    pub(super) fn requests(self, transports: &[String]) -> Result<Vec<Request>, SettingsError> {
        let tables = [
            self.credits.map(|keys| keys.requests()),
            self.retry.map(|keys| keys.requests()),
            self.gateway.map(|keys| keys.requests(transports)),
        ];
        let tables: Result<Vec<_>, _> = tables.into_iter().flatten().collect();
        Ok(tables?.into_iter().flatten().collect())
    }
}

impl Settings {
    /// Reads settings from a file: YAML if its name ends in `.yaml` or `.yml`, and TOML otherwise.
    /// Paths in it are relative to its directory.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is invalid.
    pub fn read(path: &Path) -> Result<Self, SettingsError> {
        let file = path.to_owned();
        let whole = std::fs::read(path);
        let bytes = whole.map_err(|source| SettingsError::File { path: file, source })?;
        let invalid = |why: String| SettingsError::Syntax {
            path: path.to_owned(),
            why,
        };
        let text = peerglass_core::internal::text_input::read(&bytes[..])
            .map_err(|why| invalid(why.to_string()))?;
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        if extension != "yaml" && extension != "yml" {
            let keys = from_toml(&text).map_err(|why| match extension.to_str() {
                Some("toml") => invalid(why.to_string()),
                _ => invalid(format!("{why} (read as TOML: a YAML file ends in `.yaml`)")),
            });
            return Self::from_file(path, keys?);
        }
        let keys = from_yaml(&text).map_err(|why| invalid(why.to_string()))?;
        let settings = Self::from_file(path, keys);
        settings.map_err(|error| {
            let line = match &error {
                SettingsError::Value { name, .. } if name == "transports" => {
                    line_in_yaml(&text, name).or_else(|| line_in_yaml(&text, "carriers"))
                }
                SettingsError::Value { name, .. } => line_in_yaml(&text, name),
                _ => None,
            };
            let located = line.map(|line| invalid(format!("line {line}: {error}")));
            located.unwrap_or(error)
        })
    }

    fn from_file(path: &Path, mut keys: Keys) -> Result<Self, SettingsError> {
        let folder = path.parent().unwrap_or(Path::new(""));
        let file = keys.file.as_ref().map(|file| folder.join(file));
        let file = file.unwrap_or_else(|| path.with_extension("db"));
        let node = keys.libp2p.as_mut().and_then(|keys| keys.folder.as_mut());
        if let Some(node) = node {
            *node = folder.join(&node);
        }
        keys.ble.iter_mut().for_each(|it| it.relative_to(folder));
        keys.tor.iter_mut().for_each(|it| it.relative_to(folder));
        keys.mix.iter_mut().for_each(|it| it.relative_to(folder));
        keys.log = keys.log.map(|log| folder.join(log));
        keys.group = keys.group.map(|group| folder.join(group));
        Self::new(file).with(keys)
    }

    /// Applies the keys of a settings file that are given as a JSON object, for Python's `open`.
    #[doc(hidden)]
    pub fn arguments(self, json: &str) -> Result<Self, SettingsError> {
        let keys = serde_json::from_str(json).or_else(|_| {
            // JSON is YAML, whose errors name the key. The position means nothing to the caller.
            from_yaml(json).map_err(|error| SettingsError::Syntax {
                path: "the arguments".into(),
                why: error.why,
            })
        });
        self.with(keys?)
    }

    /// Applies the environment: `PEERGLASS_NET_NAME`, `_CARRIERS` (separated by commas), `_MODE`,
    /// `_MAX_PEERS`, `_PREFER`, `_STRANGERS`, `_LOG`, and for WebSockets `_LISTEN`, `_ADDRESS`,
    /// `_PROXY`, `_COVERT` and `_ACCESS`. For Tor there are `_TOR_CONTROL`, `_TOR_SOCKS`,
    /// `_TOR_COOKIE` and `_TOR_PASSWORD`. It overrides a file, and later calls override it.
    ///
    /// # Errors
    ///
    /// Fails if a variable is invalid.
    pub fn environment(self) -> Result<Self, SettingsError> {
        self.variables(|name| std::env::var(format!("{ENVIRONMENT}{name}")).ok())
    }

    pub(super) fn variables(
        self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, SettingsError> {
        let list = |text: String| text.split(',').map(|name| name.trim().to_owned()).collect();
        let number = |text: String| {
            let invalid = |_| SettingsError::value("PEERGLASS_NET_MAX_PEERS", &text, "a number");
            text.parse().map_err(invalid)
        };
        self.with(Keys {
            websocket: Some(websocket::Keys {
                listen: variable("LISTEN"),
                address: variable("ADDRESS"),
                proxy: variable("PROXY"),
                covert: variable("COVERT"),
                access: variable("ACCESS"),
                ..websocket::Keys::default()
            }),
            tor: Some(tor::Keys::from_variables(&variable)),
            name: variable("NAME"),
            log: variable("LOG").map(PathBuf::from),
            carriers: variable("CARRIERS").map(list),
            mode: variable("MODE"),
            max_peers: variable("MAX_PEERS").map(number).transpose()?,
            prefer: variable("PREFER"),
            strangers: variable("STRANGERS"),
            ..Keys::default()
        })
    }

    fn with(mut self, keys: Keys) -> Result<Self, SettingsError> {
        let config = &mut self.config;
        let transports = &mut self.transports;
        let tables = &mut self.tables;
        config.is_ordered = match keys.prefer.as_deref() {
            None => config.is_ordered,
            Some("measured") => false,
            Some("order") => true,
            Some(other) => {
                let expected = "`measured` or `order`";
                return Err(SettingsError::value("prefer", other, expected));
            }
        };
        config.strangers = match keys.strangers.as_deref() {
            None => config.strangers,
            Some("ask") => Strangers::Ask,
            Some("welcome") => Strangers::Welcome,
            Some("ignore") => Strangers::Ignore,
            Some(other) => {
                let expected = "`ask`, `welcome` or `ignore`";
                return Err(SettingsError::value("strangers", other, expected));
            }
        };
        config.life = keys.life_secs.map_or(config.life, Duration::from_secs);
        config.longest = keys.longest.unwrap_or(config.longest);
        config.all = keys.waiting.unwrap_or(config.all);
        config.each = keys.waiting.unwrap_or(config.each);
        config.room = keys.room.unwrap_or(config.room);
        config.held = keys.held.unwrap_or(config.held);
        if let Some(names) = keys.carriers {
            transports.name(names)?;
        }
        if let Some(mode) = keys.mode {
            transports.mode = Some(mode.parse()?);
        }
        self.max_keys = keys.max_keys.or(self.max_keys);
        transports.max_peers = keys.max_peers.or(transports.max_peers);
        let absence = keys.forget_visitors_secs.map(Duration::from_secs);
        self.forget_visitors = absence.or(self.forget_visitors);
        let websocket = keys.websocket.unwrap_or_default();
        transports.websocket = websocket.or(transports.websocket.clone());
        transports.libp2p = keys.libp2p.unwrap_or_else(|| transports.libp2p.clone());
        transports.ble = keys.ble.unwrap_or_else(|| transports.ble.clone());
        transports.tor = keys.tor.unwrap_or_default().or(transports.tor.clone());
        transports.mix = keys.mix.unwrap_or_else(|| transports.mix.clone());
        tables.gateway = keys.gateway.or(tables.gateway.take());
        tables.credits = keys.credits.or(tables.credits.take());
        tables.retry = keys.retry.or(tables.retry.take());
        self.name = keys.name.or(self.name);
        self.log = keys.log.or(self.log);
        self.group = keys.group.or(self.group);
        if let Some(secs) = keys.flush_interval_secs {
            let expected = "a number of seconds, or 0 to flush every message";
            let invalid =
                |_| SettingsError::value("flush_interval_secs", &secs.to_string(), expected);
            self.flush_interval = Duration::try_from_secs_f64(secs).map_err(invalid)?;
        }
        Ok(self)
    }
}

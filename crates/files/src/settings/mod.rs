//! [`Settings`]: the TOML file in which a user saves a relay, a network, ports and limits.
//!
//! | module | contents |
//! |---|---|
//! | `values` | the keys and their values, and which of them apply beside explicit options |
//! | `text` | parsing with line numbers, and edits that keep comments |
//! | `file` | reading and replacing a small text file |
//! | `peers` | relays and bootstrap peers given as `host:port`; the pinned keys of relays |

mod file;
pub(crate) mod peers;
#[cfg(test)]
mod tests;
mod text;
pub(crate) mod values;

use std::path::{Path, PathBuf};

use serde::Serialize;

use self::values::{Key, Values};
use crate::error::{Code, Error, While};
use crate::text::name;

/// The contents of a settings file. They apply only where they are passed to
/// [`Options::settings`](crate::Options::settings). The default is an empty file.
///
/// ```
/// use peerglass_files::{Options, Settings};
///
/// # let dir = tempfile::tempdir()?;
/// # let path = dir.path().join("config.toml");
/// Settings::set(&path, "relay", "relay.example.org:4001")?;
/// let options = Options::new().settings(&Settings::read(&path)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Settings {
    pub(crate) values: Values,
    /// The line number of each key that the file sets.
    lines: Vec<(Key, usize)>,
}

/// One key of the [`Settings`], with its value and where that comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Setting {
    /// The key, which is also the name of the flag that overrides it.
    pub key: &'static str,
    /// The value, as [`Settings::set`] accepts it.
    pub value: String,
    /// The line of the file that sets it, or `None` for a default.
    pub line: Option<usize>,
    /// Whether the value has no effect on the network that the file selects.
    pub unused: bool,
}

impl Settings {
    /// Returns the path of the file that the `peerglass` command uses: `peerglass/config.toml` in
    /// `$XDG_CONFIG_HOME`, or else in `~/.config` or, on Windows, `%APPDATA%`.
    ///
    /// # Errors
    ///
    /// Fails if the environment names no home directory.
    pub fn default_path() -> Result<PathBuf, Error> {
        // The XDG specification ignores relative paths. The daemon could not follow them either.
        let var = |name| Some(PathBuf::from(std::env::var_os(name)?)).filter(|it| it.is_absolute());
        let dir = var("XDG_CONFIG_HOME").or_else(|| match cfg!(windows) {
            true => var("APPDATA"),
            false => Some(var("HOME")?.join(".config")),
        });
        let why = "neither XDG_CONFIG_HOME nor the home directory is an absolute path: set one";
        let dir = dir.ok_or_else(|| Error::new(Code::Usage, "find the settings file", why))?;
        Ok(dir.join("peerglass").join("config.toml"))
    }

    /// Reads the file at the [default path](Self::default_path), if there is one.
    ///
    /// # Errors
    ///
    /// As [`Settings::read`].
    pub fn load() -> Result<Self, Error> {
        match Self::default_path() {
            Ok(path) if path.symlink_metadata().is_ok() => Self::read(path),
            _ => Ok(Self::default()),
        }
    }

    /// Reads the file at `path`.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is invalid. The error names the line and the key.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, Error> {
        let doing = || format!("read the settings in {}", name(path.as_ref()));
        text::parse(&file::read(path.as_ref()).blaming_input(doing)?).blaming_input(doing)
    }

    /// Parses the contents of a file.
    pub(crate) fn parse(contents: &str) -> Result<Self, Error> {
        text::parse(contents).blaming_input(|| "read the settings".to_owned())
    }

    /// Returns every key with its value; `anywhere` and `port` only if the file sets them.
    #[must_use]
    pub fn list(&self) -> Vec<Setting> {
        let line = |key| self.lines.iter().find(|(its, _)| *its == key);
        let setting = |key: Key| Setting {
            key: key.name(),
            value: self.values.show(key),
            line: line(key).map(|(_, line)| *line),
            unused: self.values.is_unused(key),
        };
        // A file from an earlier release is listed with the same keys as it was then.
        let is_listed =
            |key: &Key| ![Key::Anywhere, Key::Port].contains(key) || line(*key).is_some();
        Key::ALL
            .into_iter()
            .filter(is_listed)
            .map(setting)
            .collect()
    }

    /// Sets `key` in the file at `path`, which is created if necessary. Several addresses are
    /// separated by commas. Comments and other lines stay as they are.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if the key or the value is invalid, or the file is not TOML or
    /// cannot be written.
    pub fn set(path: impl AsRef<Path>, key: &str, value: &str) -> Result<(), Error> {
        let doing = || format!("set `{key}` in {}", name(path.as_ref()));
        let key = Key::named(key).blaming_input(doing)?;
        let value = text::literal(key, value).blaming_input(doing)?;
        file::edit(path.as_ref(), &|old| text::set(old, key, &value), &doing())
    }

    /// Removes `key` from the file at `path`, if it is there. Comments and other lines stay.
    ///
    /// # Errors
    ///
    /// Fails if the key is neither known nor in the file, or the file is not TOML or cannot be
    /// written.
    pub fn unset(path: impl AsRef<Path>, key: &str) -> Result<(), Error> {
        let doing = format!("unset `{key}` in {}", name(path.as_ref()));
        file::edit(path.as_ref(), &|old| text::unset(old, key), &doing)
    }

    /// Forgets the key that is pinned for the relay at `host_port` in a data directory. The next
    /// use of the relay pins the key that it has then.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorKind::NotFound`](crate::ErrorKind::NotFound) if no key is pinned for it.
    pub fn forget_relay(data_dir: impl AsRef<Path>, host_port: &str) -> Result<(), Error> {
        peers::forget(data_dir.as_ref(), host_port)
    }
}

//! Setting up a mixnet: creating the nodes' keys, and signing the directory.

use std::path::Path;
use std::time::Duration;

use peerglass_mix::{Directory, Entry, Identity, PublicKey, Role, Traffic};

use super::MixError;
use super::files::{self, KeyFile};
use crate::clock::Clock;

/// The files in a node's folder.
pub(super) const KEY: &str = "node.key";
const ENTRY: &str = "entry.txt";

/// Prepares `folder` for a node that others reach at `address`, and returns its public entry.
///
/// It writes the secret `node.key`, unless that exists, and `entry.txt` for the authority.
///
/// # Errors
///
/// Fails if `address` is not a host and a port, or the files cannot be written.
pub fn init(folder: &Path, role: Role, address: &str) -> Result<Entry, MixError> {
    let key = KeyFile::open(&folder.join(KEY))?;
    let entry = Entry::new(role, Identity::new(key.secret).public(), address);
    let entry = entry.map_err(|why| MixError::invalid(format_args!("{address:?}: {why}")))?;
    key.save()?;
    write(&folder.join(ENTRY), &format!("{entry}\n"))?;
    Ok(entry)
}

/// Reads the `entry.txt` that [`init`] wrote. `path` is that file or its folder.
///
/// # Errors
///
/// Fails if the file is missing or malformed.
pub fn read_entry(path: &Path) -> Result<Entry, MixError> {
    let path = if path.is_dir() {
        &path.join(ENTRY)
    } else {
        path
    };
    let entry = files::read(path, "`peerglass mix init` creates it")?.parse();
    entry.map_err(|why| MixError::invalid(format_args!("{} is unusable: {why}", path.display())))
}

/// The key that signs a mixnet's directory. Its holder chooses the mixes.
pub struct Authority(KeyFile);

impl Authority {
    /// Reads the key in `file`. If there is none, the first directory that is signed creates it.
    ///
    /// # Errors
    ///
    /// Fails if the file holds something else.
    pub fn open(file: &Path) -> Result<Self, MixError> {
        KeyFile::open(file).map(Self)
    }

    /// Returns the key by which nodes and clients recognise this authority.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        Identity::new(self.0.secret).public()
    }

    /// Writes a directory of `entries` to `file`. It expires after `validity`, and nodes replace
    /// their packet keys every `epoch`.
    ///
    /// # Errors
    ///
    /// Fails if the entries cannot form a network, or `file` exists and is not a directory of
    /// mixes.
    pub fn sign(
        &self,
        file: &Path,
        entries: Vec<Entry>,
        traffic: Traffic,
        epoch: Duration,
        validity: Duration,
    ) -> Result<Directory, MixError> {
        let identity = Identity::new(self.0.secret);
        let expires = Clock::new().now() + validity;
        let directory = Directory::sign(&identity, entries, traffic, epoch, expires);
        let directory = directory.map_err(MixError::invalid)?;
        self.0.save()?;
        // If the user omits an argument, `file` may name a key or an entry, which must not be
        // overwritten.
        let old = files::read(file, "").unwrap_or_default();
        if !old.is_empty() && !old.contains("peerglass-mixnet") {
            let file = file.display();
            let why = format_args!("{file} exists and is not a mixnet's directory: name another");
            return Err(MixError::invalid(why));
        }
        write(file, &directory.to_string())?;
        Ok(directory)
    }
}

fn write(path: &Path, text: &str) -> Result<(), MixError> {
    std::fs::write(path, text).map_err(|why| files::unwritable(path, &why))
}

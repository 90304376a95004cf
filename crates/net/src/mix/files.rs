//! The files of nodes and clients: the directory, and a private key file.
//!
//! ```text
//!   peerglass-mix-key 1
//!   secret HEX
//!   authority KEY        pinned when a directory is first used
//!   provider KEY         only for a client
//! ```

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use peerglass_core::text;
use peerglass_mix::{Directory, Problem, PublicKey};
use peerglass_store::private;

use super::{ErrorKind, MixError};
use crate::clock::Clock;

const HEADER: &str = "peerglass-mix-key 1";
/// The maximum number of bytes read from a file. The largest directory fits, even in UTF-16.
const MAX_FILE: u64 = 256 << 10;

/// A secret key, and what its owner has pinned.
pub(crate) struct KeyFile {
    path: PathBuf,
    pub(crate) secret: [u8; 32],
    authority: Option<PublicKey>,
    pub(crate) provider: Option<PublicKey>,
}

impl KeyFile {
    /// Reads the file, or creates a key that [`KeyFile::save`] will write.
    pub(crate) fn open(path: &Path) -> Result<Self, MixError> {
        if path.exists() {
            Self::read(path)
        } else {
            Self::generate(path)
        }
    }

    pub(crate) fn generate(path: &Path) -> Result<Self, MixError> {
        Ok(Self {
            path: path.into(),
            secret: random()?,
            authority: None,
            provider: None,
        })
    }

    pub(super) fn read(path: &Path) -> Result<Self, MixError> {
        Self::parse(path, &read(path, "restore it from a backup")?).ok_or_else(|| {
            MixError::invalid(format_args!(
                "{} is not a mixnet key of this version: restore it, or update Peerglass",
                path.display()
            ))
        })
    }

    pub(crate) fn save(&self) -> Result<(), MixError> {
        let mut text = format!("{HEADER}\nsecret {}\n", HEXLOWER.encode(&self.secret));
        for (name, key) in [("authority", self.authority), ("provider", self.provider)] {
            text.extend(key.map(|key| format!("{name} {key}\n")));
        }
        // Do not rewrite an unchanged file, because it may be on a read-only volume.
        if read(&self.path, "").is_ok_and(|old| old == text) {
            return Ok(());
        }
        let folder = self.path.parent().unwrap_or(Path::new(""));
        let saved = private::create_directory(folder);
        let saved = saved.and_then(|()| private::replace(&self.path, text.as_bytes()));
        saved.map_err(|why| unwritable(&self.path, &why))
    }

    /// Accepts a directory of the `expected` authority, or else of the pinned one, and pins its
    /// signer. `setting` is the name of the option that selects an authority, for the error.
    pub(crate) fn trust(
        &mut self,
        directory: &Directory,
        expected: Option<PublicKey>,
        setting: &str,
    ) -> Result<(), MixError> {
        let signer = directory.authority();
        if let Some(trusted) = expected.or(self.authority).filter(|key| *key != signer) {
            return Err(MixError::invalid(format_args!(
                "the directory is signed by {signer}, but the trusted authority is {trusted}, so \
                 it may be forged. Get a new copy, or set `{setting}` to a key that you trust"
            )));
        }
        self.authority = Some(signer);
        Ok(())
    }

    fn parse(path: &Path, text: &str) -> Option<Self> {
        let mut lines = text.lines();
        lines.next().filter(|line| *line == HEADER)?;
        let secret = HEXLOWER.decode(lines.next()?.strip_prefix("secret ")?.as_bytes());
        let secret = secret.ok()?.try_into().ok()?;
        let mut authority = None;
        let mut provider = None;
        for line in lines {
            match line.split_once(' ')? {
                ("authority", key) => authority = Some(key.parse().ok()?),
                ("provider", key) => provider = Some(key.parse().ok()?),
                _ => return None,
            }
        }
        Some(Self {
            path: path.into(),
            secret,
            authority,
            provider,
        })
    }
}

/// Reads a directory, and checks its signature and its date.
pub(crate) fn read_directory(path: &Path) -> Result<Directory, MixError> {
    let text = read(
        path,
        "get it from the mixnet's operator, or see `peerglass mix --help`",
    )?;
    let unusable = |why: &dyn std::error::Error| {
        MixError::invalid(format_args!(
            "the directory {} is unusable: {why}",
            path.display()
        ))
    };
    let directory: Directory = text.parse().map_err(|why| unusable(&why))?;
    if Clock::new().now() >= directory.expires() {
        return Err(unusable(&Problem::Expired));
    }
    Ok(directory)
}

/// Reads the start of a file as text.
pub(super) fn read(path: &Path, remedy: &str) -> Result<String, MixError> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_FILE).read_to_end(&mut bytes)) {
        Ok(_) => Ok(text::decode_numbers(&bytes)),
        Err(why) => Err(MixError::invalid(format_args!(
            "cannot read {}: {why}; {remedy}",
            path.display()
        ))),
    }
}

pub(super) fn unwritable(path: &Path, why: &io::Error) -> MixError {
    let message = format_args!(
        "cannot write {}: {why}; choose another place",
        path.display()
    );
    MixError::new(ErrorKind::System, message)
}

/// Returns secret bytes from the operating system.
pub(crate) fn random() -> Result<[u8; 32], MixError> {
    let mut bytes = [0; 32];
    let filled = getrandom::fill(&mut bytes).map(|()| bytes);
    filled.map_err(|why| {
        MixError::new(
            ErrorKind::System,
            format_args!("the system gives no randomness: {why}"),
        )
    })
}

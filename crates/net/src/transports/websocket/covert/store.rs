//! [`Store`]: the files of the covert transport.
//!
//! | file | content, after a version byte | written by |
//! |---|---|---|
//! | `listener` | private key, URL | the listener, when it starts |
//! | `grant-ID` | expiry, name | the operator, who deletes it to revoke |
//! | `spent-ID` | the holder's key, the last counter | the listener, before it accepts a cookie |
//! | `site-ID` | line | the user, who deletes it to leave |
//! | `key-ID` | private key, the last counter | the client, before it sends a cookie |
//!
//! Each file has one writer and is replaced atomically, so an operator's script needs no lock
//! against the running listener. `ID` is the hash of a ticket: the listener stores no tickets.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use peerglass_store::private;

use super::cookie::Claim;
use super::line::{ADDRESS_PREFIX, AccessLine, TicketId, Url};
use super::noise::{PublicKey, SecretKey};
use super::{CovertError, Grant, random_bytes};

const VERSION: u8 = 1;
const LISTENER: &str = "listener";
const GRANT: &str = "grant-";
const SPENT: &str = "spent-";
const SITE: &str = "site-";
const KEY: &str = "key-";
/// The latest time that all platforms can represent, in microseconds: the year 9999.
const NEVER: u64 = 253_402_214_400_000_000;

#[derive(Clone, Debug)]
pub(super) struct Store {
    directory: Arc<Path>,
}

/// A client's saved state for one listener.
pub(super) struct Site {
    pub(super) secret: SecretKey,
    /// The sequence number for the cookie, which protects it against replay.
    pub(super) counter: u64,
    pub(super) line: AccessLine,
}

impl Store {
    pub(super) fn new(directory: &Path) -> Self {
        // The process may change its working directory later.
        let absolute = std::path::absolute(directory);
        let directory = absolute.as_deref().unwrap_or(directory).into();
        Self { directory }
    }

    /// Returns whether anything was saved: the first write creates the directory.
    pub(super) fn exists(&self) -> bool {
        self.directory.exists()
    }

    /// Saves the listener's URL, and returns its key, which is created the first time.
    pub(super) fn start_listener(&self, url: &Url) -> Result<SecretKey, CovertError> {
        let secret = match self.listener() {
            Err(CovertError::NoListener(_)) => SecretKey(random_bytes()?),
            saved => saved?.0,
        };
        let path = self.directory.join(LISTENER);
        let url = url.uri.to_string();
        self.write(&path, &[&secret.0, url.as_bytes()], private::replace)?;
        Ok(secret)
    }

    pub(super) fn listener(&self) -> Result<(SecretKey, Url), CovertError> {
        let saved = read(&self.directory.join(LISTENER), |bytes| {
            let (secret, url) = bytes.split_first_chunk()?;
            let url = Url::parse(str::from_utf8(url).ok()?).ok()?;
            Some((SecretKey(*secret), url))
        });
        saved?.ok_or_else(|| CovertError::NoListener(self.directory.to_path_buf()))
    }

    pub(super) fn add_grant(
        &self,
        id: TicketId,
        name: &str,
        life: Duration,
    ) -> Result<(), CovertError> {
        let expiry = now().saturating_add(micros(life)).to_be_bytes();
        let path = self.grant_file(id);
        self.write(&path, &[&expiry, name.as_bytes()], private::create)
    }

    pub(super) fn remove_grant(&self, id: TicketId) -> Result<(), CovertError> {
        // In the other order, a crash would leave a ticket that can be spent again.
        self.remove(&self.grant_file(id))?;
        self.remove(&self.file(SPENT, id))
    }

    pub(super) fn grants(&self) -> Result<Vec<(TicketId, Grant)>, CovertError> {
        self.listener()?;
        let mut grants = Vec::new();
        let failed = |why| failed(&self.directory, why);
        for entry in fs::read_dir(&self.directory).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            let id = name.to_str().and_then(|name| name.strip_prefix(GRANT));
            if let Some(id) = id.and_then(TicketId::parse) {
                grants.extend(self.grant(id)?.map(|grant| (id, grant)));
            }
        }
        Ok(grants)
    }

    fn grant(&self, id: TicketId) -> Result<Option<Grant>, CovertError> {
        read(&self.grant_file(id), |bytes| {
            let (expiry, name) = bytes.split_first_chunk()?;
            Some(Grant {
                name: str::from_utf8(name).ok()?.to_owned(),
                expires: UNIX_EPOCH + Duration::from_micros(u64::from_be_bytes(*expiry).min(NEVER)),
                is_used: self.file(SPENT, id).exists(),
            })
        })
    }

    /// Returns the file that exists until the grant is revoked.
    pub(super) fn grant_file(&self, id: TicketId) -> PathBuf {
        self.file(GRANT, id)
    }

    /// Returns whether a cookie of `holder` is valid. If so, saves the holder's key and the
    /// cookie's counter, so that the cookie cannot be replayed. Calls must not overlap.
    pub(super) fn spend(&self, claim: Claim, holder: PublicKey) -> Result<bool, CovertError> {
        let id = claim.ticket.id();
        let path = self.file(SPENT, id);
        // Read before the grant, which a concurrent revocation deletes first.
        let spent = read(&path, |bytes| {
            let (key, counter) = bytes.split_first_chunk::<32>()?;
            Some((*key, u64::from_be_bytes(counter.try_into().ok()?)))
        });
        let is_valid = match (spent?, self.grant(id)?) {
            (_, None) => false,
            (None, Some(grant)) => UNIX_EPOCH + Duration::from_micros(now()) < grant.expires,
            (Some((key, counter)), Some(_)) => key == holder && counter < claim.counter,
        };
        if is_valid {
            let counter = claim.counter.to_be_bytes();
            self.write(&path, &[&holder, &counter], private::replace)?;
        }
        Ok(is_valid)
    }

    /// Saves a line with a new key. A line that was saved before keeps its key.
    pub(super) fn add_site(&self, line: &AccessLine) -> Result<(), CovertError> {
        let id = line.ticket.id();
        let secret = random_bytes::<32>()?;
        let create = |path: &Path, bytes: &[u8]| match private::create(path, bytes) {
            Err(why) if why.kind() == ErrorKind::AlreadyExists => Ok(()),
            created => created,
        };
        self.write(&self.file(KEY, id), &[&secret, &[0; 8]], create)?;
        self.write(&self.file(SITE, id), &[line.encode().as_bytes()], create)
    }

    /// Deletes the line of `address`. The key stays, because the listener has bound the ticket to
    /// it.
    pub(super) fn remove_site(&self, address: &str) -> Result<(), CovertError> {
        let path = self.site_file(address);
        path.map_or(Ok(()), |path| self.remove(&path))
    }

    /// Returns the file that exists until the user leaves the site at `address`.
    pub(super) fn site_file(&self, address: &str) -> Option<PathBuf> {
        let (_, id) = address.strip_prefix(ADDRESS_PREFIX)?.rsplit_once('/')?;
        Some(self.file(SITE, TicketId::parse(id)?))
    }

    /// Returns the site at `address`, with a counter that was never returned before.
    pub(super) fn next_credentials(&self, address: &str) -> Result<Option<Site>, CovertError> {
        let Some(path) = self.site_file(address) else {
            return Ok(None);
        };
        let line = read(&path, |it| AccessLine::parse(str::from_utf8(it).ok()?).ok());
        let Some(line) = line?.filter(|line| line.address() == address) else {
            return Ok(None);
        };
        let path = self.file(KEY, line.ticket.id());
        let site = read(&path, |bytes| {
            let (secret, counter) = bytes.split_first_chunk()?;
            let counter = u64::from_be_bytes(counter.try_into().ok()?);
            Some(Site {
                secret: SecretKey(*secret),
                // The counter must always increase. The clock ensures that if the file was restored
                // from a backup, and the file does if the clock was set back.
                counter: counter.checked_add(1)?.max(now()),
                line,
            })
        })?;
        if let Some(site) = &site {
            let counter = site.counter.to_be_bytes();
            self.write(&path, &[&site.secret.0, &counter], private::replace)?;
        }
        Ok(site)
    }

    fn remove(&self, path: &Path) -> Result<(), CovertError> {
        match fs::remove_file(path).and_then(|()| sync(&self.directory)) {
            Err(why) if why.kind() != ErrorKind::NotFound => Err(failed(path, why)),
            _ => Ok(()),
        }
    }

    fn file(&self, prefix: &str, id: TicketId) -> PathBuf {
        self.directory.join(format!("{prefix}{id}"))
    }

    fn write(
        &self,
        path: &Path,
        fields: &[&[u8]],
        write: fn(&Path, &[u8]) -> io::Result<()>,
    ) -> Result<(), CovertError> {
        let bytes = [&[VERSION], &*fields.concat()].concat();
        let written = private::directory(&self.directory).and_then(|()| write(path, &bytes));
        written.map_err(|why| failed(path, why))
    }
}

/// Returns `None` if the file does not exist.
fn read<T>(path: &Path, decode: impl FnOnce(&[u8]) -> Option<T>) -> Result<Option<T>, CovertError> {
    let bytes = match fs::read(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|why| failed(path, why))?,
    };
    let decoded = bytes.strip_prefix(&[VERSION]).and_then(decode);
    let damaged = || CovertError::Damaged(path.to_owned());
    decoded.map(Some).ok_or_else(damaged)
}

/// Makes a deletion survive a power cut. Only Unix can open a directory.
fn sync(directory: &Path) -> io::Result<()> {
    if cfg!(unix) {
        fs::File::open(directory)?.sync_all()?;
    }
    Ok(())
}

fn failed(path: &Path, why: io::Error) -> CovertError {
    CovertError::File(path.to_owned(), why)
}

/// Returns the microseconds since the Unix epoch.
fn now() -> u64 {
    micros(UNIX_EPOCH.elapsed().unwrap_or_default())
}

fn micros(duration: Duration) -> u64 {
    duration.as_micros().try_into().unwrap_or(u64::MAX)
}

//! The text form of a directory.
//!
//! ```text
//!   peerglass-mixnet 1
//!   authority KEY
//!   expires UNIX-SECONDS
//!   epoch-ms 3600000
//!   delay-ms 50
//!   send-interval-ms 100
//!   loop-interval-ms 1000
//!   mix KEY HOST:PORT            one line for each node
//!   provider KEY HOST:PORT
//!   signature SIGNATURE
//! ```
//!
//! The signature covers the lines above it as this module writes them, so a copy stays valid with
//! other line ends, blank lines or a byte order mark (`without_mark` removes it).

use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use peerglass_core::Time;
use peerglass_core::internal::text_input::without_mark;

use super::DirectoryError::{self, Expected};
use super::{Directory, Entry, MAX_NODES, Role};
use crate::identity::{base32, from_base32};
use crate::traffic::Traffic;

impl Directory {
    pub(super) fn signed_text(&self) -> String {
        let mut text = format!("peerglass-mixnet 1\nauthority {}\n", self.authority);
        for (name, number) in [
            ("expires", self.expires.as_secs().into()),
            ("epoch-ms", self.epoch.as_millis()),
            ("delay-ms", self.traffic.delay.as_millis()),
            ("send-interval-ms", self.traffic.send_interval.as_millis()),
            ("loop-interval-ms", self.traffic.loop_interval.as_millis()),
        ] {
            text += &format!("{name} {number}\n");
        }
        text.extend(self.entries.iter().map(|entry| format!("{entry}\n")));
        text
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}signature {}",
            self.signed_text(),
            base32(&self.signature)
        )
    }
}

impl FromStr for Directory {
    type Err = DirectoryError;

    fn from_str(text: &str) -> Result<Self, DirectoryError> {
        let lines = without_mark(text).lines().map(str::trim);
        let mut lines = lines.filter(|line| !line.is_empty());
        if number(lines.next(), "peerglass-mixnet")? != 1 {
            return Err(DirectoryError::Version);
        }
        let authority = value(lines.next(), "authority")?.parse()?;
        let signature = from_base32(value(lines.next_back(), "signature")?);
        let mut next = |name| number(lines.next(), name);
        let expires = next("expires")?.checked_mul(1_000_000_000);
        let directory = Self {
            authority,
            expires: Time::from_nanos(expires.ok_or(Expected("expires"))?),
            epoch: Duration::from_millis(next("epoch-ms")?),
            traffic: Traffic::millis(
                next("delay-ms")?,
                next("send-interval-ms")?,
                next("loop-interval-ms")?,
            ),
            entries: lines
                .take(MAX_NODES + 1)
                .map(str::parse)
                .collect::<Result<_, _>>()?,
            signature: signature.ok_or(Expected("signature"))?,
        };
        directory.validate()?;
        let text = directory.signed_text();
        let is_signed = authority.has_signed("directory", &[text.as_bytes()], &directory.signature);
        is_signed
            .then_some(directory)
            .ok_or(DirectoryError::Signature)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.role.name(), self.key, self.address)
    }
}

impl FromStr for Entry {
    type Err = DirectoryError;

    fn from_str(line: &str) -> Result<Self, DirectoryError> {
        let line = without_mark(line);
        match line.split_whitespace().take(4).collect::<Vec<_>>()[..] {
            ["mix", key, address] => Self::new(Role::Mix, key.parse()?, address),
            ["provider", key, address] => Self::new(Role::Provider, key.parse()?, address),
            _ => Err(Expected("mix|provider KEY HOST:PORT")),
        }
    }
}

/// Returns what follows `name` in `line`.
fn value<'a>(line: Option<&'a str>, name: &'static str) -> Result<&'a str, DirectoryError> {
    let value = line.and_then(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.ok_or(Expected(name))
}

fn number(line: Option<&str>, name: &'static str) -> Result<u64, DirectoryError> {
    value(line, name)?.parse().map_err(|_| Expected(name))
}

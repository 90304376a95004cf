//! Durations, sizes, rates and other quantities as written in scenario files: `"1.5 s"`, `"8 MiB"`,
//! `"20 Mbit/s"`, `"5 /s"`.
//!
//! Each is a newtype that parses from text, so that the TOML reader reports a wrong unit with its
//! line. Each also formats as text that parses to exactly the same value, so generated scenarios
//! are ordinary files.

mod number;
mod seconds;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::de::{self, Deserializer};
use serde::{Deserialize, Serialize, Serializer};

use number::{Digits, Scaled, write};
pub(crate) use seconds::Seconds;

const SPANS: [(&str, u64, Digits); 7] = [
    ("d", 86_400_000_000_000, Digits::Whole),
    ("h", 3_600_000_000_000, Digits::Whole),
    ("min", 60_000_000_000, Digits::Whole),
    ("s", 1_000_000_000, Digits::Decimal),
    ("ms", 1_000_000, Digits::Decimal),
    ("us", 1_000, Digits::Decimal),
    ("ns", 1, Digits::Whole),
];

/// Parses a duration into nanoseconds. The limit of a century exceeds any run, and leaves room in
/// 64 bits.
fn nanos(text: &str) -> Result<u64, String> {
    const CENTURY: u128 = 100 * 366 * 86_400 * 1_000_000_000;
    let units: Vec<(&str, u64)> = SPANS
        .iter()
        .rev()
        .map(|(unit, factor, _)| (*unit, *factor))
        .collect();
    // The micro sign and the Greek letter look alike.
    let ascii = text.replace("µs", "us").replace("μs", "us");
    let nanos = Scaled::read(&ascii, "duration", &units)?.whole();
    if nanos > CENTURY {
        Err(format!(
            "`{text}` is longer than a century: write a shorter duration"
        ))
    } else {
        Ok(nanos as u64)
    }
}

/// A length of time: `"250 ms"`, `"1.5 s"`, `"2 min"`. A file may also have a number of seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

impl Span {
    /// Returns the duration in nanoseconds, saturating at `u64::MAX`.
    #[must_use]
    pub fn nanos(self) -> u64 {
        u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX)
    }

    /// Returns whether the duration is zero.
    #[must_use]
    pub fn is_zero(&self) -> bool {
        self.0.is_zero()
    }
}

impl FromStr for Span {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        nanos(text).map(|nanos| Self(Duration::from_nanos(nanos)))
    }
}

impl fmt::Display for Span {
    /// Formats the duration exactly, to the nanosecond.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_zero() {
            f.write_str("0 s")
        } else {
            f.write_str(&write(self.nanos(), &SPANS))
        }
    }
}

/// A signed clock offset in nanoseconds. `"-2 s"` sets a clock back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Skew(pub i64);

impl FromStr for Skew {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let back = text.trim().strip_prefix('-');
        // A century of nanoseconds fits 63 bits.
        nanos(back.unwrap_or(text)).map(|nanos| {
            Self(if back.is_some() {
                -(nanos as i64)
            } else {
                nanos as i64
            })
        })
    }
}

impl fmt::Display for Skew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        write!(
            f,
            "{sign}{}",
            Span(Duration::from_nanos(self.0.unsigned_abs()))
        )
    }
}

const SIZES: [(&str, u64, Digits); 9] = [
    ("TiB", 1 << 40, Digits::Whole),
    ("GiB", 1 << 30, Digits::Whole),
    ("MiB", 1 << 20, Digits::Whole),
    ("KiB", 1 << 10, Digits::Whole),
    ("TB", 1_000_000_000_000, Digits::Whole),
    ("GB", 1_000_000_000, Digits::Whole),
    ("MB", 1_000_000, Digits::Whole),
    ("kB", 1_000, Digits::Whole),
    ("B", 1, Digits::Whole),
];

/// An amount of bytes: `"512 KiB"`, `"8 MiB"`, `"1 GB"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(pub u64);

impl FromStr for Size {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let units: Vec<(&str, u64)> = SIZES
            .iter()
            .rev()
            .map(|(unit, factor, _)| (*unit, *factor))
            .collect();
        let bytes = Scaled::read(text, "size", &units)?.whole();
        u64::try_from(bytes)
            .map(Self)
            .map_err(|_| format!("`{text}` is too large for 64 bits: write a smaller size"))
    }
}

impl Size {
    fn exactly(self) -> String {
        write(self.0, &SIZES)
    }
}

impl fmt::Display for Size {
    /// Formats a rounded size for display. Serialization uses the exact value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (value, unit) = match self.0 {
            n if n >= 1 << 30 => (n as f64 / (1u64 << 30) as f64, "GiB"),
            n if n >= 1 << 20 => (n as f64 / (1u64 << 20) as f64, "MiB"),
            n if n >= 1 << 10 => (n as f64 / 1024.0, "KiB"),
            n => return write!(f, "{n} B"),
        };
        write!(f, "{value:.1} {unit}")
    }
}

/// Rate units in bits per second, so that every factor is an integer.
const RATES: [(&str, u64); 8] = [
    ("bit/s", 1),
    ("kbit/s", 1_000),
    ("Mbit/s", 1_000_000),
    ("Gbit/s", 1_000_000_000),
    ("B/s", 8),
    ("kB/s", 8_000),
    ("MB/s", 8_000_000),
    ("GB/s", 8_000_000_000),
];

/// A link's bandwidth, stored in bytes per second: `"20 Mbit/s"`, `"2.5 MB/s"`.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Rate(pub f64);

impl FromStr for Rate {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match Scaled::read(text, "rate", &RATES)?.real() / 8.0 {
            rate if rate > 0.0 && rate.is_finite() => Ok(Self(rate)),
            _ => Err(format!(
                "`{text}` is no rate at all: give a bandwidth above zero"
            )),
        }
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bits = self.0 * 8.0;
        // Uses the largest unit in which the text is short and parses to the same number.
        let short = |(unit, factor): &(&str, u64)| {
            Some(format!("{} {unit}", bits / *factor as f64))
                .filter(|text| text.len() < 16 && text.parse() == Ok(*self))
        };
        let text = RATES[..4]
            .iter()
            .rev()
            .filter(|(_, factor)| bits >= *factor as f64)
            .find_map(short);
        f.write_str(&text.unwrap_or_else(|| format!("{bits} bit/s")))
    }
}

/// A rate of events, stored per second: `"5 /s"`, `"30 /min"`.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Frequency(pub f64);

impl FromStr for Frequency {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let units = [("/s", 86_400), ("/min", 1_440), ("/h", 24), ("/d", 1)];
        // Factors are per day. `/s` bypasses them to stay exact; other units incur rounding.
        let each = Scaled::read(text, "frequency", &units)?;
        let second = if text.trim_end().ends_with("/s") {
            each.real_of(1)
        } else {
            each.real() / 86_400.0
        };
        if second > 0.0 && second.is_finite() {
            Ok(Self(second))
        } else {
            Err(format!("`{text}` is zero: give a frequency above zero"))
        }
    }
}

impl fmt::Display for Frequency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} /s", self.0)
    }
}

/// A fraction or probability between 0 and 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd, Serialize)]
#[serde(transparent)]
pub struct Share(pub f64);

impl Share {
    /// The fraction 1.
    pub const ALL: Share = Share(1.0);

    /// Returns this fraction of `count`, rounded to the nearest integer.
    #[must_use]
    pub fn of(self, count: u32) -> u32 {
        (f64::from(count) * self.0).round() as u32
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Rounds for display: 7 % instead of 7.000000000000001 %.
        write!(f, "{} %", (self.0 * 1e8).round() / 1e6)
    }
}

impl<'de> Deserialize<'de> for Share {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let share = f64::deserialize(deserializer)?;
        if (0.0..=1.0).contains(&share) {
            Ok(Self(share))
        } else {
            Err(de::Error::custom(format!(
                "{share} is not a share: allowed is 0.0 to 1.0; write 10 % as 0.1"
            )))
        }
    }
}

/// A string visitor. It holds an example for the error about a value of another type.
struct Text(&'static str);

impl Text {
    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl de::Visitor<'_> for Text {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a number with its unit, in quotes, such as \"{}\"",
            self.0
        )
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }
}

macro_rules! as_text {
    ($($unit:ty, $reader:expr => $write:expr),* $(,)?) => {
        $(impl<'de> Deserialize<'de> for $unit {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = $reader.read(deserializer)?;
                text.parse().map_err(de::Error::custom)
            }
        }
        impl Serialize for $unit {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let write: fn(&$unit) -> String = $write;
                serializer.serialize_str(&write(self))
            }
        })*
    };
}

as_text! {
    Span, Seconds => ToString::to_string,
    Skew, Seconds => ToString::to_string,
    Size, Text("8 MiB") => |size| size.exactly(),
    Rate, Text("20 Mbit/s") => ToString::to_string,
    Frequency, Text("5 /s") => ToString::to_string,
}

#[cfg(test)]
mod tests;

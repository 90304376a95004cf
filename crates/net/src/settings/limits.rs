//! Limits that a peer cannot honour: it refuses them at its start, or warns of them.
//!
//! `longest` is the maximum size of a message, and `room` that of the outbox, both in bytes.

use peerglass_mail::Config;
use peerglass_mail::internal::ConfigExt;

use super::Settings;
use crate::error::SettingsError;

impl Settings {
    /// Returns what [`Self::start`] warns of, for programs without a `tracing` subscriber.
    #[must_use]
    pub(crate) fn warning(&self) -> Option<String> {
        let longest = self.config.longest;
        let limit = self.config.max_message();
        let why = match limit == self.config.room {
            true => "the outbox (`room`) holds",
            false => "a transport carries",
        };
        (longest > limit).then(|| {
            format!(
                "the setting `longest` is {longest}, but {why} at most {limit} bytes, so sending \
                 a longer message fails: lower `longest`, and split such messages"
            )
        })
    }
}

pub(super) fn check(config: &Config) -> Result<(), SettingsError> {
    let times = [("announce", config.announce), ("rotation", config.rotation)];
    match times.into_iter().find(|(_, time)| time.is_zero()) {
        Some((name, _)) => Err(SettingsError::value(name, "0", "greater than zero")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Payload;

    #[test]
    fn a_size_that_cannot_be_honoured_is_accepted_with_a_warning() {
        let verdict = |json| {
            let settings = Settings::new("unused").arguments(json).unwrap();
            check(&settings.config).unwrap();
            settings.warning()
        };
        for json in [
            r#"{"longest": 2095104}"#,
            r#"{"room": 9, "held": 0, "life_secs": 0, "max_keys": 9}"#,
        ] {
            assert_eq!(verdict(json), None);
        }
        for (json, part) in [
            (r#"{"longest": 2095105}"#, &*Payload::MAX_LEN.to_string()),
            (r#"{"longest": 900000, "room": 800000}"#, "`room`"),
        ] {
            let why = verdict(json).unwrap();
            assert!(why.contains(part), "{why}");
        }
    }
}

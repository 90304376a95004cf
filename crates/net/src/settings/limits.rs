//! Limits that a peer could not honour, and therefore refuses at its start.

use peerglass_mail::Config;

use super::SettingsError;
use crate::payload::Payload;

pub(super) fn check(config: &Config) -> Result<(), SettingsError> {
    let longest = |expected| {
        Err(SettingsError::value(
            "longest",
            &config.longest.to_string(),
            expected,
        ))
    };
    if config.longest > Payload::MAX_LEN {
        return longest("at most 2095104, the size that a receiver can reassemble");
    }
    // A small `room` by itself promises nothing about the size of a message.
    if config.longest > config.room.max(Config::default().longest) {
        return longest("at most `room`, because a longer message never fits into the outbox");
    }
    let times = [("announce", config.announce), ("rotation", config.rotation)];
    match times.into_iter().find(|(_, time)| time.is_zero()) {
        Some((name, _)) => Err(SettingsError::value(name, "0", "greater than zero")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[test]
    fn limits_that_cannot_be_honoured_are_refused_by_name() {
        let verdict = |json| check(&Settings::new("unused").arguments(json).unwrap().config);
        for json in [
            r#"{"longest": 2095104}"#,
            r#"{"room": 9, "held": 0, "life_secs": 0, "max_keys": 9}"#,
        ] {
            verdict(json).unwrap();
        }
        for (json, part) in [
            (r#"{"longest": 2095105}"#, &*Payload::MAX_LEN.to_string()),
            (r#"{"longest": 900000, "room": 800000}"#, "`room`"),
        ] {
            let why = verdict(json).unwrap_err().to_string();
            assert!(why.contains(part), "{why}");
        }
    }
}

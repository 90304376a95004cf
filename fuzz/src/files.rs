//! The settings file.

use peerglass_files::Settings;
use peerglass_files::internal::SettingsExt;

/// Every value that a file yields is read as the same value from another file.
pub(crate) fn settings(bytes: &[u8]) {
    let Ok(settings) = Settings::parse(&String::from_utf8_lossy(bytes)) else {
        return;
    };
    for (index, setting) in settings.list().into_iter().enumerate() {
        // A literal string has no escapes, but cannot hold every name in a multiaddr.
        if !setting
            .value
            .contains(|c: char| c == '\'' || c.is_control())
        {
            let again = Settings::parse(&format!("{} = '{}'", setting.key, setting.value));
            let again = again.ok().map(|again| again.list().remove(index).value);
            assert_eq!(again, Some(setting.value));
        }
    }
}

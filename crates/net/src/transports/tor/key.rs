//! The file with the key of an onion service: a line with the format's version, and the key as tor
//! writes it.

use std::io::ErrorKind;
use std::path::Path;

use peerglass_store::private;

const HEADER: &str = "peerglass onion key 1\n";

/// Returns whether `key` is an Ed25519 key in tor's notation, and so safe to put into a command.
pub(super) fn is_key(key: &str) -> bool {
    let encoded = key.strip_prefix("ED25519-V3:").unwrap_or_default();
    let decoded = data_encoding::BASE64.decode(encoded.as_bytes());
    decoded.is_ok_and(|bytes| bytes.len() == 64)
}

/// Returns the key in `file`. `None`: there is no such file.
pub(super) async fn load(file: &Path) -> Result<Option<String>, String> {
    let shown = file.display();
    let bytes = match tokio::fs::read(file).await {
        Ok(bytes) => bytes,
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(None),
        Err(why) => return Err(format!("cannot read the onion key {shown}: {why}")),
    };
    match String::from_utf8_lossy(&bytes).strip_prefix(HEADER) {
        Some(key) if is_key(key.trim_end()) => Ok(Some(key.trim_end().to_owned())),
        _ => Err(format!(
            "the onion key {shown} is damaged or from a later version: restore it from a backup, \
             or delete it to get a new address"
        )),
    }
}

pub(super) async fn save(file: &Path, key: &str) -> Result<(), String> {
    let path = file.to_owned();
    let text = format!("{HEADER}{key}\n");
    let saved = peerglass_node::blocking(move || private::replace(&path, text.as_bytes())).await;
    saved.map_err(|why| format!("cannot write the onion key {}: {why}", file.display()))
}

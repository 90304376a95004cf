//! File names that every system can store, for ZIPs and uploads. Windows is the strictest: see
//! Microsoft's "Naming Files, Paths, and Namespaces".

use peerglass_core::plain::is_obeyed;
use peerglass_store::internal::for_windows;

/// The longest extension, in bytes, that is kept when a name is shortened.
const LONGEST_EXTENSION: usize = 32;

/// Replaces path separators, colons and terminal control characters with `_`.
pub(super) fn sanitized(name: &str) -> String {
    let is_unsafe = |c: char| matches!(c, '/' | '\\' | ':') || c.is_control() || is_obeyed(c);
    name.replace(is_unsafe, "_")
}

/// Like `sanitized`, and also replaces what Windows rejects, drops, or treats as a device name.
pub(super) fn portable(name: &str) -> String {
    for_windows(&sanitized(name))
}

/// Returns `a.txt`, `a (2).txt`, `a (3).txt` and so on, each truncated to `longest` bytes.
pub(super) fn numbered(name: &str, longest: usize) -> impl Iterator<Item = String> {
    let is_extension = |at: &usize| *at > 0 && name.len() - at <= LONGEST_EXTENSION;
    let dot = name.rfind('.').filter(is_extension);
    // Unpackers recognise `.tar.gz` only as a whole.
    let tar = dot.and_then(|at| name[..at].strip_suffix(".tar"));
    let dot = tar.map(str::len).filter(is_extension).or(dot);
    let (stem, extension) = name.split_at(dot.unwrap_or(name.len()));
    (1_u64..).map(move |number| {
        let end = match number {
            1 => extension.to_owned(),
            _ => format!(" ({number}){extension}"),
        };
        let stem = &stem[..stem.floor_char_boundary(longest - end.len())];
        format!("{stem}{end}")
    })
}

/// Returns the first [numbered] form of `name` that `claim` accepts.
pub(super) fn first_free(name: &str, claim: impl FnMut(&String) -> bool) -> String {
    // The iterator is infinite, so the default is never used.
    numbered(name, usize::MAX).find(claim).unwrap_or_default()
}

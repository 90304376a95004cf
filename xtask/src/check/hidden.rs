//! The number of hidden items can only fall.
//!
//! What our crates need from each other belongs in their `internal` modules. The aliases in a
//! crate's `released.rs` do not count.

use std::cmp::Ordering;

use super::{Verdict, words};
use crate::tools::Failure;

/// The number of attributes that hide an item. Never raise it.
const LIMIT: usize = 127;

pub(crate) fn check() -> Result<Verdict, Failure> {
    let mut found = 0;
    for file in words::files()? {
        let is_rust = file.extension().is_some_and(|it| it == "rs");
        if is_rust && file.starts_with("crates") && !file.ends_with("released.rs") {
            found += count(&words::read(&file)?.unwrap_or_default());
        }
    }
    Ok(Verdict::new(
        format!("{found} items are hidden from the documentation"),
        Vec::from_iter(judge(found)),
    ))
}

fn count(text: &str) -> usize {
    let hides = |line: &&str| line.starts_with('#') && line.contains("doc(hidden");
    text.lines().map(str::trim_start).filter(hides).count()
}

fn judge(found: usize) -> Option<String> {
    match found.cmp(&LIMIT) {
        Ordering::Equal => None,
        Ordering::Less => Some(format!("lower `LIMIT` in {} to {found}", file!())),
        Ordering::Greater => Some(format!(
            "at most {LIMIT} items may be hidden: export the new one from its crate's `internal` \
             module instead, with `expose!` if it is a method"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_count_and_the_limit_follows_them_down() {
        assert_eq!(count("  #[doc(hidden)]\n// doc(hidden)\n#[inline]"), 1);
        assert_eq!(judge(LIMIT), None);
        assert!(judge(LIMIT + 1).is_some_and(|it| it.contains("`internal`")));
        assert!(judge(LIMIT - 1).is_some_and(|it| it.contains("lower")));
    }
}

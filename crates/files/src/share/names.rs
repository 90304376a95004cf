//! [`Name`]: tells from two names whether one file may have had both.

use std::path::Path;

/// The name of an entry without differences of spelling: `Final exam` equals `final_exam`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name(String);

impl Name {
    pub(super) fn of(entry: &Path) -> Self {
        let name = entry.file_name().unwrap_or_default().to_string_lossy();
        Self(name.to_lowercase().replace(['-', '_'], " "))
    }

    /// Returns whether a rename to `new` has at most inserted something, as a backup does. Otherwise
    /// the file counts as new, as `a.tmp` does as `a.pdf`, or `draft-a.pdf` as `a.pdf`.
    pub(super) fn is_kept_in(&self, new: &Self) -> bool {
        let [old, new] = [self, new].map(|it| it.0.as_bytes());
        let start = old.iter().zip(new).take_while(|(a, b)| a == b).count();
        new[start..].ends_with(&old[start..])
    }

    /// Returns whether `new` alone suggests a rename, which has at most added words or numbers:
    /// `exam2.pdf` or `old-exam.pdf` for `exam.pdf`, but not `example.pdf` or `exam.tex`.
    pub(super) fn resembles(&self, new: &Self) -> bool {
        let [old_path, new_path] = [self, new].map(|it| Path::new(&it.0));
        self.is_kept_in(new) && old_path.extension() == new_path.extension() && {
            let [old, new] = [old_path, new_path].map(words);
            new.starts_with(&old) || new.ends_with(&old)
        }
    }
}

/// Splits a name without its extension into words, numbers and other characters.
fn words(name: &Path) -> Vec<Vec<char>> {
    let stem = name.file_stem().unwrap_or_default().to_string_lossy();
    let characters = Vec::from_iter(stem.chars());
    let class = |it: &char| (it.is_alphabetic(), it.is_numeric());
    let words = characters.chunk_by(|a, b| a.is_alphanumeric() && class(a) == class(b));
    words.map(<[char]>::to_vec).collect()
}

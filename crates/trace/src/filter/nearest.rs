//! Suggestions for misspelled names.

/// The maximum length of a word that is treated as a typo.
const LONGEST: usize = 32;

/// Returns the name in `known` that is closest to `word`, if it is close enough: a third of the
/// word's letters may be wrong, or one in a short word, but never all.
#[must_use]
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase();
    let length = word.chars().count();
    if length > LONGEST {
        return None;
    }
    // Optimal string alignment: swapping two adjacent letters counts as one edit.
    let edits = |name: &str| strsim::osa_distance(&word, &name.to_lowercase());
    let near = known.into_iter().map(|name| (edits(name), name));
    // Ties go to the first name: tables list common names first.
    near.filter(|(edits, _)| *edits < length && *edits <= (length / 3).max(1))
        .min_by_key(|(edits, _)| *edits)
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_left_out_added_changed_or_swapped_are_counted() {
        let known = ["sent", "type", "peer", "time"];
        let suggestion =
            ["snt", "tpye", "peeer", "tine", "seqq", ""].map(|word| nearest(word, known));
        assert_eq!(suggestion[..4], known.map(Some));
        assert_eq!(suggestion[4..], [None, None]);
    }

    #[test]
    fn only_similar_names_are_suggested() {
        let known = ["sent", "received", "dropped"];
        assert_eq!(nearest("SNET", known), Some("sent"));
        assert_eq!(nearest("recieved", known), Some("received"));
        assert_eq!(nearest("timer", known), None);
        assert_eq!(
            (nearest("x", ["s", "h"]), nearest("S", ["s", "h"])),
            (None, Some("s"))
        );
        assert_eq!(nearest(&"sent".repeat(100), known), None);
    }
}

//! [`Code`]: a short transfer code that one user reads out and another types, such as
//! `417-ocean-violin`.
//!
//! The number is public, and only distinguishes concurrent codes. The words are the secret: two of
//! 2,048, so a guess succeeds once in four million.
//!
//! The word list is that of BIP 39 (Marek Palatinus and others: *Mnemonic code for generating
//! deterministic keys*, 2013): short, common English words that are unique in their first four
//! letters. A word may therefore be abbreviated to four letters, or have a wrong ending.
//!
//! A code that works *anywhere* is looked up in a public DHT, where 900 numbers are too few. It has
//! five digits. The first three and its first two words form the *rendezvous*, which locates the
//! sender (`docs/decisions/0015-codes-meet-in-the-public-dht.md`):
//!
//! ```text
//!   417   01   -ocean-violin   -tiger-maple-river
//!    │    check      │          in no DHT key
//!    └─ rendezvous ──┘
//! ```

use core::fmt;
use core::str::FromStr;

use bip39::Language;
use peerglass_core::internal::pasted;
use thiserror::Error;

/// The default and minimum number of words in a code.
pub const WORDS: usize = 2;
/// The maximum number of words in a code.
pub const MOST_WORDS: usize = 8;
/// The length of the prefix that identifies a word uniquely.
const UNIQUE_PREFIX_LEN: usize = 4;
/// The minimum number of words in a code that works anywhere.
const ANYWHERE_WORDS: usize = 5;
/// The number of words that belong to the rendezvous.
const RENDEZVOUS_WORDS: usize = 2;
/// The number of values of the two check digits.
const CHECK_RANGE: u32 = 100;

/// A short transfer code: a public number followed by words.
#[derive(Clone, PartialEq, Eq)]
pub struct Code {
    number: u32,
    words: Vec<&'static str>,
}

/// An error from parsing a code.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CodeError {
    /// The text does not begin with a number.
    #[error("a code begins with a number, followed by words, like 417-ocean-violin")]
    Number,
    /// There are too few words.
    #[error("a code has at least two words after its number, like 417-ocean-violin")]
    Short,
    /// There are too many words.
    #[error("the code has too many words: type only the number and the words after it")]
    Long,
    /// A word is not in the word list.
    #[error("no code has the word `{word}`{}", .meant.map(|word| format!(": is it `{word}`?")).unwrap_or_default())]
    Word {
        /// The word as it was typed.
        word: String,
        /// The closest word in the list, if one is similar.
        meant: Option<&'static str>,
    },
}

impl Code {
    /// Derives a code from `random` bytes. `words` is clamped to the range from 2 to
    /// [`MOST_WORDS`].
    #[must_use]
    pub fn new(random: &[u8; 4 + 2 * MOST_WORDS], words: usize) -> Self {
        let [a, b, c, d, rest @ ..] = random;
        let list = Language::English.word_list();
        let word = |&[high, low]: &[u8; 2]| list[usize::from(high) << 3 | usize::from(low) & 7];
        Self {
            // Always three digits, so there is no leading zero to drop when it is read aloud.
            number: 100 + u32::from_le_bytes([*a, *b, *c, *d]) % 900,
            words: (rest.as_chunks().0.iter())
                .take(words.clamp(WORDS, MOST_WORDS))
                .map(word)
                .collect(),
        }
    }

    /// Like [`Code::new`], for a code that works anywhere. It has at least five words.
    #[must_use]
    pub(crate) fn anywhere(random: &[u8; 4 + 2 * MOST_WORDS], words: usize) -> Self {
        let mut code = Self::new(random, words.max(ANYWHERE_WORDS));
        code.number *= CHECK_RANGE;
        code.number += code.check();
        code
    }

    /// Returns whether the code has the form of one that works anywhere.
    #[must_use]
    pub(crate) fn is_anywhere(&self) -> bool {
        (10_000..100_000).contains(&self.number)
    }

    /// Describes a typo that can be detected without contacting the sender. A typo in the
    /// rendezvous would otherwise look like an expired code.
    #[must_use]
    pub(crate) fn typo(&self) -> Option<&'static str> {
        if !self.is_anywhere() {
            (self.number >= 1000 && self.words() >= ANYWHERE_WORDS)
                .then_some("its number must have three or five digits: check it with the sender")
        } else if self.words() < ANYWHERE_WORDS {
            Some("a code with five digits has at least five words: check it with the sender")
        } else {
            (self.number % CHECK_RANGE != self.check()).then_some(
                "the number or one of the first two words is wrong: check them with the sender",
            )
        }
    }

    /// Returns the part of the code that locates the sender. DHT servers can learn it.
    #[must_use]
    pub(crate) fn rendezvous(&self) -> String {
        if !self.is_anywhere() {
            return self.number.to_string();
        }
        let words = self.words[..RENDEZVOUS_WORDS].join("-");
        format!("{}-{words}", self.number / CHECK_RANGE)
    }

    /// Returns the rendezvous modulo a prime, as in an IBAN. This detects any single wrong digit,
    /// and any word that is confused with an alphabetical neighbour.
    fn check(&self) -> u32 {
        let list = Language::English.word_list();
        let words = self.words[..RENDEZVOUS_WORDS].iter();
        let indices = words.map(|word| list.partition_point(|other| other < word) as u32);
        indices.fold(self.number / CHECK_RANGE, |sum, index| {
            (sum * 2048 + index) % 97
        })
    }

    /// Returns the public number, which distinguishes concurrent codes.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.number
    }

    /// Returns the number of words.
    #[must_use]
    pub fn words(&self) -> usize {
        self.words.len()
    }

    /// Returns the words, which are the SPAKE2 password.
    pub(crate) fn secret(&self) -> String {
        self.words.join("-")
    }

    /// Returns whether `text` looks like a code, valid or not: a number followed by a separator. No
    /// CID or ticket has this form.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        let text = pasted::trim(text);
        let text = text.trim_start_matches(['-', '_', ' ']);
        let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
        rest.len() < text.len() && rest.starts_with(|c: char| !c.is_alphanumeric() && c != '/')
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.number, self.secret())
    }
}

impl fmt::Debug for Code {
    /// Omits the secret words, because debug output ends up in logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Code({}-…)", self.number)
    }
}

impl FromStr for Code {
    type Err = CodeError;

    /// Parses user input. Case is ignored, and spaces, commas or dashes may separate the parts.
    fn from_str(text: &str) -> Result<Self, CodeError> {
        let text = pasted::trim(text);
        let mut parts = text
            .split(|c: char| !c.is_alphanumeric())
            .filter(|part| !part.is_empty())
            .peekable();
        // A long number is dictated in groups.
        let is_digits = |part: &&str| part.bytes().all(|byte| byte.is_ascii_digit());
        let digits: String = core::iter::from_fn(|| parts.next_if(is_digits)).collect();
        let number = digits.parse().map_err(|_| CodeError::Number)?;
        let words = parts.map(word).collect::<Result<Vec<_>, _>>()?;
        match words.len() {
            0..WORDS => Err(CodeError::Short),
            WORDS..=MOST_WORDS => Ok(Self { number, words }),
            _ => Err(CodeError::Long),
        }
    }
}

/// Returns the words that start with `beginning`, for completion.
#[must_use]
pub fn words_from(beginning: &str) -> &'static [&'static str] {
    // The list is sorted alphabetically.
    let list = Language::English.word_list();
    let from = list.partition_point(|word| *word < beginning);
    let words = list[from..].partition_point(|word| word.starts_with(beginning));
    &list[from..from + words]
}

/// Resolves a typed word by exact match, by unique prefix, or by its first four letters.
fn word(typed: &str) -> Result<&'static str, CodeError> {
    let lower = typed.to_lowercase();
    let prefix: String = lower.chars().take(UNIQUE_PREFIX_LEN).collect();
    let by_prefix = match prefix.len() {
        UNIQUE_PREFIX_LEN => words_from(&prefix),
        _ => &[],
    };
    let exact = words_from(&lower).iter().find(|word| **word == lower);
    match (exact, words_from(&lower), by_prefix) {
        (Some(word), ..) | (_, [word], _) | (_, _, [word]) => Ok(*word),
        _ => Err(CodeError::Word {
            word: typed.to_owned(),
            meant: nearest(&lower),
        }),
    }
}

/// Returns the word with the smallest edit distance, if that distance is small.
fn nearest(typed: &str) -> Option<&'static str> {
    let words = Language::English.word_list().iter();
    let near = words
        .map(|word| (strsim::levenshtein(typed, word), *word))
        .min()?;
    (near.0 <= 2 && near.0 < typed.chars().count()).then_some(near.1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_code_is_read_however_people_type_it() {
        let code: Code = "417-ocean-violin".parse().unwrap();
        assert_eq!(code.to_string(), "417-ocean-violin");
        assert_eq!((code.number(), code.words()), (417, 2));
        for typed in [
            "417 ocean violin",
            " 417 - Ocean - VIOLIN\n",
            "417, ocea, viol",
            "4 17 ocean violin",
            "417_oceans_violine",
            "\"417-ocean-violin\"",
        ] {
            assert_eq!(typed.parse(), Ok(code.clone()), "{typed}");
        }
    }

    #[test]
    fn parse_errors_name_the_cause() {
        let error = |text: &str| text.parse::<Code>().unwrap_err().to_string();
        assert!(error("ocean-violin").contains("begins with a number"));
        assert!(error("417").contains("at least two words"));
        assert!(error("417-ocean").contains("at least two words"));
        assert!(error("417-oshean-violin").contains("is it `ocean`?"));
        assert!(error("417-xyzzyq-violin").ends_with("the word `xyzzyq`"));
        assert!(error(&format!("1{}", "-ocean".repeat(9))).contains("too many words"));
    }

    #[test]
    fn other_tokens_do_not_look_like_codes() {
        assert!(Code::is_meant(" 417-ocean"));
        assert!(Code::is_meant("417 ocean violin"));
        for other in [
            "",
            "417",
            "pg1abc",
            "bafkqaaa",
            "Qm12-a",
            "9abc/417-a",
            "-1",
        ] {
            assert!(!Code::is_meant(other), "{other}");
        }
    }

    #[test]
    fn debug_output_omits_the_secret() {
        let code: Code = "417-ocean-violin".parse().unwrap();
        assert_eq!(format!("{code:?}"), "Code(417-…)");
    }

    #[test]
    fn the_check_digits_cover_the_rendezvous_and_not_the_password() {
        let code = |words: &str| format!("41701-{words}").parse::<Code>().unwrap();
        for words in ["ocean-violin-tiger-maple-river", "ocean-violin-zoo-zoo-zoo"] {
            assert_eq!(code(words).typo(), None);
            assert_eq!(code(words).rendezvous(), "417-ocean-violin");
        }
        let short = code("ocean-violin-tiger-maple").typo();
        assert!(short.unwrap().contains("five words"));
        let passes = |word: &&&str| code(&format!("ocean-{word}-zoo-zoo-zoo")).typo().is_none();
        assert!(words_from("").iter().filter(passes).count() <= 2048 / 97 + 1);
    }

    #[test]
    fn a_missing_or_extra_digit_of_a_long_code_is_a_typo() {
        for (number, is_typo) in [("4101", true), ("417701", true), ("417 01", false)] {
            let code = format!("{number}-ocean-violin-tiger-maple-river").parse::<Code>();
            assert_eq!(code.unwrap().typo().is_some(), is_typo, "{number}");
        }
    }

    proptest! {
        #[test]
        fn the_form_of_a_code_determines_its_rendezvous(random: [u8; 20], words in 2..=MOST_WORDS) {
            let near = Code::new(&random, words);
            let anywhere = Code::anywhere(&random, words);
            prop_assert!(anywhere.is_anywhere() && !near.is_anywhere());
            prop_assert_eq!(near.rendezvous(), near.number().to_string());
            prop_assert_eq!((anywhere.words(), anywhere.typo(), near.typo()), (words.max(5), None, None));
            prop_assert_eq!(anywhere.to_string().parse(), Ok(anywhere));
        }

        #[test]
        fn every_code_that_is_made_can_be_typed(random: [u8; 20], words in 2usize..=MOST_WORDS) {
            let code = Code::new(&random, words);
            prop_assert_eq!(code.words(), words);
            prop_assert!((100..1000).contains(&code.number()));
            let text = code.to_string();
            prop_assert!(Code::is_meant(&text));
            // The first four letters of each word suffice.
            let short: Vec<String> = text.split('-').map(|part| part.chars().take(4).collect()).collect();
            prop_assert_eq!(short.join(" ").parse(), Ok(code.clone()));
            prop_assert_eq!(text.parse(), Ok(code));
        }

        #[test]
        fn any_text_is_read_or_refused_without_panic(text: String) {
            let _ = (text.parse::<Code>(), Code::is_meant(&text));
        }
    }
}

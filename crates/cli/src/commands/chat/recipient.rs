//! Where the recipient of `DM` or `SEND FILE` begins and ends, since a name may have spaces.

use std::path::{Path, PathBuf};

use peerglass_chat::Command;

use super::question::Question;
use super::typed::{ParsedLine, Target, path_of};

/// The maximum number of words in a display name that is matched.
const MAX_WORDS: usize = 8;
const AMBIGUOUS: &str = "nothing was sent, because the first words name several users";

/// Extends the recipient of a direct message over the first words of its text, if together they
/// name a user. If they can name different users, it prompts for the recipient instead. The items
/// after the first are the remaining lines of a paste.
pub(super) fn complete<Id: PartialEq>(
    mut all: Vec<ParsedLine>,
    identify: impl Fn(&str) -> Option<Id>,
) -> Vec<ParsedLine> {
    let Some(ParsedLine::Submit(Command::Dm { to, text })) = all.first() else {
        return all;
    };
    let short = to.clone();
    let line = format!("{to} {text} ");
    let ends = line.match_indices(' ').take(MAX_WORDS).map(|(end, _)| end);
    let users = Vec::from_iter(ends.filter_map(|end| Some((end, identify(&line[..end])?))));
    let Some((end, user)) = users.last() else {
        return all;
    };
    if users.iter().any(|it| it.1 != *user) {
        return vec![
            ParsedLine::Usage(AMBIGUOUS),
            ParsedLine::Incomplete(Question::Recipient),
        ];
    }
    let with = Target::Person(line[..*end].to_owned());
    let text = line[*end..].trim();
    for typed in &mut all[1..] {
        if let ParsedLine::Submit(Command::Dm { to, .. }) = typed
            && *to == short
        {
            line[..*end].clone_into(to);
        }
    }
    all[0] = match text {
        "" => ParsedLine::Open(with),
        text => ParsedLine::Submit(with.say(text.to_owned())),
    };
    all
}

/// Splits the arguments of `SEND FILE` into a path and a name. There is no name only if all the
/// words together are a path, so a mistyped name never selects the open conversation.
pub(super) fn of_file(
    words: &str,
    exists: impl Fn(&Path) -> bool,
    is_person: impl Fn(&str) -> bool,
) -> (PathBuf, Option<&str>) {
    let spaces = words.rmatch_indices(char::is_whitespace);
    let mut splits = spaces.map(|(at, _)| (path_of(&words[..at]), words[at..].trim()));
    let valid = splits
        .clone()
        .find(|(path, name)| is_person(name) && exists(path));
    let whole = path_of(words);
    // The last word is taken for the name, so that the refusal says which part is wrong.
    let invalid = splits
        .next()
        .filter(|(_, name)| is_person(name) || !exists(&whole));
    valid
        .or(invalid)
        .map_or((whole, None), |(path, name)| (path, Some(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dm(to: &str, text: &str) -> ParsedLine {
        ParsedLine::Submit(Target::Person(to.to_owned()).say(text.to_owned()))
    }

    fn completed(all: Vec<ParsedLine>) -> Vec<ParsedLine> {
        complete(all, |name| match name {
            "Ada" | "Ada L." => Some("ada".to_owned()),
            "Mary Ann" | "bob" | "bob lunch?" => Some(name.to_owned()),
            _ => None,
        })
    }

    #[test]
    fn a_name_with_spaces_is_taken_whole() {
        assert_eq!(
            completed(vec![dm("Ada", "L. hi there")]),
            [dm("Ada L.", "hi there")]
        );
        assert_eq!(
            completed(vec![dm("Ada", "hi  there")]),
            [dm("Ada", "hi  there")]
        );
        let pasted = vec![dm("Mary", "Ann one"), dm("Mary", "Ann two")];
        assert_eq!(
            completed(pasted),
            [dm("Mary Ann", "one"), dm("Mary Ann", "Ann two")]
        );
        let opened = ParsedLine::Open(Target::Person("Mary Ann".to_owned()));
        assert_eq!(completed(vec![dm("Mary", "Ann")]), [opened]);
    }

    #[test]
    fn a_file_has_no_named_recipient_only_if_all_words_are_its_path() {
        let path = Path::new("my cat.jpg");
        for name in [None, Some("bob"), Some("Mary Ann"), Some("mistyped")] {
            let words = format!("my cat.jpg {}", name.unwrap_or_default());
            let is_person = |it: &str| ["bob", "Ann", "Mary Ann"].contains(&it);
            assert_eq!(
                of_file(words.trim(), |it| it == path, is_person),
                (path.to_owned(), name)
            );
        }
    }

    #[test]
    fn a_display_name_cannot_divert_a_message_for_another() {
        let asks = [
            ParsedLine::Usage(AMBIGUOUS),
            ParsedLine::Incomplete(Question::Recipient),
        ];
        assert_eq!(completed(vec![dm("bob", "lunch? at noon")]), asks);
    }
}

//! The recipient of a `DM` whose display name has spaces.

use peerglass_chat::Command;

use super::question::Question;
use super::typed::{ParsedLine, Target};

/// The maximum number of words in a display name that is matched.
const MAX_WORDS: usize = 8;
const AMBIGUOUS: &str = "nothing was sent, because the first words name several users";

/// Extends the recipient of a direct message over the first words of its text, if together they
/// name a user. If they can name different users, it prompts for the recipient instead. The items
/// after the first are the remaining lines of a paste.
pub(super) fn complete(
    mut all: Vec<ParsedLine>,
    identify: impl Fn(&str) -> Option<String>,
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
    fn a_display_name_cannot_divert_a_message_for_another() {
        let asks = [
            ParsedLine::Usage(AMBIGUOUS),
            ParsedLine::Incomplete(Question::Recipient),
        ];
        assert_eq!(completed(vec![dm("bob", "lunch? at noon")]), asks);
    }
}

//! The prompts of `POST` and `DM` when they are typed without arguments.

use peerglass_chat::Command;
use peerglass_core::plain::one_line;

use super::paste::lines;
use super::typed::{ParsedLine, Target};

/// The part of a command that the next input supplies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Question {
    Recipient,
    Message { to: String },
    Post,
}

impl Question {
    pub(super) fn prompt(&self) -> String {
        match self {
            Question::Recipient => "to: ".to_owned(),
            Question::Message { to } => format!("to {}, message: ", one_line(to)),
            Question::Post => "post: ".to_owned(),
        }
    }

    /// Returns what to do for an answer. It is never read as a command, and an empty one cancels.
    pub(super) fn answer(&self, input: &str) -> Vec<ParsedLine> {
        let lines = lines(input).map(str::to_owned);
        match self {
            Question::Recipient if input.trim().is_empty() => Vec::new(),
            Question::Recipient => {
                let to = input.trim().to_owned();
                vec![ParsedLine::Incomplete(Question::Message { to })]
            }
            Question::Message { to } => {
                let with = Target::Person(to.clone());
                lines
                    .map(|text| ParsedLine::Submit(with.say(text)))
                    .collect()
            }
            Question::Post => {
                let posts = lines.map(|text| Command::Post { text });
                posts.map(ParsedLine::Submit).collect()
            }
        }
    }
}

//! The lexer, which splits a filter's text into words and symbols.
//!
//! Examples of words are `time`, `2s`, `1.5KiB`, `kad#7`, `fields.target`, `FIND_NODE` and a key in
//! hexadecimal. A word's meaning depends on its context: `7` is a peer beside `peer` and a number
//! beside `seq`. A dot is part of a word if the word continues after it, so `3..9` is two words
//! around a range operator. A number and its unit are one word, even in `3 s`.

use core::ops::Range;

use super::error::{FilterError, Problem};
use super::literal;

/// A word or symbol, and its byte range in the text.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Token {
    pub(super) lexeme: Lexeme,
    pub(super) span: Range<usize>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Lexeme {
    /// A word, verbatim.
    Word,
    /// A quoted string, without the quotes.
    Quoted(String),
    /// One of [`SYMBOLS`].
    Symbol(&'static str),
    /// The end of the text.
    End,
}

/// All symbols. Where one is a prefix of another, the longer comes first.
const SYMBOLS: [&str; 18] = [
    "==", "!=", "<=", ">=", "&&", "||", "^=", "..=", "..", "<", ">", "~", "!", "(", ")", "{", "}",
    ",",
];

/// Splits `text` into tokens; the last is [`Lexeme::End`].
pub(super) fn lex(text: &str) -> Result<Vec<Token>, FilterError> {
    let mut tokens = Vec::new();
    let mut at = 0;
    while let Some(first) = text[at..].chars().next() {
        if first.is_whitespace() {
            at += first.len_utf8();
            continue;
        }
        let (lexeme, length) = next(text, at, first)?;
        tokens.push(Token {
            lexeme,
            span: at..at + length,
        });
        at += length;
    }
    tokens.push(Token {
        lexeme: Lexeme::End,
        span: at..at,
    });
    Ok(tokens)
}

/// Returns the token that begins at `at`, and its length in bytes.
fn next(text: &str, at: usize, first: char) -> Result<(Lexeme, usize), FilterError> {
    let rest = &text[at..];
    if first == '"' || first == '\'' {
        return quoted(text, at, first);
    }
    let word = word_length(rest);
    if word > 0 {
        return Ok((
            Lexeme::Word,
            word + unit_length(&rest[..word], &rest[word..]),
        ));
    }
    match SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)) {
        Some(symbol) => Ok((Lexeme::Symbol(symbol), symbol.len())),
        None => Err(FilterError::new(
            text,
            at..at + first.len_utf8(),
            Problem::Character(first),
        )),
    }
}

/// Returns the length in bytes of a unit that follows a number after whitespace, including the
/// whitespace; 0 if there is none.
fn unit_length(word: &str, rest: &str) -> usize {
    let behind = rest.trim_start();
    let unit = &behind[..word_length(behind)];
    let is_number = word
        .chars()
        .all(|char| char.is_ascii_digit() || char == '.');
    match is_number && literal::is_unit(unit) {
        true => rest.len() - behind.len() + unit.len(),
        false => 0,
    }
}

/// Returns the length in bytes of the word at the start of `text`; 0 if there is none.
pub(super) fn word_length(text: &str) -> usize {
    let mut chars = text.char_indices().peekable();
    while let Some((at, char)) = chars.next() {
        let next = chars.peek().map(|(_, next)| *next);
        let continues = match char {
            '_' => true,
            '#' | ':' | '/' => at > 0,
            // A minus begins a negative number.
            '-' => at > 0 || next.is_some_and(|next| next.is_ascii_digit()),
            '.' => at > 0 && next.is_some_and(|next| next.is_alphanumeric() || next == '_'),
            other => other.is_alphanumeric(),
        };
        if !continues {
            return at;
        }
    }
    text.len()
}

/// Lexes a string delimited by `quote`.
fn quoted(text: &str, start: usize, quote: char) -> Result<(Lexeme, usize), FilterError> {
    let mut content = String::new();
    let mut chars = text[start + 1..].char_indices();
    while let Some((at, char)) = chars.next() {
        match char {
            _ if char == quote => return Ok((Lexeme::Quoted(content), at + 2)),
            '\\' => {
                let escape = chars.next().map(|(_, escape)| escape);
                content.push(match escape {
                    Some('n') => '\n',
                    Some('r') => '\r',
                    Some('t') => '\t',
                    Some(same @ ('"' | '\'' | '\\')) => same,
                    Some(other) => {
                        let from = start + 1 + at;
                        return Err(FilterError::new(
                            text,
                            from..from + 1 + other.len_utf8(),
                            Problem::Escape(other),
                        ));
                    }
                    None => break,
                });
            }
            other => content.push(other),
        }
    }
    Err(FilterError::new(
        text,
        start..text.len(),
        Problem::OpenQuote,
    ))
}

//! Reads tokens that were pasted from mail and chat programs.
//!
//! Such programs wrap lines, mark replies with `> `, add invisible characters, capitalise the first
//! letter and replace hyphens by dashes. People add quotes, backticks and punctuation.
//!
//! | function | for | removes |
//! |---|---|---|
//! | [`read`] | a token with a prefix, which its decoder verifies | non-token characters |
//! | [`trim`] | a transfer code, key, CID or address | the marks around it |
//! | [`unquote`] | a text that ends in a file name | only marks that enclose it |

/// The hyphens that an en dash and an em dash may have replaced. Programs differ.
const HYPHENS: [[&str; 2]; 3] = [["-", "--"], ["--", "---"], ["-", "-"]];
/// Maximum number of hyphens and underscores after a token, as in Markdown's `__bold__`.
const MAX_CLOSING: usize = 3;

/// Calls `decode` on the text after `prefix` in a pasted token, or returns `None` if the token has
/// another prefix. Tokens consist of letters, digits, `-` and `_`.
///
/// Dashes and trailing underscores are ambiguous, so `decode` is called on each interpretation
/// until it accepts one. If all fail, the first error is returned.
pub fn read<T, E>(
    text: &str,
    prefix: &str,
    decode: impl Fn(&str) -> Result<T, E>,
) -> Option<Result<T, E>> {
    let candidates = candidates(text, prefix);
    let mut results = candidates.iter().map(|body| decode(body));
    let first = results.next()?;
    Some(first.or_else(|error| results.find_map(Result::ok).ok_or(error)))
}

/// Returns whether `text` starts like a pasted token with this `prefix`.
#[must_use]
pub fn has_prefix(text: &str, prefix: &str) -> bool {
    body(text, prefix, HYPHENS[0]).is_some()
}

/// Returns `text` without invisible characters and the marks around it, and with hyphens for its
/// dashes. An ellipsis stays, because it shows that the text is incomplete.
#[must_use]
pub fn trim(text: &str) -> String {
    let text = with_hyphens(text, HYPHENS[0]).replace(is_invisible, "");
    let is_around = |c: char| c.is_whitespace() || is_enclosing(c);
    let text = text.trim_matches(is_around);
    match text.ends_with("...") {
        true => text,
        false => text.trim_end_matches(|c| is_around(c) || is_punctuation(c)),
    }
    .to_owned()
}

/// Strips the opening quotes and brackets of `text`. For each, it also strips at most one closing
/// mark and the punctuation after it. Further marks stay: they may belong to a file name.
#[must_use]
pub fn unquote(text: &str) -> &str {
    // French quotation marks have no-break spaces inside.
    let is_padding = |c: char| is_invisible(c) || matches!(c, '\u{a0}' | '\u{202f}');
    let text = text.trim_start_matches(|c: char| c.is_whitespace() || c == '>');
    let inner = text.trim_start_matches(|c| is_enclosing(c) || is_padding(c));
    let opening = text[..text.len() - inner.len()].chars();
    opening.fold(inner, |rest, mark| {
        let is_after = |c: char| is_punctuation(c) || is_invisible(c) || c.is_whitespace();
        match is_enclosing(mark) {
            true => rest.trim_end_matches(is_after).strip_suffix(is_enclosing),
            false => rest.strip_suffix(is_padding),
        }
        .unwrap_or(rest)
    })
}

/// Returns whether a character takes no space: a soft hyphen, joiner, direction mark, variation
/// selector or byte order mark.
pub(crate) fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{ad}'
            | '\u{34f}'
            | '\u{61c}'
            | '\u{180e}'
            | '\u{200b}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}'
    )
}

/// Returns whether a character is a typographic hyphen, dash or minus sign.
pub(crate) fn is_dash(c: char) -> bool {
    matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{ff0d}')
}

fn is_punctuation(c: char) -> bool {
    ".,;:!?。，、；：！？".contains(c)
}

fn is_enclosing(c: char) -> bool {
    "\"'`*<>()[]“”„‘’‚«»‹›「」".contains(c)
}

/// Returns the distinct interpretations of the text after `prefix`, the most likely first.
fn candidates(text: &str, prefix: &str) -> Vec<String> {
    let mut candidates = Vec::new();
    for mut body in HYPHENS.into_iter().filter_map(|it| body(text, prefix, it)) {
        for _ in 0..=MAX_CLOSING {
            if !candidates.contains(&body) {
                candidates.push(body.clone());
            }
            if body.ends_with(['-', '_']) {
                body.pop();
            }
        }
    }
    candidates
}

/// Returns the token characters after `prefix`, with en and em dashes replaced by `hyphens`.
fn body(text: &str, prefix: &str, hyphens: [&str; 2]) -> Option<String> {
    let mut token = with_hyphens(text, hyphens);
    token.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    let token = token.trim_start_matches(['-', '_']);
    let (start, body) = token.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then(|| body.to_owned())
}

fn with_hyphens(text: &str, [en, em]: [&str; 2]) -> String {
    let text = text.replace('–', en).replace('—', em);
    text.replace(is_dash, "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a token whose only valid body is `expected`.
    fn read_as(text: &str, expected: &str) -> Option<Result<(), String>> {
        read(text, "pgx1", |body| match body == expected {
            true => Ok(()),
            false => Err(body.to_owned()),
        })
    }

    #[test]
    fn each_reading_of_an_ambiguous_token_is_tried() {
        for (text, body) in [
            ("pgx1a–b—c", "a-b--c"),
            ("pgx1a–b—c-d", "a--b---c-d"),
            ("pgx1a—b‑c", "a-b-c"),
            ("__Pgx1a_\\_b___", "a__b_"),
            ("- pgx1ab-", "ab-"),
        ] {
            assert_eq!(read_as(text, body), Some(Ok(())), "{text}");
        }
        assert_eq!(read_as("pgx1a____", "a"), Some(Err("a____".to_owned())));
        assert_eq!(read_as("pgx1aä", "a"), Some(Err("aä".to_owned())));
        for other in ["", "pgx", "pgxä", "a pgx1a"] {
            assert_eq!(read_as(other, "a"), None, "{other}");
        }
    }

    #[test]
    fn trimming_keeps_the_inside_and_an_ellipsis() {
        assert_eq!(trim("> (“\u{200e}a–b\u{ad}.c d:1”).\r\n"), "a-b.c d:1");
        assert_eq!(trim("`-a_`"), "-a_");
        assert_eq!(trim("'abc...' "), "abc...");
    }

    #[test]
    fn a_mark_without_an_opening_one_belongs_to_the_name() {
        assert_eq!(unquote("> \u{200e}<a/b (1)>\u{200e}"), "a/b (1)");
        assert_eq!(unquote("a/the girls'"), "a/the girls'");
        assert_eq!(unquote("\u{200e}a/b (1)"), "a/b (1)");
    }

    #[test]
    fn punctuation_after_a_closing_mark_is_no_part_of_the_name() {
        for text in ["“a/b.”.", "(`a/b.`), ", "«\u{a0}a/b.\u{a0}»", "a/b."] {
            assert_eq!(unquote(text), "a/b.", "{text}");
        }
        assert_eq!(trim("「ab」，"), "ab");
    }
}

//! Breaks text into the rows of a terminal.

use std::sync::LazyLock;

use rustyline::GraphemeClusterMode;
use terminal_size::{Width, terminal_size};
use unicode_segmentation::UnicodeSegmentation;

/// The line editor's width for a terminal that reports no size, and its tab width.
const COLUMNS: usize = 80;
const TAB: usize = 8;
/// The minimum indentation of a continued line. The program never indents its own lines this far,
/// so a wrapped message cannot imitate one.
const INDENT: usize = 4;
/// The maximum length of a grapheme that is measured, in bytes.
const MAX_GRAPHEME_LEN: usize = 1_024;

/// Returns the width of the terminal.
pub(super) fn columns() -> usize {
    terminal_size().map_or(COLUMNS, |(Width(columns), _)| columns.into())
}

/// Returns the input `text`, which follows `prompt`, with a line break after each full row.
///
/// After a resize, the editor erases as many rows as it drew. A terminal joins the rows that it has
/// wrapped itself when it is widened, so the editor would erase messages too.
pub(super) fn rows(prompt: &str, text: &str, columns: usize) -> String {
    let mut column = 0;
    let mut starts_row = |grapheme: &str| {
        let width = width_at(column, grapheme);
        let is_full = column + width > columns;
        column = match grapheme {
            "\n" => 0,
            _ if is_full => width,
            _ => column + width,
        };
        is_full
    };
    prompt.graphemes(true).for_each(|it| _ = starts_row(it));
    let graphemes = text.graphemes(true);
    let pieces = graphemes.flat_map(|it| [if starts_row(it) { "\n" } else { "" }, it]);
    pieces.collect()
}

/// Wraps the lines of `text` between words. A word that fits in no row, such as an invitation,
/// stays on its line, so that it can be copied in one piece.
pub(super) fn wrap(text: &str, columns: usize) -> String {
    let lines = text.split('\n').map(|line| wrap_line(line, columns));
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, columns: usize) -> String {
    let indent = second_column(line).filter(|it| (INDENT..=columns / 3).contains(it));
    let indent = indent.unwrap_or(INDENT);
    let mut wrapped = String::new();
    let mut column = 0;
    for spaced in line.split_inclusive(' ') {
        let word = width(spaced.trim_end());
        if word > 0 && column + word > columns && indent + word <= columns {
            wrapped.truncate(wrapped.trim_end().len());
            wrapped.push('\n');
            wrapped.push_str(&" ".repeat(indent));
            column = indent;
        }
        wrapped.push_str(spaced);
        column += width(spaced);
    }
    wrapped
}

/// Returns where the second column begins, if `line` is a row of a table such as `HELP`.
fn second_column(line: &str) -> Option<usize> {
    let (_, rest) = line.split_once("  ")?;
    line.strip_suffix(rest.trim_start()).map(width)
}

fn width(text: &str) -> usize {
    let graphemes = text.graphemes(true);
    graphemes.fold(0, |column, it| column + width_at(column, it))
}

/// Measures a grapheme as the line editor does.
fn width_at(column: usize, grapheme: &str) -> usize {
    static MODE: LazyLock<GraphemeClusterMode> = LazyLock::new(GraphemeClusterMode::from_env);
    match grapheme {
        "\t" => TAB - column % TAB,
        // A sender can make one grapheme so wide that the editor's 16-bit width would overflow.
        _ if grapheme.len() > MAX_GRAPHEME_LEN => grapheme.len(),
        _ => MODE.width(grapheme).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::typed::HELP;
    use super::*;

    #[test]
    fn input_is_broken_only_where_the_next_character_does_not_fit() {
        assert_eq!(rows("> ", "abc", 5), "abc");
        assert_eq!(rows("> ", "abcdefghi", 5), "abc\ndefgh\ni");
        assert_eq!(rows("> ", "ab日本\nabcde", 5), "ab\n日本\nabcde");
        assert_eq!(rows("alice> ", "abcd", 5), "abc\nd");
    }

    #[test]
    fn output_is_wrapped_between_words_and_a_token_stays_whole() {
        assert_eq!(wrap("bob: one two", 12), "bob: one two");
        assert_eq!(wrap("bob: one two", 11), "bob: one\n    two");
        for word in ["x".repeat(800), "\u{1100}".repeat(40_000)] {
            let line = format!("MEET {word}");
            assert_eq!(wrap(&line, 80), line);
        }

        let help = wrap(HELP, 80);
        assert!(help.split_whitespace().eq(HELP.split_whitespace()));
        assert!(help.lines().all(|line| line.chars().count() <= 80));
        assert!(help.contains(&format!("\n{}closes it", " ".repeat(23))));
    }
}

//! Adds hints to parse errors, such as the key that was probably meant.

use peerglass_trace::filter::nearest;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use crate::interface::AnyProtocol;
use crate::scenario::{MODEL, ParseError};

/// Tables that may be repeated.
const LISTS: [&str; 8] = [
    "nat", "group", "content", "lookup", "workload", "crash", "fault", "expect",
];
/// Tables that occur at most once.
const SINGLE: [&str; 6] = ["network", "phases", "kademlia", "join", "watch", MODEL];
/// The typographic quotes that word processors insert.
const CURLY: [char; 6] = ['“', '”', '„', '‟', '‘', '’'];
/// Non-breaking spaces.
const NO_BREAK_SPACES: [char; 3] = ['\u{a0}', '\u{2007}', '\u{202f}'];

/// Accepts `[lookup]` as a one-element `[[lookup]]`, and `[[network]]` as `[network]`.
pub(super) fn normalize_brackets(file: &mut DeTable<'_>) {
    for name in LISTS {
        if let Some(found) = file.get_mut(name)
            && matches!(found.get_ref(), DeValue::Table(_))
        {
            let span = found.span();
            let table = std::mem::replace(found.get_mut(), DeValue::Boolean(false));
            let mut list = DeArray::new();
            list.push(Spanned::new(span, table));
            *found.get_mut() = DeValue::Array(list);
        }
    }
    for name in SINGLE {
        if let Some(found) = file.get_mut(name)
            && let DeValue::Array(list) = found.get_ref()
            && let [only] = &list[..]
            && matches!(only.get_ref(), DeValue::Table(_))
        {
            *found = only.clone();
        }
    }
}

/// The parser's names of table types, each with the description that replaces it in errors.
const TABLES: [(&str, &str); 2] = [
    (
        "internally tagged enum LatencySpec",
        "a duration, or a table such as { kind = \"constant\", mean = \"30 ms\" }",
    ),
    (
        "struct DistributionKeys",
        "a table such as { kind = \"exponential\", mean = \"60 s\" }",
    ),
];

/// The end of serde's list of a table's keys, and the keys that it omits because they are removed
/// before deserialization.
const REMOVED: [(&str, &str); 5] = [
    (
        "`expect`, `watch`",
        "`protocol`, `model`, `open_ended`, `seeded_ties`",
    ),
    ("`buffer`, `bandwidth`", "`transport`"),
    ("`swarm`, `order`", "`resume`"),
    ("`contacts`, `random`", "`bootstrap`"),
    (
        "`name`, `peers`, `range`, `fraction`, `count`, `of`",
        "`up`, `down`, `arrivals`, `seed_for`",
    ),
];

/// The parser's names of unsigned integer types.
const UNSIGNED: [&str; 5] = ["u8", "u16", "u32", "u64", "usize"];

/// Rewords a parse error for users, and appends a hint if one applies.
pub(super) fn explain(error: ParseError, text: &str, protocols: &[&dyn AnyProtocol]) -> ParseError {
    let ParseError { span, message } = error;
    let message = TABLES.iter().fold(message, |message, (name, table)| {
        message.replace(name, table)
    });
    let message = REMOVED.iter().fold(message, |message, (listed, removed)| {
        message.replace(listed, &format!("{listed}, {removed}"))
    });
    let message = message.replace("`for`, `every`", "`for`, `until`, `every`");
    let start = text[..char_boundary(text, span.start)]
        .rfind('\n')
        .map_or(0, |end| end + 1);
    let line = text[start..].lines().next().unwrap_or_default();
    let expected = message.rsplit("expected ").next().unwrap_or_default();
    let number = match expected {
        whole if UNSIGNED.contains(&whole) => Some("a whole number, 0 or more"),
        "i64" => Some("a whole number"),
        "f64" => Some("a number"),
        _ => None,
    };
    let message = match number {
        Some(number) => message[..message.len() - expected.len()].to_owned() + number,
        None => message,
    };
    let hint = if line.contains(CURLY) {
        Some("there are typographic quotes in this line: write straight ones, \"".to_owned())
    } else if line.contains(NO_BREAK_SPACES) {
        Some(
            "this line has a non-breaking space, perhaps from a web page: type an ordinary space"
                .to_owned(),
        )
    } else if line.trim_end().ends_with(';') {
        Some("lines end without `;`".to_owned())
    } else if let Some(word) = without_quotes(line) {
        Some(format!("strings need quotes: \"{word}\""))
    } else if let Some(number) = with_comma(line) {
        Some(format!("numbers have a decimal point: {number}"))
    } else if message.starts_with("invalid mantissa") {
        Some("write a digit before and after the decimal point: 0.5".to_owned())
    } else if let Some(protocol) = without_protocol(&message, text, protocols) {
        Some(format!(
            "to use that protocol, select it at the top: protocol = \"{protocol}\""
        ))
    } else if message.starts_with("invalid type: string") && number.is_some() {
        Some("write numbers without quotes".to_owned())
    } else {
        suggestion(&message).map(|suggestion| format!("did you mean `{suggestion}`?"))
    };
    let message = match hint {
        Some(hint) => format!("{message}; {hint}"),
        None => message,
    };
    ParseError { span, message }
}

fn char_boundary(text: &str, at: usize) -> usize {
    (0..=at.min(text.len()))
        .rev()
        .find(|at| text.is_char_boundary(*at))
        .unwrap_or(0)
}

/// Returns the text after `=` if it is an unquoted word that is not a TOML literal.
fn without_quotes(line: &str) -> Option<&str> {
    let (_, value) = line.split_once('=')?;
    let value = value.split('#').next()?.trim();
    let is_word = value.starts_with(char::is_alphabetic)
        && value
            .chars()
            .all(|c| c.is_alphanumeric() || "-_".contains(c));
    (is_word && !["true", "false", "inf", "nan"].contains(&value)).then_some(value)
}

/// If the number after `=` has a decimal comma, returns it with a decimal point.
fn with_comma(line: &str) -> Option<String> {
    let (_, value) = line.split_once('=')?;
    let (whole, rest) = value.split_once(',')?;
    let is_whole = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let whole = whole.trim_start();
    let rest = rest.trim_end();
    (is_whole(whole) && is_whole(rest)).then(|| format!("{whole}.{rest}"))
}

/// Returns the protocol whose table is reported as unknown because the `protocol` key is missing.
fn without_protocol(
    message: &str,
    text: &str,
    protocols: &[&dyn AnyProtocol],
) -> Option<&'static str> {
    let unknown = message.strip_prefix("unknown field `")?.split('`').next()?;
    let has_protocol_key = text
        .lines()
        .any(|line| line.trim_start().starts_with("protocol"));
    let mut names = protocols.iter().map(|protocol| protocol.name());
    names.find(|name| *name == unknown && !has_protocol_key)
}

/// Returns the known name closest to the unknown one. The message lists the names in backticks.
fn suggestion(message: &str) -> Option<&str> {
    let mut words = message
        .strip_prefix("unknown ")?
        .split('`')
        .skip(1)
        .step_by(2);
    let unknown = words.next()?;
    nearest(unknown, words.chain(crate::experiment::TABLES))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Scenario;

    const TEXT: &str =
        "title = \"t\"\npeers = 10\nduration = \"60 s\"\n[[lookup]]\ncount = 3\nat = \"5 s\"\n";

    fn parse(text: &str) -> Result<Scenario, String> {
        Scenario::parse(text, Path::new("x.toml")).map_err(|error| error.to_string())
    }

    #[test]
    fn single_and_double_brackets_are_equivalent() {
        let network = "[network]\nloss = 0.25\n";
        let plain = parse(&(TEXT.to_owned() + network)).unwrap();
        assert_eq!(plain.lookup.len(), 1);
        for (from, to) in [("[[lookup]]", "[lookup]"), ("[network]", "[[network]]")] {
            let text = (TEXT.to_owned() + network).replace(from, to);
            let other = parse(&text).unwrap();
            assert_eq!(other.lookup, plain.lookup, "{text}");
            assert_eq!(other.network, plain.network, "{text}");
        }
    }

    #[test]
    fn typos_get_a_suggestion() {
        for (from, to, hint) in [
            ("duration", "duraton", "x.toml:3:1: unknown field `duraton`"),
            ("duration", "duraton", "did you mean `duration`?"),
            ("count", "cuont", "did you mean `count`?"),
            (
                "10",
                "\"10\"",
                "x.toml:2:9: invalid type: string \"10\", expected a whole number, 0 or more; write numbers without quotes",
            ),
            (
                "peers = 10",
                "peers = -5",
                "invalid value: integer `-5`, expected a whole number, 0 or more",
            ),
            ("= 10", "=\u{a0}10", "non-breaking space"),
            ("= 10", "= 10;", "lines end without `;`"),
            ("= 10", "= ten", "strings need quotes: \"ten\""),
            ("\"60 s\"", "“60 s”", "x.toml:3:12: "),
            ("\"60 s\"", "“60 s”", "write straight ones"),
            ("\"60 s\"", "true", "such as"),
            (
                "[[lookup]]",
                "[network]\nloss = 0,05\n[[lookup]]",
                "decimal point: 0.05",
            ),
            (
                "[[lookup]]",
                "[network]\nloss = .05\n[[lookup]]",
                "write a digit before",
            ),
            ("60 s", "60,5 s", "decimal point"),
            ("[[lookup]]", "[sweeps]", "did you mean `sweep`?"),
            (
                "[[lookup]]",
                "[network]\nlatency = \"cities\"\n[[lookup]]",
                "or a table such as { kind = \"constant\"",
            ),
            (
                "[[lookup]]",
                "[[churn]]\nsession = \"1 min\"\n[[lookup]]",
                "expected a table such as { kind = \"exponential\"",
            ),
        ] {
            let error = parse(&TEXT.replace(from, to)).unwrap_err();
            assert!(error.contains(hint), "{error}\nnot {hint}");
        }
    }

    #[test]
    fn a_table_in_single_brackets_is_a_list_of_one() {
        let single = TEXT.replace("[[lookup]]", "[lookup]");
        assert_eq!(parse(&single), parse(TEXT));
        let error = parse(&single.replace("at = \"5 s\"", "at = \"70 s\"")).unwrap_err();
        assert!(error.starts_with("x.toml:6: "), "{error}");
    }
}

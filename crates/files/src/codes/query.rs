//! Distinguishes a code from a ticket or CID.

use peerglass_node::codes::Code as ShortCode;

use super::parse_code;
use crate::error::Error;
use crate::source::rejoin;

/// The parsed argument of `get`.
#[derive(Debug, PartialEq, Eq)]
pub enum Query {
    /// A code, and a path inside its share.
    Code(ShortCode, String),
    /// A ticket or a CID, with its path.
    Other(String),
}

impl Query {
    /// Parses a code, or a ticket or CID with an optional `/PATH`.
    pub fn of(source: &str) -> Result<Self, Error> {
        Ok(Self::with_paths(source, &[])?.0)
    }

    /// Parses arguments. The words of a code may be separate arguments. One path becomes a part of
    /// the query, and several are returned.
    pub fn with_paths(source: &str, rest: &[String]) -> Result<(Self, Vec<String>), Error> {
        let bare = peerglass_core::internal::pasted::trim(source);
        let is_number = !bare.is_empty() && bare.bytes().all(|byte| byte.is_ascii_digit());
        let (source, rest) = match is_number {
            true => ([&[source.to_owned()], rest].concat().join(" "), &[][..]),
            false => rejoin(source, rest),
        };
        // `TICKET/PATH` stays literal, so Windows can still fetch a name with a backslash.
        let portable = |path: &String| path.replace(std::path::MAIN_SEPARATOR, "/");
        let mut paths: Vec<String> = rest.iter().map(portable).collect();
        let path = paths.pop_if(|_| rest.len() == 1).unwrap_or_default();
        if is_number || ShortCode::is_meant(&source) {
            return Ok((Self::Code(parse_code(&source)?, path), paths));
        }
        Ok((Self::Other(within(&source, &path)), paths))
    }
}

/// Appends a path to a ticket or CID.
pub(super) fn within(source: &str, path: &str) -> String {
    match path {
        "" => source.to_owned(),
        // The trailing slash keeps spaces at the end of a name from being trimmed.
        path => format!("{}/{path}/", source.trim()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spoken_codes_and_inner_paths_are_parsed() {
        let asked = |all: &[&str]| {
            let all: Vec<String> = all.iter().map(|one| (*one).to_owned()).collect();
            Query::with_paths(&all[0], &all[1..]).map(|(query, _)| query)
        };
        let code: ShortCode = "417-ocean-violin".parse().unwrap();
        let whole = Query::Code(code.clone(), String::new());
        for all in [
            &["417-ocean-violin"][..],
            &["417", "Ocean", "violin"],
            &["417 ocean violin"],
        ] {
            assert_eq!(asked(all).unwrap(), whole);
        }
        assert_eq!(
            asked(&["417-ocean-violin", "a/b.jpg"]).unwrap(),
            Query::Code(code, "a/b.jpg".to_owned())
        );
        assert_eq!(
            asked(&["pg1abc"]).unwrap(),
            Query::Other("pg1abc".to_owned())
        );
        assert_eq!(
            asked(&["pg1abc", "a/b"]).unwrap(),
            Query::Other("pg1abc/a/b/".to_owned())
        );
        let paths = ["a".to_owned(), "b".to_owned()];
        assert_eq!(
            Query::with_paths("pg1abc", &paths).unwrap(),
            (Query::Other("pg1abc".to_owned()), paths.to_vec())
        );
        assert!(
            asked(&["417", "ocean"])
                .unwrap_err()
                .to_string()
                .contains("two words")
        );
    }
}

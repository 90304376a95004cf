//! A replay as one self-contained web page: the document and the player from `viewer/`.
//!
//! The player is written as ES modules, so that a linter can check each file alone. The page makes
//! no HTTP requests and cannot import them, so the modules are joined into one block without their
//! `import` lines and `export` keywords. `docs/replay.md` describes the player.

use std::collections::BTreeSet;
use std::io::{self, Write};

use peerglass_core::internal::escape;

use super::model::Replay;
use super::viewer;

/// The Content Security Policy: allows inline script and style, and no external resource.
const POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; \
                      base-uri 'none'; form-action 'none'";

impl Replay {
    /// Writes a web page that plays the replay. The page needs no other file and no network.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`, or of reading the player's files in development.
    pub fn write_html(&self, out: &mut dyn Write) -> io::Result<()> {
        let title = escape::markup(&self.title);
        let document = escape_for_script(&self.to_json());
        let player = join_modules()?;
        write!(
            out,
            r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{POLICY}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
</head>
<body style="margin: 0; background: #fff">
<noscript>This replay needs JavaScript.</noscript>
<script id="replay" type="application/json">{document}</script>
<script>
{player}
const replay = document.getElementById("replay").textContent;
globalThis.player = Peerglass.mount(document.body, JSON.parse(replay), {{ fragment: true }});
</script>
</body>
</html>
"#
        )
    }
}

/// Returns the player as JavaScript that defines the global `Peerglass`, and nothing else. It runs
/// as a classic script or as part of a module.
#[must_use]
pub fn player_source() -> String {
    join_modules().unwrap_or_else(|why| format!("throw new Error({});\n", literal(why.to_string())))
}

fn join_modules() -> io::Result<String> {
    let style = literal(viewer::read("style.css")? + &viewer::read("live.css")?);
    // In a block of strict code, two modules that declare the same name are a syntax error.
    let mut source = format!("(() => {{ \"use strict\"; {{\nconst STYLE = {style};\n");
    append_module("player.js", &mut BTreeSet::new(), &mut source)?;
    Ok(source + "} })();\n")
}

/// Appends a module after those that it imports, which is the order in which a browser runs them.
fn append_module(name: &str, seen: &mut BTreeSet<String>, source: &mut String) -> io::Result<()> {
    if !seen.insert(name.to_owned()) {
        return Ok(());
    }
    let text = viewer::read(name)?;
    let (imports, code): (Vec<_>, Vec<_>) = text.lines().partition(|it| it.starts_with("import "));
    for path in imports.iter().filter_map(|it| it.split(['"', '\'']).nth(1)) {
        append_module(path.trim_start_matches("./"), seen, source)?;
    }
    for line in code {
        source.push_str(line.strip_prefix("export ").unwrap_or(line));
        source.push('\n');
    }
    Ok(())
}

/// Returns `text` as a JavaScript string.
fn literal(text: String) -> String {
    escape_for_script(&serde_json::Value::from(text).to_string())
}

/// Escapes the characters with which a string in `json` could end a script element or a line.
pub(super) fn escape_for_script(json: &str) -> String {
    json.replace('<', "\\u003c")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hostile_title_stays_text_in_the_page_and_in_its_document() {
        let title = "</title></script><!--<script>&amp;\u{2028}";
        let replay = Replay {
            title: title.to_owned(),
            ..Replay::default()
        };
        let mut page = Vec::new();
        replay.write_html(&mut page).unwrap();
        let page = String::from_utf8(page).unwrap();
        let counts =
            ["</title", "<script", "</script", "<!--"].map(|tag| page.matches(tag).count());
        assert_eq!(counts, [1, 2, 2, 0]);
        let (_, rest) = page.split_once("application/json\">").unwrap();
        let (json, _) = rest.split_once("</script>").unwrap();
        assert!(!json.contains('\u{2028}'));
        let document: serde_json::Value = serde_json::from_str(json).unwrap();
        assert_eq!(document["title"], title);
    }
}

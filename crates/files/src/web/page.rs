//! The HTML of a link: plain pages that need no script, with rows large enough for touch screens.

use std::fmt::Write;

use peerglass_store::export::{ExportError, Stat};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::tree::{Blocks, Folder};
use crate::text::count;

/// The maximum number of entries on one page.
const ROWS: usize = 1000;
/// The characters to percent-encode: all but letters, digits, `-`, `.` and `_`, which are
/// unreserved in RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

const STYLE: &str = "\
:root{color-scheme:light dark;font:17px/1.4 system-ui,sans-serif}\
body{max-width:40em;margin:0 auto;padding:1em;overflow-wrap:anywhere}\
h1{font-size:1.4em}\
ul{list-style:none;padding:0}\
li{display:flex;gap:1em;align-items:center;border-top:1px solid #8884}\
li>:first-child{flex:1;padding:.8em 0}\
small{white-space:nowrap}\
.all{display:block;padding:.8em;border-radius:.4em;background:#0b57d0;color:#fff;\
text-align:center;text-decoration:none}\
button,input,progress{box-sizing:border-box;width:100%;margin:.5em 0;font:inherit}\
button{border:0}\
button:disabled{opacity:.6}\
input{padding:1em;border:2px dashed #888;border-radius:.4em}\
::file-selector-button{padding:.6em;font:inherit}\
.good,.bad{padding:.6em .8em;border-left:.3em solid #188038;background:#8882}\
.bad{border-color:#d93025}";

/// Advice for users of Chrome, which blocks most downloads over HTTP; no page can prevent that.
const CHROME_HINT: &str = "<p>If Chrome says that a file cannot be downloaded securely, or \
blocks it, choose <b>Keep</b> in its message or its list of downloads. It asks because this \
connection is not encrypted.</p>";

/// Returns a page with one sentence.
pub(super) fn notice(text: &str) -> String {
    document("Peerglass", &format!("<p>{}</p>", escaped(text)))
}

/// Lists the entries of the folder at `url`, beginning with the one at `from`.
pub(super) fn listing(
    blocks: &Blocks,
    folder: &Folder,
    url: &str,
    from: usize,
) -> Result<String, ExportError> {
    let mut body = String::new();
    let entries = &folder.entries;
    let title = match folder.is_virtual {
        true => count(entries.len() as u64, "shared item"),
        false => folder.name.clone(),
    };
    // Writing to a string cannot fail.
    let _ = write!(body, "<h1>{}</h1>", escaped(&title));
    if entries.is_empty() {
        body += "<p>This folder is empty.</p>";
    } else if entries.len() > 1 || !folder.is_virtual {
        let _ = write!(
            body,
            r#"<a class=all href="{url}?zip">Download all as a ZIP</a>"#
        );
    }
    if !entries.is_empty() {
        body += CHROME_HINT;
    }
    body += "<ul>";
    for entry in entries.iter().skip(from).take(ROWS) {
        let name = escaped(&entry.name);
        let href = encoded(&entry.name);
        let link = |text: &str| format!(r#"<a href="{url}/{href}">{text}</a>"#);
        let (label, detail) = match blocks.stat(entry)? {
            Stat::File(bytes) => (link(&name), size(bytes)),
            Stat::Directory(_) => (link(&format!("{name}/")), "folder".to_owned()),
            Stat::Symlink(_) => (format!("<span>{name}</span>"), "link, left out".to_owned()),
        };
        let _ = write!(body, "<li>{label}<small>{detail}</small></li>");
    }
    body += "</ul>";
    let next = from.saturating_add(ROWS);
    if next < entries.len() {
        let rest = entries.len() - next;
        let _ = write!(
            body,
            r#"<p><a href="{url}?from={next}">{rest} more</a></p>"#
        );
    }
    body += "<p>Shared with Peerglass. This connection is not encrypted.</p>";
    Ok(document(&title, &body))
}

/// Percent-encodes a name, for a URL or a header.
pub(super) fn encoded(name: &str) -> String {
    utf8_percent_encode(name, RESERVED).to_string()
}

pub(super) fn document(title: &str, body: &str) -> String {
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8>\
         <meta name=viewport content=\"width=device-width,initial-scale=1\">\
         <title>{}</title><style>{STYLE}</style><main>{body}</main></html>\n",
        escaped(title)
    )
}

/// Escapes the text of an element.
pub(super) fn escaped(text: &str) -> String {
    let text = text.replace('&', "&amp;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

pub(super) fn size(bytes: u64) -> String {
    match bytes.max(1).ilog(1024) as usize {
        0 => format!("{bytes} B"),
        power => {
            let unit = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power - 1];
            format!("{:.1} {unit}", bytes as f64 / 1024_f64.powi(power as i32))
        }
    }
}

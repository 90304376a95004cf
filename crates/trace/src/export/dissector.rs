//! A dissector for Wireshark and tshark, in Lua: it reads our captures ([`pcapng`](super::pcapng)),
//! and the bytes of the messages in them using the field layouts that codecs declare
//! ([`Codec::formats`](peerglass_core::Codec::formats)).
//!
//! Wireshark names a field by protocol and field name: `peerglass.kad.key`. If two messages of a
//! protocol have fields of the same name, the nested one is prefixed with its parent's name:
//! `peerglass.kad.record_key`. So is every nested `type`, because `type` is that of the whole
//! message.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use peerglass_core::layout::{Format, Holds, Known};

/// The script. The tables between the two marker lines below are regenerated; those in the file
/// describe the protocols of the first release.
pub(crate) const SCRIPT: &str = include_str!("peerglass.lua");
const TABLES: &str = "-- formats, made from the codecs\n";
const END: &str = "-- end of formats\n";

/// Returns the source of a dissector for these protocols, to be written beside a capture or into
/// Wireshark's plugin folder: `wireshark -X lua_script:peerglass.lua run.pcapng`.
#[must_use]
pub fn dissector(formats: &[(&str, &'static Format)]) -> String {
    let mut tables = Tables::default();
    let root_messages: Vec<(&str, usize)> = formats
        .iter()
        .map(|(protocol, format)| (*protocol, tables.add(protocol, format)))
        .collect();
    let mut text = tables.to_lua();
    text.push_str("local protocols = {");
    for (protocol, message) in root_messages {
        let _ = write!(text, " [\"{protocol}\"] = {message},");
    }
    text.push_str(" }\n");
    let (before, rest) = SCRIPT.split_once(TABLES).unwrap_or((SCRIPT, ""));
    let (_, after) = rest.split_once(END).unwrap_or_default();
    [before, TABLES, &text, END, after].concat()
}

/// The message formats of all protocols. In Lua, they are numbered from 1.
#[derive(Default)]
struct Tables {
    messages: Vec<Message>,
}

struct Message {
    protocol: String,
    format: &'static Format,
    /// The name and the Lua type description of each field, by field number.
    fields: BTreeMap<u32, (String, String)>,
}

impl Tables {
    /// Adds a protocol's messages, parents before nested ones, and returns the number of the
    /// outermost. The first field with a given name keeps it unprefixed.
    fn add(&mut self, protocol: &str, format: &'static Format) -> usize {
        let first = self.messages.len();
        let mut names = BTreeSet::new();
        let mut waiting = vec![("", format)];
        while let Some((parent, format)) = waiting.pop() {
            if self.number(first, format).is_some() {
                continue;
            }
            let mut fields = BTreeMap::new();
            let mut inner = Vec::new();
            for &Known(number, field_name, field_type) in format.0 {
                let may_omit_prefix = parent.is_empty() || field_name != "type";
                let name = if may_omit_prefix && names.insert(field_name.to_owned()) {
                    field_name.to_owned()
                } else {
                    format!("{parent}_{field_name}")
                };
                if let Holds::Message(format) = field_type {
                    inner.push((field_name, format));
                }
                fields.insert(number, (name, String::new()));
            }
            waiting.extend(inner.into_iter().rev());
            self.messages.push(Message {
                protocol: protocol.to_owned(),
                format,
                fields,
            });
        }
        for at in first..self.messages.len() {
            for &Known(number, _, field_type) in self.messages[at].format.0 {
                let field_type = self.lua_type(first, field_type);
                if let Some((_, description)) = self.messages[at].fields.get_mut(&number) {
                    *description = field_type;
                }
            }
        }
        first + 1
    }

    /// Returns the number of the message with this format, searching from index `first`.
    fn number(&self, first: usize, format: &'static Format) -> Option<usize> {
        let same = |message: &Message| core::ptr::eq(message.format, format);
        let at = self.messages[first..].iter().position(same)?;
        Some(first + at + 1)
    }

    /// Returns the Lua description of a field's type.
    fn lua_type(&self, first: usize, field_type: Holds) -> String {
        match field_type {
            Holds::Number | Holds::Flag => "\"number\"".to_owned(),
            Holds::Bytes(_) => "\"bytes\"".to_owned(),
            Holds::Message(format) => {
                let number = self.number(first, format).unwrap_or_default();
                format!("{{ message = {number} }}")
            }
            Holds::Choice(names) => {
                let names = names.iter().enumerate();
                let names: Vec<String> = names
                    .map(|(value, name)| format!("[{value}] = {name:?}"))
                    .collect();
                format!("{{ names = {{ {} }} }}", names.join(", "))
            }
        }
    }

    fn to_lua(&self) -> String {
        let mut text = String::from("local messages = {\n");
        for message in &self.messages {
            let _ = writeln!(
                text,
                "  {{ protocol = \"{}\", fields = {{",
                message.protocol
            );
            for (number, (name, field_type)) in &message.fields {
                let _ = writeln!(text, "    [{number}] = {{ \"{name}\", {field_type} }},");
            }
            text.push_str("  } },\n");
        }
        text + "}\n"
    }
}

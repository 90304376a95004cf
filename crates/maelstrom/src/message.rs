//! The lines that nodes read and write, and the addresses in them.
//!
//! A body is passed on as the text that its sender wrote: routing never builds a JSON tree.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::{self, Write as _};

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::services::Service;

/// The sender or receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// A node, by its position in the list of nodes.
    Node(usize),
    Service(Service),
    /// A client, by the number in its name.
    Client(usize),
}

/// The names of all addresses.
#[derive(Debug)]
pub(crate) struct AddressTable<'a> {
    nodes: &'a [String],
    servers: HashMap<&'a str, Address>,
    /// The number of client names that have been allocated.
    clients: usize,
}

impl<'a> AddressTable<'a> {
    pub(crate) fn new(nodes: &'a [String]) -> Self {
        let services = Service::ALL.map(|service| (service.name(), Address::Service(service)));
        let numbered = nodes.iter().enumerate();
        let servers = numbered.map(|(node, name)| (name.as_str(), Address::Node(node)));
        Self {
            nodes,
            servers: servers.chain(services).collect(),
            clients: 0,
        }
    }

    /// Returns whether `name` is free for a node, and needs no escapes in JSON or in a file name.
    pub(crate) fn is_valid_node(name: &str) -> bool {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        (1..=64).contains(&name.len())
            && name.chars().all(is_plain)
            && client_number(name).is_none()
            && Service::ALL.iter().all(|service| service.name() != name)
    }

    /// Returns the number of a new client.
    pub(crate) fn add_client(&mut self) -> usize {
        self.clients += 1;
        self.clients - 1
    }

    pub(crate) fn find(&self, name: &str) -> Option<Address> {
        self.servers.get(name).copied().or_else(|| {
            let client = client_number(name).filter(|client| *client < self.clients);
            client.map(Address::Client)
        })
    }

    pub(crate) fn of(&self, address: Address) -> Cow<'a, str> {
        match address {
            Address::Node(node) => self.nodes[node].as_str().into(),
            Address::Service(service) => service.name().into(),
            Address::Client(client) => format!("c{client}").into(),
        }
    }
}

fn client_number(name: &str) -> Option<usize> {
    name.strip_prefix('c')?.parse().ok()
}

/// A line of a node's output.
#[derive(Debug)]
pub(crate) enum Line<'a> {
    Message {
        src: Cow<'a, str>,
        dest: Cow<'a, str>,
        body: &'a str,
    },
    /// The end of a turn, with the node's next deadline in microseconds.
    Idle(Option<u64>),
}

impl<'a> Line<'a> {
    /// Parses a line. The error text continues the sentence "the node wrote a line that".
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, String> {
        const ADVICE: &str = "write only messages to standard output, and logs to standard error";
        let text = str::from_utf8(bytes).map_err(|_| format!("is not UTF-8: {ADVICE}"))?;
        // Some runtimes begin their output with a byte order mark.
        let line: Object<'a> =
            serde_json::from_str(peerglass_core::internal::text_input::without_mark(text))
                .map_err(|_| format!("is not a JSON object: {ADVICE}"))?;
        if let [(key, deadline)] = &line.0[..]
            && key == "idle"
        {
            let deadline = serde_json::from_str(deadline.get()).map(Self::Idle);
            return deadline.map_err(|_| "has an invalid `idle`: use microseconds or null".into());
        }
        let is_known = |key: &str| matches!(key, "src" | "dest" | "body" | "id" | "now");
        if let Some((key, _)) = line.0.iter().find(|(key, _)| !is_known(key)) {
            let key = truncated(key, 40);
            return Err(format!("has the unknown field `{key}`: put it into `body`"));
        }
        let name = |key| {
            line.text(key)
                .ok_or_else(|| format!("has no string `{key}`"))
        };
        Ok(Self::Message {
            src: name("src")?,
            dest: name("dest")?,
            body: line.get("body").ok_or("has no `body`")?,
        })
    }
}

/// The members of a JSON object, with their values unparsed.
#[derive(Debug, Default)]
pub(crate) struct Object<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

/// A string that is borrowed unless it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> Object<'a> {
    /// Returns the members of a body. Between nodes it need not be an object, and then has none.
    pub(crate) fn of(body: &'a str) -> Self {
        serde_json::from_str(body).unwrap_or_default()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(key, _)| &**key)
    }

    /// Returns the JSON text of a member.
    pub(crate) fn get(&self, key: &str) -> Option<&'a str> {
        let member = self.0.iter().rfind(|(own, _)| own == key);
        member.map(|(_, value)| value.get())
    }

    pub(crate) fn text(&self, key: &str) -> Option<Cow<'a, str>> {
        let Text(text) = serde_json::from_str(self.get(key)?).ok()?;
        Some(text)
    }

    pub(crate) fn integer(&self, key: &str) -> Option<i64> {
        self.get(key)?.parse().ok()
    }
}

impl<'a> Deserialize<'a> for Object<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'a> Visitor<'a> for Object<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Text(key), value)) = map.next_entry()? {
            self.0.push((key, value));
        }
        Ok(self)
    }
}

/// Returns the line that delivers a message. The launchers rely on `now` being the first field.
pub(crate) fn encode(now: Option<u64>, id: u64, src: &str, dest: &str, body: &str) -> String {
    let mut line = String::with_capacity(body.len() + 96);
    line.push('{');
    if let Some(now) = now {
        let _ = write!(line, r#""now":{now},"#);
    }
    let _ = write!(line, r#""id":{id},"src":"{src}","dest":"{dest}","body":"#);
    // JSON allows this character between tokens, where some readers would end the line.
    line.extend(body.split('\r'));
    line.push('}');
    line
}

/// Parses a message between two nodes and encodes it again, for the fuzz target.
#[must_use]
pub fn reencode(line: &[u8]) -> Option<String> {
    let Line::Message { src, dest, body } = Line::parse(line).ok()? else {
        return None;
    };
    let id = Object::of(body).integer("msg_id").unwrap_or_default();
    (AddressTable::is_valid_node(&src) && AddressTable::is_valid_node(&dest))
        .then(|| encode(None, id.unsigned_abs(), &src, &dest, body))
}

/// Returns at most `max` bytes of `text`, with an ellipsis if there is more.
pub(crate) fn truncated(text: &str, max: usize) -> Cow<'_, str> {
    if text.len() <= max {
        return text.into();
    }
    format!("{}…", &text[..text.floor_char_boundary(max)]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_passed_on_as_it_was_written() {
        let line =
            "\u{feff}{\"dest\":\"n\\u0031\",\"src\":\"n0\",\"body\":{\"b\":1e2,\r\"a\":0}}\r";
        let expected = r#"{"id":0,"src":"n0","dest":"n1","body":{"b":1e2,"a":0}}"#;
        assert_eq!(reencode(line.as_bytes()).unwrap(), expected);
    }

    #[test]
    fn each_defect_of_a_line_is_named() {
        for (line, problem) in [
            (&b"\xff\xfe{\0"[..], "is not UTF-8"),
            (b"", "is not a JSON object"),
            (b"[1]", "is not a JSON object"),
            (br#"{"src":"a","dest":"b","body":{}}{}"#, "is not a JSON"),
            (
                br#"{"src":null,"dest":"b","body":{}}"#,
                "has no string `src`",
            ),
            (br#"{"src":"a","dest":"b"}"#, "has no `body`"),
            (br#"{"src":"a","type":"b"}"#, "has the unknown field `type`"),
            (br#"{"idle":-1}"#, "has an invalid `idle`"),
        ] {
            let error = Line::parse(line).unwrap_err();
            assert!(error.starts_with(problem), "{error}");
        }
    }
}

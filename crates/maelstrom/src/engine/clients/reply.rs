//! The bodies of clients' requests, and the form that their replies must have.

use serde_json::Value;

use crate::message::{Object, truncated};
use crate::workloads::{Body, Problem, Rpc};

pub(super) fn request_body(rpc: &Rpc, msg_id: i64) -> String {
    let mut body = rpc.fields.clone();
    body["type"] = rpc.kind.into();
    body["msg_id"] = msg_id.into();
    body.to_string()
}

pub(super) fn answered_id(body: &str) -> Option<i64> {
    Object::of(body).integer("in_reply_to")
}

/// Returns the fields of a successful reply. As in Maelstrom, it may have no others.
pub(super) fn check(rpc: &Rpc, text: &str) -> Result<Body, Problem> {
    let malformed = |how: String| malformed(&how, text);
    let body: Body = serde_json::from_str(text).map_err(|error| malformed(error.to_string()))?;
    let kind = body.get("type").and_then(Value::as_str).unwrap_or_default();
    if kind == "error" {
        let code = body.get("code").and_then(Value::as_i64);
        let code = code.ok_or_else(|| malformed("an error needs an integer `code`".to_owned()))?;
        let text = body.get("text").and_then(Value::as_str).unwrap_or_default();
        let text = truncated(text, 200).into_owned();
        return Err(Problem::Error { code, text });
    }
    if kind.strip_suffix("_ok") != Some(rpc.kind) {
        return Err(malformed(format!("`type` must be {}_ok", rpc.kind)));
    }
    if let Some(field) = rpc.reply_fields.iter().find(|it| !body.contains_key(**it)) {
        return Err(malformed(format!("`{field}` is missing")));
    }
    let is_allowed = |field: &str| {
        matches!(field, "type" | "in_reply_to" | "msg_id") || rpc.reply_fields.contains(&field)
    };
    if let Some(field) = body.keys().find(|field| !is_allowed(field)) {
        let field = truncated(field, 40);
        return Err(malformed(format!("`{field}` is not allowed")));
    }
    Ok(body)
}

pub(super) fn malformed(how: &str, body: &str) -> Problem {
    Problem::Malformed(format!("{how} in {}", truncated(body, 200)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(text: &str) -> Option<Problem> {
        check(&Rpc::new("read", Value::Null, &["value"]), text).err()
    }

    #[test]
    fn a_reply_has_exactly_its_fields() {
        assert!(problem(r#"{"type":"read_ok","value":null,"msg_id":1}"#).is_none());
        for (text, how) in [
            (r#"{"type":"read","value":1}"#, "`type` must be read_ok"),
            (r#"{"type":"read_ok"}"#, "`value` is missing"),
            (r#"{"type":"read_ok","value":1,"key":1}"#, "`key` is not"),
            (r#"{"type":"error"}"#, "an integer `code`"),
        ] {
            assert!(problem(text).unwrap().to_string().contains(how), "{text}");
        }
    }

    #[test]
    fn only_the_listed_error_codes_are_definite() {
        let is_definite = |code: &i64| {
            let text = format!(r#"{{"type":"error","code":{code}}}"#);
            problem(&text).unwrap().is_definite()
        };
        let definite = Vec::from_iter((-1..1001).filter(is_definite));
        assert_eq!(definite, [1, 10, 11, 12, 14, 20, 21, 22, 30]);
    }
}

//! New public types that a release would freeze.
//!
//! Users may match an exhaustive enum without `_` and write out a struct whose fields are all
//! public. Once released, neither can grow. The lint `unreachable_pub` makes sure that every `pub`
//! type is part of the API.

use std::path::Path;

use serde::Deserialize;
use serde_json::Value;

use super::moved::Move;
use super::rustdoc::Library;
use super::{EXCEPTIONS, read};
use crate::tools::Failure;

/// A type that is closed on purpose.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Closed {
    /// The path at which it is defined.
    item: String,
    /// The reason why the type will never grow.
    why: String,
}

/// Returns a line for each new closed type that is not listed, and for each invalid entry.
pub(super) fn check(
    libraries: &[Library],
    moves: &[Move<'_>],
    listed: &[Closed],
) -> Result<Vec<String>, Failure> {
    let types_of = |file: &Path| {
        let api = serde_json::from_str(&read(file)?).ok();
        let types = api.and_then(|api| Some((closed_types(&api)?, reexports(&api)?)));
        types.ok_or_else(|| format!("{} is not rustdoc's JSON as expected", file.display()))
    };
    let mut new = Vec::new();
    for library in libraries {
        let moved = moves.iter().find(|moved| moved.to.name == library.name);
        let origin = moved.map_or(library, |moved| moved.from);
        let released = origin.released.as_deref().map(types_of).transpose()?;
        let (current, reexports) = types_of(&library.current)?;
        new.extend(added(released.unwrap_or_default().0, current, &reexports));
    }
    Ok(judge(&new, listed))
}

/// Returns the paths of a crate's closed public types, or `None` if the format is unknown.
fn closed_types(api: &Value) -> Option<Vec<String>> {
    let index = api["index"].as_object()?;
    let is_public = |id: &Value| {
        let item = index.get(&id.to_string());
        item.is_some_and(|item| item["visibility"] == "public")
    };
    let mut paths = Vec::new();
    for (id, item) in index.iter().filter(|(_, item)| is_public(&item["id"])) {
        let inner = item["inner"].as_object()?;
        let is_closed = match inner.get("struct").map(|found| &found["kind"]) {
            Some(kind) if kind == "unit" => true,
            Some(kind) => {
                let fields = kind.get("tuple").unwrap_or(&kind["plain"]["fields"]);
                fields.as_array()?.iter().all(is_public)
            }
            None => inner.contains_key("enum"),
        };
        let mut attributes = item["attrs"].as_array()?.iter();
        if is_closed && !attributes.any(|one| one == "non_exhaustive") {
            paths.push(path_of(api, id)?);
        }
    }
    Some(paths)
}

fn path_of(api: &Value, id: &str) -> Option<String> {
    let parts = api["paths"][id]["path"].as_array()?.iter();
    let parts: Option<Vec<&str>> = parts.map(Value::as_str).collect();
    Some(parts?.join("::"))
}

/// Returns the path of each re-exported item, and the name under which it is exported.
fn reexports(api: &Value) -> Option<Vec<(String, String)>> {
    let items = api["index"].as_object()?.values();
    let uses = items.filter(|item| item["visibility"] == "public");
    Some(Vec::from_iter(uses.filter_map(|item| {
        let used = item["inner"].get("use")?;
        let path = path_of(api, &used["id"].to_string())?;
        Some((path, used["name"].as_str()?.to_owned()))
    })))
}

/// Returns the types of `current` that were not released. One that moved between modules is not
/// new, nor is one that is re-exported under its released name.
fn added(
    mut released: Vec<String>,
    current: Vec<String>,
    reexports: &[(String, String)],
) -> Vec<String> {
    let (kept, mut new): (Vec<_>, Vec<_>) =
        current.into_iter().partition(|one| released.contains(one));
    released.retain(|one| !kept.contains(one));
    new.retain(|one| {
        let aliases = reexports.iter().filter(|(path, _)| path == one);
        let mut names = Vec::from_iter(aliases.map(|(_, name)| Some(name.as_str())));
        names.push(one.rsplit("::").next());
        let moved = released
            .iter()
            .position(|old| names.contains(&old.rsplit("::").next()));
        moved.map(|at| released.remove(at)).is_none()
    });
    new
}

fn judge(new: &[String], listed: &[Closed]) -> Vec<String> {
    let is_listed = |path: &&String| listed.iter().any(|closed| closed.item == **path);
    let unlisted = new.iter().filter(|path| !is_listed(path)).map(|path| {
        format!(
            "{path} could never grow: add #[non_exhaustive] or a private field, or list it as \
             [[closed]] in {EXCEPTIONS}"
        )
    });
    let is_invalid = |closed: &&Closed| !new.contains(&closed.item) || closed.why.trim().is_empty();
    let invalid = listed.iter().filter(is_invalid).map(|Closed { item, .. }| {
        format!("{EXCEPTIONS}: `{item}` is no new closed type, or has no reason: correct the entry")
    });
    unlisted.chain(invalid).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::super::rustdoc::FLAGS;
    use super::*;
    use crate::tools;

    #[test]
    fn closed_types_are_found_in_real_rustdoc_output() {
        const SOURCE: &str = "
            pub enum Exhaustive { A }
            pub struct Fields { pub a: u8 }
            pub mod inner { pub struct Tuple(pub u8); }
            pub struct Unit;
            pub use Unit as Old;
            #[non_exhaustive] pub enum Open { A }
            #[non_exhaustive] pub struct Growing { pub a: u8 }
            pub struct Mixed { pub a: u8, pub(crate) b: u8 }
            pub struct Opaque(u8);
            pub(crate) enum Internal { A }";
        let folder = tools::target_dir().join("compat-sample");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("a.rs"), SOURCE).unwrap();
        let mut rustdoc = Command::new("rustdoc");
        rustdoc.args(FLAGS.split(' ')).args(["a.rs", "-o", "."]);
        tools::quiet(rustdoc.env("RUSTC_BOOTSTRAP", "1").current_dir(&folder)).unwrap();
        let api = serde_json::from_str(&read(&folder.join("a.json")).unwrap()).unwrap();
        let mut found = closed_types(&api).unwrap();
        found.sort();
        let expected = ["a::Exhaustive", "a::Fields", "a::Unit", "a::inner::Tuple"];
        assert_eq!(found, expected);
        assert_eq!(reexports(&api).unwrap(), [("a::Unit".into(), "Old".into())]);
    }

    #[test]
    fn a_moved_or_renamed_type_is_not_new_but_its_namesake_is() {
        let paths = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let new = added(
            paths("a::Config a::old::Mode a::Deed"),
            paths("a::b::Config a::Config a::new::Mode a::Action"),
            &[("a::Action".into(), "Deed".into())],
        );
        assert_eq!(new, ["a::b::Config"]);
    }

    #[test]
    fn only_a_listed_type_with_a_reason_passes() {
        let problems = |item: &str, why: &str| {
            let item = item.to_owned();
            let why = why.to_owned();
            judge(&["a::Side".to_owned()], &[Closed { item, why }]).len()
        };
        assert_eq!(problems("a::Side", "two sides"), 0);
        assert_eq!(problems("a::Side", ""), 1);
        assert_eq!(problems("a::", "all of them"), 2);
    }
}

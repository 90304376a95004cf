//! The layers inside a crate: no import points up, and no import cycle grows.
//!
//! A file imports another if a path in its code leads there, also through a re-export of the
//! crate's root. Tests do not count. Paths in macro arguments, `use crate::*` and renamed
//! re-exports are not followed.

use std::collections::{BTreeMap, BTreeSet};

use syn::visit::{self, Visit};

use super::words;
use crate::tools::Failure;

/// The top-level modules of four crates, one level in each string, from the bottom. Modules that
/// are not listed are below all of these.
const LEVELS: [(&str, &[&str]); 4] = [
    (
        "crates/files/",
        &[
            "service",
            "data_dir",
            "bins node notices receivers stores",
            "availability codes contents copies doctor follow get nearby nesting repair retrieval \
             search share status verify web",
            "daemon",
            "files",
            "chunks internal",
        ],
    ),
    (
        "crates/lab/",
        &[
            "interface scenario",
            "forgery memory network planner threads",
            "adapter check checkpoints fault_scheduler files heard repeat run runner",
            "hosted live search subject subject_adapter subjects",
            "experiment hunt internal invariants load plan registry released to_come",
        ],
    ),
    (
        "crates/mail/",
        &[
            "mail",
            "layer",
            "bundles credits detached dialling flow gateways pacing services subscriptions",
            "endpoint",
            "internal",
        ],
    ),
    (
        "crates/node/",
        &[
            "swarm",
            "error streams",
            "driver",
            "node",
            "bootstrap clock_offset codes content control findable firewall near otlp \
             protocol_handle published reports resolve run survey",
            "start",
            "internal",
        ],
    ),
];

/// In this crate, the modules of one level do not import each other either.
const ISOLATED: &str = "crates/mail/";

/// The limit on the files of any cycle, whatever its entry below says. It is quinn's largest.
const LARGEST: usize = 28;

/// A cycle of up to this many files is a module with its parts, and needs no entry below.
const SMALL: usize = 8;

/// The larger cycles, each by one of its files, with their sizes. They may shrink but not grow.
const CYCLES: &[(&str, usize)] = &[
    ("crates/archive/src/computed.rs", 18),
    ("crates/chat/src/roster.rs", 17),
    ("crates/core/src/show.rs", 11),
    ("crates/history/src/transactions/mod.rs", 22),
    ("crates/lab/src/live.rs", 10),
    ("crates/lab/src/scenario/mod.rs", 23),
    ("crates/maelstrom/src/workloads/mod.rs", 18),
    ("crates/mail/src/mail.rs", 18),
    ("crates/mail/src/subscriptions.rs", 10),
    ("crates/mesh/src/sessions.rs", 13),
    ("crates/mesh/src/wire.rs", 10),
    ("crates/net/src/transports/websocket.rs", 13),
    ("crates/net/src/net.rs", 12),
    ("crates/py/src/discovery.rs", 9),
    ("crates/py/src/net.rs", 11),
    ("crates/sim/src/streams/mod.rs", 24),
    ("crates/trace/src/export/mod.rs", 12),
    ("crates/trace/src/replay/picture/mod.rs", 19),
];

/// A module, as its path below the crate's root.
type Module = Vec<String>;

/// The files that each file imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Returns the problems of all crates.
pub(super) fn check() -> Result<Vec<String>, Failure> {
    let mut crates = BTreeMap::<String, Vec<(String, String)>>::new();
    for file in words::files()? {
        let name = file.to_string_lossy().replace('\\', "/");
        if let Some((folder, inner)) = name.split_once("/src/")
            && folder.starts_with("crates/")
            && inner.ends_with(".rs")
            && !module_of(&name).iter().any(|part| part == "tests")
            && let Some(text) = words::read(&file)?
        {
            let sources = crates.entry(folder.to_owned()).or_default();
            sources.push((name, text));
        }
    }
    let mut all = Imports::new();
    for sources in crates.values() {
        all.append(&mut imports(sources)?);
    }
    Ok([upward(&all), grown(&all, CYCLES)].concat())
}

fn module_of(file: &str) -> Module {
    let inner = file.split_once("/src/").map_or(file, |it| it.1);
    let parts = inner.trim_end_matches(".rs").split('/');
    let mut module = Vec::from_iter(parts.map(str::to_owned));
    let is_root = module == ["lib"];
    module.pop_if(|last| is_root || last == "mod");
    module
}

/// Returns the imports among the files of one crate, given their names and texts.
fn imports(sources: &[(String, String)]) -> Result<Imports, Failure> {
    let mut files = BTreeMap::new();
    for (name, text) in sources {
        let tree = syn::parse_file(text).map_err(|why| format!("{name}: {why}"))?;
        let mut finder = Finder {
            module: module_of(name),
            paths: Vec::new(),
        };
        finder.visit_file(&tree);
        files.insert(module_of(name), (name, finder.paths));
    }
    let file_of = |path: &[String]| {
        let mut prefixes = (1..=path.len()).rev().map(|length| &path[..length]);
        prefixes.find_map(|prefix| Some(files.get(prefix)?.0))
    };
    let exports = files.get(&Module::new()).map_or(&[][..], |root| &root.1);
    let exported = |path: &[String]| {
        let export = exports.iter().find(|it| it.last() == path.first())?;
        file_of(export)
    };
    let edges = files.iter().filter(|(module, _)| !module.is_empty());
    let edges = edges.map(|(_, (name, paths))| {
        let targets = paths
            .iter()
            .filter_map(|path| file_of(path).or_else(|| exported(path)));
        let others = targets.filter(|target| target != name).cloned();
        ((*name).clone(), others.collect())
    });
    Ok(edges.collect())
}

/// Collects the paths of a file, from the crate's root.
struct Finder {
    module: Module,
    paths: Vec<Module>,
}

impl Finder {
    fn note(&mut self, path: &[String]) {
        let mut resolved = self.module.clone();
        for part in path {
            match part.as_str() {
                "crate" => resolved.clear(),
                "super" => drop(resolved.pop()),
                "self" => {}
                _ => resolved.push(part.clone()),
            }
        }
        self.paths.push(resolved);
    }

    fn note_tree(&mut self, prefix: &[String], tree: &syn::UseTree) {
        let with = |name: &syn::Ident| [prefix, &[name.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.note_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Name(name) => self.note(&with(&name.ident)),
            syn::UseTree::Rename(name) => self.note(&with(&name.ident)),
            syn::UseTree::Glob(_) => self.note(prefix),
            syn::UseTree::Group(group) => {
                (group.items.iter()).for_each(|item| self.note_tree(prefix, item));
            }
        }
    }
}

impl Visit<'_> for Finder {
    fn visit_item_mod(&mut self, item: &syn::ItemMod) {
        if item.ident != "tests" {
            self.module.push(item.ident.to_string());
            visit::visit_item_mod(self, item);
            self.module.pop();
        }
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        self.note_tree(&[], &item.tree);
    }

    /// `pub(super)` imports nothing.
    fn visit_visibility(&mut self, _: &syn::Visibility) {}

    fn visit_path(&mut self, path: &syn::Path) {
        let parts = Vec::from_iter(path.segments.iter().map(|it| it.ident.to_string()));
        if parts.len() > 1 {
            self.note(&parts);
        }
        visit::visit_path(self, path);
    }
}

fn top_module(file: &str) -> String {
    module_of(file).swap_remove(0)
}

/// Returns the position of a file in [`LEVELS`].
fn level(file: &str) -> Option<usize> {
    let (_, levels) = LEVELS.iter().find(|(folder, _)| file.starts_with(folder))?;
    let module = top_module(file);
    levels
        .iter()
        .position(|names| names.split(' ').any(|name| name == module))
}

/// Returns the imports that [`LEVELS`] forbids.
fn upward(imports: &Imports) -> Vec<String> {
    let mut problems = Vec::new();
    for (from, targets) in imports {
        let is_sibling = |to: &str| {
            level(to).is_some() && level(to) == level(from) && top_module(to) != top_module(from)
        };
        let is_wrong =
            |to: &&String| level(to) > level(from) || from.starts_with(ISOLATED) && is_sibling(to);
        problems.extend(targets.iter().filter(is_wrong).map(|to| {
            format!(
                "{from} imports {to}, which is not below it: move what both need down, or reach \
                 it through a trait. The levels are in xtask/src/check/imports.rs"
            )
        }));
    }
    problems
}

/// Returns the cycles that are larger than `allowed` says, and the entries that are out of date.
fn grown(imports: &Imports, allowed: &[(&str, usize)]) -> Vec<String> {
    let cycles = cycles(imports);
    let mut problems = Vec::new();
    for cycle in &cycles {
        let entries = allowed.iter().filter(|it| cycle.contains(it.0));
        let limit = entries.map(|it| it.1).max();
        let limit = limit.unwrap_or(SMALL).min(LARGEST);
        if cycle.len() > limit {
            problems.push(format!(
                "{} files import each other, and {limit} may: remove an import among {}",
                cycle.len(),
                Vec::from_iter(cycle.iter().copied()).join(", ")
            ));
        }
    }
    for (file, limit) in allowed {
        let cycle = cycles.iter().find(|it| it.contains(file));
        let size = cycle.map_or(0, BTreeSet::len);
        if size < *limit {
            problems.push(format!(
                "the import cycle of {file} has shrunk to {size} files: lower or remove its entry \
                 in xtask/src/check/imports.rs"
            ));
        }
    }
    problems
}

/// Returns the strongly connected components that have several files.
fn cycles(imports: &Imports) -> BTreeSet<BTreeSet<&str>> {
    let reach = imports.keys().map(|it| (it.as_str(), reach(imports, it)));
    let reach = BTreeMap::from_iter(reach);
    let components = reach.iter().map(|(file, reached)| {
        let returns = |other: &&str| reach.get(other).is_some_and(|it| it.contains(file));
        BTreeSet::from_iter(reached.iter().copied().filter(returns))
    });
    components.filter(|it| !it.is_empty()).collect()
}

fn reach<'a>(imports: &'a Imports, from: &'a str) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut open = vec![from];
    while let Some(file) = open.pop() {
        let targets = imports.get(file).into_iter().flatten().map(String::as_str);
        open.extend(targets.filter(|it| reached.insert(*it)));
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the imports of a `mail` whose files are empty, except one.
    fn mail_with(file: &str, text: &str) -> Imports {
        let mut files = BTreeMap::from([
            ("lib", "pub use mail::Mail;"),
            ("paging", ""),
            ("mail", ""),
            ("mail/inbox", ""),
            ("services", ""),
            ("gateways", ""),
            ("endpoint", ""),
        ]);
        files.insert(file, text);
        let source =
            |(name, text): (&str, &str)| (format!("crates/mail/src/{name}.rs"), text.into());
        imports(&Vec::from_iter(files.into_iter().map(source))).unwrap()
    }

    #[test]
    fn an_import_that_does_not_point_down_is_refused_as_a_use_or_as_a_path() {
        for (file, text, is_refused) in [
            ("paging", "use crate::endpoint::Endpoint;", true),
            ("paging", "use crate::{paging, mail::inbox::*};", true),
            ("paging", "fn f(_: &crate::Mail) {}", true),
            ("mail/inbox", "use super::super::services as s;", true),
            ("services", "fn f() { crate::gateways::g() }", true),
            ("services", "use crate::{Mail, paging::Body};", false),
            ("mail/inbox", "use super::Mail;", false),
            ("endpoint", "use crate::services::Services;", false),
            ("mail", "mod tests { use crate::endpoint; }", false),
        ] {
            let problems = upward(&mail_with(file, text));
            assert_eq!(problems.len(), usize::from(is_refused), "{file}: {text}");
        }
    }

    #[test]
    fn modules_of_one_level_may_import_each_other_outside_mail() {
        for (name, from, to, is_refused) in [
            ("files", "get", "share", false),
            ("files", "get", "daemon/keeper", true),
            ("node", "driver/mod", "swarm/mod", false),
            ("node", "ticket", "swarm/mod", true),
            ("lab", "scenario/mod", "registry", true),
            ("kad", "ticket", "swarm/mod", false),
        ] {
            let file = |module| format!("crates/{name}/src/{module}.rs");
            let imports = Imports::from([(file(from), BTreeSet::from([file(to)]))]);
            assert_eq!(
                upward(&imports).len(),
                usize::from(is_refused),
                "{name} {from}"
            );
        }
    }

    #[test]
    fn a_cycle_may_neither_grow_nor_keep_an_entry_that_is_too_high() {
        let ring = |size: usize| {
            let source = |at| {
                let text = format!("use crate::m{}::Item;", (at + 1) % size);
                (format!("crates/kad/src/m{at}.rs"), text)
            };
            imports(&Vec::from_iter((0..size).map(source))).unwrap()
        };
        let listed = [("crates/kad/src/m0.rs", 20)];
        let problems = [19, 20, 21].map(|size| grown(&ring(size), &listed).len());
        assert_eq!(problems, [1, 0, 1]);
        let problems = [SMALL, SMALL + 1].map(|size| grown(&ring(size), &[]).len());
        assert_eq!(problems, [0, 1]);
        let problems = [28, 29].map(|size| grown(&ring(size), &[(listed[0].0, size)]).len());
        assert_eq!(problems, [0, 1]);
    }
}

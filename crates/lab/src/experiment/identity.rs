//! The digest that identifies a variant. Stored runs remain valid while it is unchanged.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use peerglass_core::Key;
use peerglass_core::internal::text_input;
use peerglass_store::{Dag, ImportOptions};

use super::{Experiment, Variant};
use crate::scenario::{LatencySpec, Scenario};

/// A cache of file digests, by path and text mode. Variants share most of their files.
type DigestCache = BTreeMap<(PathBuf, bool), String>;

impl Variant {
    /// Returns a digest of everything that determines a run's metrics, besides the version and the
    /// seed: the scenario without its descriptive text, and the files that it names.
    #[must_use]
    pub fn identity(&self) -> String {
        identity(&self.scenario, &mut DigestCache::new())
    }
}

impl Experiment {
    /// Returns the identity of each variant.
    pub(super) fn identities(&self) -> Vec<String> {
        let mut cache = DigestCache::new();
        let variants = self.variants.iter();
        let identities = variants.map(|variant| identity(&variant.scenario, &mut cache));
        identities.collect()
    }
}

fn identity(scenario: &Scenario, cache: &mut DigestCache) -> String {
    let plain = Scenario {
        title: String::new(),
        lesson: String::new(),
        expect: Vec::new(),
        seed: 0,
        ..scenario.clone()
    };
    let mut text = plain.hash();
    let tables = tables(scenario).into_iter().map(|path| (path, true));
    let contents = scenario.content.iter();
    let contents = contents.filter_map(|content| Some((content.path.as_ref()?, false)));
    for (path, is_text) in tables.chain(contents) {
        let entry = cache.entry((scenario.resolve(path), is_text));
        text.push_str(entry.or_insert_with_key(|(file, _)| digest(file, is_text)));
    }
    Key::of(text.as_bytes()).to_string()
}

/// Returns the digest of a file. For text, it does not depend on the platform that saved the file.
fn digest(file: &Path, is_text: bool) -> String {
    let options = ImportOptions::default();
    let read = match is_text.then(|| File::open(file).and_then(text_input::read)) {
        Some(Ok(text)) => Dag::of_reader(&mut text.as_bytes(), &options),
        _ => Dag::of_path(file, &options),
    };
    // The run itself reports an unreadable file.
    read.map_or_else(|why| why.to_string(), |dag| dag.root().to_string())
}

/// Returns the CSV files that a scenario refers to.
fn tables(scenario: &Scenario) -> Vec<&PathBuf> {
    let latencies = match &scenario.network.latency {
        LatencySpec::Matrix { path } => Some(path),
        _ => None,
    };
    let traces = scenario.trace_paths().into_iter().map(|(.., path)| path);
    latencies.into_iter().chain(traces).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_changes_only_with_settings_that_affect_results() {
        let folder = tempfile::tempdir().unwrap();
        let write =
            |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        let identity = |text: &str| {
            let scenario = Scenario::parse(text, &folder.path().join("x.toml")).unwrap();
            identity(&scenario, &mut DigestCache::new())
        };
        write("m.csv", "0,10\n10,0\n");
        write("t.csv", "100\n");
        write("film", "a film");
        let plain = "title = \"a\"\npeers = 20\nduration = \"60 s\"\n\
                     network.latency = { kind = \"matrix\", path = \"m.csv\" }\n\
                     [[churn]]\nsession = { kind = \"trace\", path = \"t.csv\" }\n\
                     downtime = { kind = \"constant\", value = \"9 s\" }\n\
                     [[content]]\nname = \"film\"\npath = \"film\"\npublishers = 1\n\
                     publish_at = \"10 s\"\nfetchers = 1\nfetch_at = \"20 s\"\nfetch_within = \"9 s\"\n";
        let first = identity(plain);
        let retitled = plain.replace("\"a\"", "\"b\"\nlesson = \"look\"\nseed = 7");
        let expecting = format!("{retitled}[[expect]]\nthat = \"peers == 20\"\n");
        assert_eq!([identity(&retitled), identity(&expecting)], [&first[..]; 2]);
        write("m.csv", "\u{feff}0,10\r\n10,0\r\n");
        assert_eq!(identity(plain), first);
        let mut all = vec![first, identity(&plain.replace("peers = 20", "peers = 21"))];
        for (name, text) in [
            ("m.csv", "0,90\n90,0\n"),
            ("t.csv", "200\n"),
            ("film", "another"),
        ] {
            write(name, text);
            all.push(identity(plain));
        }
        all.sort();
        all.dedup();
        assert_eq!(all.len(), 5, "{all:?}");
    }
}

//! Builds the request for a share: decides what it leaves out, and measures the rest.

use std::path::Path;

use peerglass_node::Network;
use peerglass_store::update::is_bin;
use peerglass_store::{HashKind, ImportOptions};

use super::escapes::Escapes;
use super::excludes::{Excludes, excludes_any, includes_all, merge};
use super::sightings::{Decision, Sightings};
use super::walk::walk;
use crate::error::{Code, Error};
use crate::options::Options;
use crate::options::hash::Hash;
use crate::options::share::ShareOptions;
use crate::output_paths::absolute;
use crate::patterns::{exact_excluder, excluder, literal};
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::requests::ShareRequest;
use crate::stores::resolved;
use crate::text::name;

impl ShareRequest {
    /// Measures `path`, so that a mistyped one is reported before anything is served. Also returns
    /// what was excluded, and may go along.
    pub(super) fn new(
        path: &Path,
        saved: &Excludes,
        options: &ShareOptions,
        node: &Options,
        reporter: &Reporter,
    ) -> Result<(Self, Escapes), Error> {
        let (top, given) = (resolved(path), &options.exclude);
        if top.iter().any(|it| is_bin(it.as_encoded_bytes())) {
            let why = "a bin is never shared: copy the files that you need out of it";
            let doing = format!("share {}", name(path));
            return Err(Error::new(Code::Usage, doing, why));
        }
        let mut related = saved.relatives(&top);
        let (mut earlier, lost) = saved.follow(path, given, reporter)?;
        let mut request = Self {
            path: RawPath::of(&absolute(path).unwrap_or_else(|_| path.to_owned())),
            hash: options.hash,
            hidden: options.hidden,
            exclude: Vec::new(),
            inherited: saved.inherit(path, &related, given, reporter)?,
            lifted: Vec::new(),
            permissions: options.permissions,
            times: options.times,
            bytes: 0,
            once: None,
            swarm: node.swarm,
        };
        let exceptions = given.iter().filter_map(|it| it.strip_prefix('!'));
        let is_lifted = exact_excluder(path, &Vec::from_iter(exceptions.map(str::to_owned)))?;
        // The patterns of entries from other shares come last, or `!*.pdf` would lift them.
        let mut last = Vec::new();
        // Measuring also finds what has come from elsewhere. A search of its own would slow down
        // every share after something excluded is deleted, because that looks like a move.
        let seen = loop {
            request.exclude = merge(&merge(&earlier, given), &last);
            let seen = request.measure(path, saved, &earlier)?;
            let renamed = saved.inherit(path, &(&seen.folders - &related), given, reporter)?;
            related.extend(seen.folders.iter().cloned());
            if !renamed.is_empty() {
                request.inherited.extend(renamed);
                continue;
            }
            let known = earlier.len();
            for it in seen.to_exclude().filter(|_| !includes_all(given)) {
                let pattern = literal(&it.subpath);
                if !earlier.contains(&pattern) {
                    let stays = !is_lifted(&path.join(&it.subpath), it.is_directory);
                    last.extend(stays.then(|| pattern.clone()));
                    earlier.push(pattern);
                }
            }
            if earlier.len() == known {
                break seen;
            }
        };
        saved.warn_of_changes(path, &earlier, given, reporter)?;
        request.lifted = seen.lifted();
        let escapes = match includes_all(given) {
            true => Escapes::default(),
            false => seen.into_escapes(lost),
        };
        Ok((request, escapes))
    }

    /// Sets the size, and returns what the walk has seen. `earlier` are the patterns of `path`
    /// before those of the command.
    fn measure<'a>(
        &mut self,
        path: &'a Path,
        saved: &'a Excludes,
        earlier: &[String],
    ) -> Result<Sightings<'a>, Error> {
        let (excludes, was_excluded) = (self.excluder(path)?, excluder(path, earlier)?);
        let mut seen = saved.sightings(path);
        self.bytes = walk(path, self.hidden, |entry, is_directory| {
            let decision = match excludes(entry, is_directory) {
                true => Decision::Excluded,
                false if was_excluded(entry, is_directory) => Decision::Lifted,
                false => Decision::Unmatched,
            };
            seen.note(entry, is_directory, decision);
            decision == Decision::Excluded
        })?;
        Ok(seen)
    }

    pub(super) fn has_patterns(&self) -> bool {
        excludes_any(&self.exclude) || !self.inherited.is_empty()
    }

    /// Returns a test for whether an entry below `path` is left out of the share.
    pub(super) fn excluder(
        &self,
        path: &Path,
    ) -> Result<impl Fn(&Path, bool) -> bool + use<>, Error> {
        let own = excluder(path, &self.exclude)?;
        let others = self
            .inherited
            .iter()
            .map(|(at, it)| excluder(&at.path(), it));
        let others: Vec<_> = others.collect::<Result<_, _>>()?;
        let (roots, canonical) = ([self.path.path(), path.to_owned()], resolved(path));
        Ok(move |entry: &Path, is_directory| {
            let below = || roots.iter().find_map(|root| entry.strip_prefix(root).ok());
            own(entry, is_directory)
                || others
                    .iter()
                    .any(|other| below().is_some_and(|it| other(&canonical.join(it), is_directory)))
        })
    }

    pub(super) fn import_options(&self, network: Network) -> ImportOptions {
        ImportOptions {
            hash: match (self.hash, network) {
                // IPFS peers may support nothing else.
                (Some(Hash::Sha256), _) | (None, Network::Ipfs) => HashKind::Sha256,
                (Some(Hash::Blake3) | None, _) => HashKind::Blake3,
            },
            hidden: self.hidden,
            permissions: self.permissions,
            times: self.times,
            ..ImportOptions::default()
        }
    }
}

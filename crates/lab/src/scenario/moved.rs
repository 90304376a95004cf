//! Adjusts a scenario's relative paths when it is saved in another directory.

use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

use super::{DistributionSpec, LatencySpec, Scenario};

impl Scenario {
    /// Returns a copy to be saved as `file`, with its paths adjusted to that file's directory.
    #[must_use]
    pub fn moved_to(&self, file: &Path) -> Scenario {
        let mut moved = self.clone();
        let folder = absolute(file.parent().unwrap_or(Path::new("")));
        let rebase = |path: &mut PathBuf| *path = relative(&folder, &absolute(&self.resolve(path)));
        moved
            .content
            .iter_mut()
            .filter_map(|content| content.path.as_mut())
            .for_each(rebase);
        if let LatencySpec::Matrix { path } = &mut moved.network.latency {
            rebase(path);
        }
        let churns = moved.churn.iter_mut().flat_map(|churn| {
            let others = churn.downtime.iter_mut().chain(&mut churn.interarrival);
            others.chain([&mut churn.session])
        });
        let groups = moved.origin.population.groups.values_mut();
        for distribution in churns.chain(groups.filter_map(|group| group.seed_for.as_mut())) {
            if let DistributionSpec::Trace { path } = distribution {
                rebase(path);
            }
        }
        moved
    }
}

/// Returns the canonical form of `path`. Falls back to an absolute path, then to `path` itself.
fn absolute(path: &Path) -> PathBuf {
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    path.canonicalize()
        .or_else(|_| std::path::absolute(path))
        .unwrap_or_else(|_| path.to_owned())
}

/// Returns `path` relative to `folder`; both must be absolute. A relative result uses forward
/// slashes, which every platform accepts.
fn relative(folder: &Path, path: &Path) -> PathBuf {
    let shared = folder
        .components()
        .zip(path.components())
        .take_while(|(a, b)| a == b)
        .count();
    if shared == 0 {
        return path.to_owned();
    }
    let up = folder
        .components()
        .skip(shared)
        .map(|_| Component::ParentDir);
    let route = up.chain(path.components().skip(shared));
    let names: Vec<_> = route.map(Component::as_os_str).collect();
    names.join(OsStr::new("/")).into()
}

#[cfg(test)]
mod tests {
    use super::relative;

    #[test]
    fn paths_lead_from_the_new_file_to_the_old_content() {
        let route = |folder: &str, path: &str| {
            relative(folder.as_ref(), path.as_ref())
                .display()
                .to_string()
        };
        assert_eq!(route("/a/b", "/a/b/c"), "c");
        assert_eq!(route("/a/b/c", "/a/d"), "../../d");
        assert_eq!(route("/x", "/a/d"), "../a/d");
    }
}

//! The player's files, from `viewer/`.
//!
//! They are embedded, except in this workspace's debug builds, which read them from the checkout.
//! Otherwise one line of JavaScript would recompile every crate above this one. Any build reads
//! them from the folder in `PEERGLASS_VIEWER` if that is set, so that a wheel can test an edit.
//! No record depends on these files, so reading them does not affect determinism.

use std::path::Path;
use std::{env, fs, io};

/// The name of a file, and its text if it is embedded.
type File = (&'static str, Option<&'static str>);

#[cfg(not(all(feature = "__viewer-from-disk", debug_assertions)))]
macro_rules! files {
    ($($name:literal),*) => {
        &[$(($name, Some(include_str!(concat!("../..", env!("EMBEDDED"), "viewer/", $name))))),*]
    };
}

#[cfg(all(feature = "__viewer-from-disk", debug_assertions))]
macro_rules! files {
    ($($name:literal),*) => { &[$(($name, None)),*] };
}

/// The folder of the files that are not embedded. A release must not contain its builder's path.
const CHECKOUT: &str = match FILES[0] {
    (_, None) => concat!(env!("CARGO_MANIFEST_DIR"), env!("EMBEDDED"), "viewer"),
    (_, Some(_)) => "",
};

const FILES: &[File] = files![
    "axis.js",
    "cells.js",
    "controls.js",
    "details.js",
    "dom.js",
    "drawings.js",
    "filter.js",
    "format.js",
    "fragment.js",
    "geometry.js",
    "graph.js",
    "labels.js",
    "lanes.js",
    "layers.js",
    "legend.js",
    "lists.js",
    "live-actions.js",
    "live.css",
    "live.js",
    "model.js",
    "network.js",
    "operation.js",
    "overlay.js",
    "palette.js",
    "peers.js",
    "placement.js",
    "plane.js",
    "playback.js",
    "player.js",
    "plot.js",
    "records.js",
    "ring.js",
    "runbar.js",
    "search.js",
    "side.js",
    "slide.js",
    "spacetime.js",
    "stage.js",
    "staging.js",
    "state.js",
    "stops.js",
    "story.js",
    "style.css",
    "surface.js",
    "swarm.js",
    "table.js",
    "traffic.js",
    "view.js",
    "xor-tree.js"
];

/// Returns the text of the file `name`.
pub(super) fn read(name: &str) -> io::Result<String> {
    if let Some(folder) = env::var_os("PEERGLASS_VIEWER").filter(|it| !it.is_empty()) {
        return read_file(&Path::new(&folder).join(name));
    }
    match FILES.iter().find(|(it, _)| *it == name) {
        Some((_, Some(text))) => Ok((*text).to_owned()),
        Some((_, None)) => read_file(&Path::new(CHECKOUT).join(name)),
        None => Err(io::Error::other(format!(
            "the player imports {name}, which a release would lack: add it to FILES in \
             crates/trace/src/replay/viewer.rs"
        ))),
    }
}

fn read_file(file: &Path) -> io::Result<String> {
    fs::read_to_string(file).map_err(|why| {
        io::Error::other(format!(
            "cannot read the player's file {}: {why}; correct the import that names it, or set \
             PEERGLASS_VIEWER to the folder `viewer` of a checkout",
            file.display()
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Only release builds would otherwise notice a name that has no file.
    #[test]
    fn the_list_has_the_files_of_the_folder() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), env!("EMBEDDED"), "viewer");
        let names = fs::read_dir(folder).unwrap();
        let names = names.map(|it| it.unwrap().file_name().into_string().unwrap());
        let is_source = |name: &String| matches!(name.split_once('.'), Some((_, "js" | "css")));
        assert_eq!(
            BTreeSet::from_iter(FILES.iter().map(|(name, _)| (*name).to_owned())),
            BTreeSet::from_iter(names.filter(is_source))
        );
    }
}

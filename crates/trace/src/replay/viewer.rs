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
const CHECKOUT: &str = match STYLES[0] {
    (_, None) => concat!(env!("CARGO_MANIFEST_DIR"), env!("EMBEDDED"), "viewer"),
    (_, Some(_)) => "",
};

pub(super) const STYLES: &[File] = files!["style.css", "live.css"];

/// A class or constant comes before the top-level code that uses it.
pub(super) const MODULES: &[File] = files![
    "format.js",
    "dom.js",
    "palette.js",
    "geometry.js",
    "labels.js",
    "surface.js",
    "table.js",
    "drawings.js",
    "ring.js",
    "staging.js",
    "model.js",
    "stops.js",
    "view.js",
    "playback.js",
    "placement.js",
    "traffic.js",
    "cells.js",
    "peers.js",
    "plane.js",
    "overlay.js",
    "network.js",
    "axis.js",
    "spacetime.js",
    "layers.js",
    "graph.js",
    "plot.js",
    "lanes.js",
    "xor-tree.js",
    "swarm.js",
    "stage.js",
    "runbar.js",
    "state.js",
    "operation.js",
    "details.js",
    "lists.js",
    "side.js",
    "story.js",
    "legend.js",
    "slide.js",
    "records.js",
    "filter.js",
    "search.js",
    "controls.js",
    "fragment.js",
    "live-actions.js",
    "live.js",
    "player.js"
];

/// Returns the text of each file.
pub(super) fn read(files: &[File]) -> io::Result<Vec<String>> {
    let chosen = env::var_os("PEERGLASS_VIEWER").filter(|it| !it.is_empty());
    let text = |&(name, embedded): &File| match (&chosen, embedded) {
        (Some(folder), _) => read_file(&Path::new(folder).join(name)),
        (None, Some(text)) => Ok(text.to_owned()),
        (None, None) => read_file(&Path::new(CHECKOUT).join(name)),
    };
    files.iter().map(text).collect()
}

fn read_file(file: &Path) -> io::Result<String> {
    fs::read_to_string(file).map_err(|why| {
        io::Error::other(format!(
            "cannot read the player's file {}: {why}; set PEERGLASS_VIEWER to the folder `viewer` \
             of a checkout",
            file.display()
        ))
    })
}

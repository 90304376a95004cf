//! The ways to find things, in the simulator: what all of them keep to (`suite`), with one line for
//! each, and what is each one's own.

mod chord;
mod cyclon;
mod graph;
mod lan;
mod plumtree;
mod recursive;
mod steps;
mod suite;
mod tracker;
mod world;

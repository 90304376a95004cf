//! The commands, one file each: resolve the arguments, call the library, print.

mod changes;
pub(crate) mod chat;
pub(crate) mod check;

pub(crate) mod compare;
pub(crate) mod config;
pub(crate) mod content;
pub(crate) mod demo;
pub(crate) mod diff;
pub(crate) mod doctor;
pub(crate) mod examples;
pub(crate) mod follow;
pub(crate) mod get;
pub(crate) mod history;
pub(crate) mod hunt;
pub(crate) mod inspect;
pub(crate) mod install;
mod kept;
pub(crate) mod maelstrom;
pub(crate) mod merge;
pub(crate) mod mix;
pub(crate) mod nearby;
pub(crate) mod node;
pub(crate) mod parity;
pub(crate) mod piped;
pub(crate) mod python;
pub(crate) mod repair;
pub(crate) mod search;
pub(crate) mod share;
pub(crate) mod shares;
pub(crate) mod sim;
pub(crate) mod status;
pub(crate) mod topology;
pub(crate) mod trace;
pub(crate) mod verify;

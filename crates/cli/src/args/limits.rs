//! `--up` and `--down`.

use clap::Args;
use peerglass_files::internal::{Ceiling, RateLimits};

/// What every command that runs a node takes.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct LimitArgs {
    /// Send at most so many bytes of files a second, to all together: 500K, 2M, or none for no limit
    #[arg(long, value_name = "RATE")]
    pub(crate) up: Option<Ceiling>,
    /// Take at most so many
    #[arg(long, value_name = "RATE")]
    pub(crate) down: Option<Ceiling>,
}

impl LimitArgs {
    pub(crate) fn resolve(self) -> RateLimits {
        let Self { up, down } = self;
        RateLimits { up, down }
    }
}

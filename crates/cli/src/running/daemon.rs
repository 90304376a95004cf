//! Decides whether the daemon can serve a share in place of a node of this command.

use peerglass_files::internal::{self, Daemon, Requirements};

use super::Nodes;
use crate::failure::Failure;
use crate::{flags, limits};

impl Nodes<'_> {
    /// Returns the daemon that takes a share, and starts one if the share is to `keep`. Returns
    /// `None` if this command must serve the share itself.
    pub(crate) fn find_daemon(&self, keep: bool) -> Result<Option<Daemon>, Failure> {
        if !keep && !self.args.takes_any() {
            return Ok(None);
        }
        // The invitation is compared by its content.
        let mut node = self.args.clone();
        node.routers.invited = None;
        let needs = Requirements {
            options: &self.options,
            keep,
            is_customized: !node.takes_any(),
            flags: &flags::of_this_command(),
        };
        let daemon = internal::find_daemon(&self.dir, &needs)?;
        if daemon.is_some() {
            limits::hand_over(self.args.limits, &self.dir, self.output)?;
        }
        Ok(daemon)
    }
}

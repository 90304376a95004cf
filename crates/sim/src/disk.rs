//! [`PeerDisk`]: a protocol's persistent state, and disk faults.
//!
//! A disk upholds the protocol contract ([`peerglass_core::protocol`], rule 8): a handler's saves
//! are written atomically before any of its effects apply. If the write fails, the peer crashes, as
//! a database would:
//!
//! | disk | a handler that saves | a restart |
//! |---|---|---|
//! | sound | continues | restores the saved state |
//! | full | crashes its peer, and has no effect | restores the saved state |
//! | broken | crashes its peer, and has no effect | fails: the peer goes down again at once |
//! | corrupt | continues | fails, because checksums detect the corruption |
//!
//! A disk can also acknowledge a write and lose it in a crash ([`Simulation::lose_last_save`]). No
//! protocol can be safe on such a disk.

use core::mem::take;

use peerglass_core::internal::stored_text::PeerText;
use peerglass_core::{Peer, Protocol, Save, Saved};
use peerglass_record::{Cause, Recorder, What};

use crate::shard::Executor;
use crate::{ControlError, Disk, Host, Simulation};

/// The disk of one peer. It is created by the first save or disk fault.
#[derive(Clone, Default)]
pub(crate) struct PeerDisk {
    state: Disk,
    saved: Saved,
    /// The undo log of the last write, in the order in which to apply it.
    undo: Vec<Save>,
}

impl PeerDisk {
    pub(crate) fn is_faulty(&self) -> bool {
        !matches!(self.state, Disk::Sound)
    }

    /// Writes all saves atomically, or returns the reason for the failure.
    fn write(&mut self, saves: impl Iterator<Item = Save>) -> Result<(), &'static str> {
        match self.state {
            Disk::Full => Err("it could not save: the disk is full"),
            Disk::Broken => Err("it could not save: the disk is broken"),
            Disk::Sound | Disk::Corrupt => {
                self.undo = saves.map(|save| self.saved.change(save)).collect();
                self.undo.reverse();
                Ok(())
            }
        }
    }

    fn read(&self) -> Result<Saved, &'static str> {
        match self.state {
            _ if self.saved.is_empty() => Ok(Saved::new()),
            Disk::Sound | Disk::Full => Ok(self.saved.clone()),
            Disk::Broken => Err("it could not read what it had saved: the disk is broken"),
            Disk::Corrupt => Err("it could not read what it had saved: wrong bytes on the disk"),
        }
    }

    fn lose_last_write(&mut self) -> bool {
        let undo = take(&mut self.undo);
        let any = !undo.is_empty();
        undo.into_iter().for_each(|save| {
            self.saved.change(save);
        });
        any
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Writes what the handler of `peer` has just saved. If the write fails, crashes the peer and
    /// returns false.
    #[cold]
    pub(crate) fn save(&mut self, peer: Peer, cause: Cause) -> bool {
        let disk = self.shard.disks.entry(peer).or_default();
        let outcome = disk.write(self.shard.effects.saves.drain(..));
        if let Err(why) = outcome {
            self.shard.effects.saves.clear();
            self.shard.effects.list.clear();
            self.crash(peer, cause, why.into());
        }
        outcome.is_ok()
    }

    /// Returns the saved state of `peer`, or the reason why it cannot be read.
    pub(crate) fn saved(&self, peer: Peer) -> Result<Saved, &'static str> {
        let disk = self.shard.disks.get(&peer);
        disk.map_or_else(|| Ok(Saved::new()), PeerDisk::read)
    }

    /// Erases the disk of `peer`.
    pub(crate) fn wipe(&mut self, peer: Peer) {
        if let Some(disk) = self.shard.disks.get_mut(&peer) {
            (disk.saved, disk.undo) = (Saved::new(), Vec::new());
        }
    }

    /// Sets the health of the disk of `peer`.
    pub(crate) fn set_disk(&mut self, peer: Peer, state: Disk) {
        self.shard.disks.entry(peer).or_default().state = state;
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Returns the saved state of `peer`, or `None` if it has had no save and no disk fault.
    #[must_use]
    pub fn saved(&self, peer: Peer) -> Option<&Saved> {
        let shard = &self.shards[peer.index() & (self.shards.len() - 1)];
        shard.disks.get(&peer).map(|disk| &disk.saved)
    }

    /// Undoes the last write of `peer`, as if the disk had acknowledged it too early. The peer
    /// notices only when it restarts. Returns false if there is no write to undo.
    pub fn lose_last_save(&mut self, peer: Peer) -> Result<bool, ControlError> {
        self.check_peer(peer)?;
        let disk = self.shard_of(peer).disks.get_mut(&peer);
        let lost = disk.is_some_and(PeerDisk::lose_last_write);
        if lost {
            self.log.note(self.now, peer, Cause::NONE, |_| What::Fault {
                name: "disk",
                detail: PeerText::LostWrite.to_string().into(),
            });
        }
        Ok(lost)
    }
}

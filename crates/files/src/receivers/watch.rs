//! Snapshots of the transfers, and [`Watch`], which polls them in this process or in the daemon.

use std::time::{Duration, Instant};

use peerglass_node::Status;
use peerglass_node::codes::Code as ShortCode;
use serde::{Deserialize, Serialize};

use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::requests::Request;
use crate::service::Service;
use crate::tasks::blocking;
use crate::transfers::table::{Ending, Table};
use crate::transfers::{Transfer, TransferState, address_in};

/// The interval between snapshots.
const INTERVAL: Duration = Duration::from_millis(100);

const WAITING: &str = "wait for the receivers";

/// The transfers that concern the shares of one code.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Snapshot {
    /// The receivers of the code and of its tickets, and all peers that report nothing.
    pub transfers: Vec<Transfer>,
    /// Whether content that was shared with `once` stays shared after the code ends.
    pub has_lasting: bool,
    ending: Option<Ending>,
}

impl Snapshot {
    /// Returns the receivers of the code. A browser is included only once its download is complete.
    pub fn receivers(&self) -> impl Iterator<Item = &Transfer> {
        let counts = |it: &Transfer| !it.is_browser() || it.state == TransferState::Downloaded;
        (self.transfers.iter()).filter(move |it| it.code.is_some() && counts(it))
    }

    /// Returns `None` while receivers are expected, and an error if the code ended before all had
    /// finished.
    pub fn outcome(&self) -> Option<Result<(), Error>> {
        let why = match self.ending? {
            Ending::Settled => return Some(Ok(())),
            Ending::Invalidated => "wrong guesses have closed the code: share again for a new one",
            Ending::Withdrawn => "the share was ended before they had everything",
        };
        Some(Err(Error::new(Code::Failed, WAITING, why)))
    }
}

impl Service {
    /// Updates the bytes sent to each receiver, without waking tasks: none waits for that.
    pub(super) fn update_bytes_sent(&self, status: &Status) {
        self.transfers.send_if_modified(|table| {
            table.update_bytes_sent(status);
            false
        });
    }

    /// Returns the transfers of all shares.
    pub(crate) fn all_transfers(&self, status: &Status) -> Vec<Transfer> {
        self.update_bytes_sent(status);
        let table = self.transfers.borrow();
        let mut all = table.transfers(None, Instant::now());
        all.extend(unconfirmed(&table, status));
        all
    }

    pub(crate) async fn snapshot(&self, code: &ShortCode) -> Result<Snapshot, Error> {
        // The table outlives the node, and is read once more after the node has stopped.
        let status = self.node.status().await;
        status
            .iter()
            .for_each(|status| self.update_bytes_sent(status));
        let table = self.transfers.borrow();
        let Some(issued) = table.codes.iter().find(|issued| issued.code == *code) else {
            let why = "the node did not issue this code, or has been restarted since: share again";
            return Err(Error::new(Code::NotFound, WAITING, why));
        };
        let mut transfers = table.transfers(Some(issued), Instant::now());
        transfers.extend(status.iter().flat_map(|status| unconfirmed(&table, status)));
        Ok(Snapshot {
            transfers,
            has_lasting: issued.has_permanent,
            // Report the ending only after the code's `once` shares have been removed.
            ending: issued.ending().filter(|_| issued.temporary.is_empty()),
        })
    }
}

/// Returns a transfer for each peer that was sent blocks and has reported nothing.
fn unconfirmed(table: &Table, status: &Status) -> Vec<Transfer> {
    let accounts = status.accounts.iter();
    let silent = accounts.filter(|(peer, it)| it.bytes_sent > 0 && !table.has_reported(peer));
    let transfers = silent.map(|(peer, account)| Transfer {
        peer: peer.to_string(),
        address: address_in(status, peer),
        code: None,
        names: Vec::new(),
        cids: Vec::new(),
        state: TransferState::Unconfirmed,
        done: account.bytes_sent,
        total: 0,
        sent: account.bytes_sent,
    });
    transfers.collect()
}

/// A poller for the transfers of one code.
#[derive(Clone)]
pub struct Watch {
    pub(crate) dir: DataDir,
    pub(crate) code: ShortCode,
}

impl Watch {
    /// Returns a snapshot after a polling interval.
    pub async fn next(&self) -> Result<Snapshot, Error> {
        tokio::time::sleep(INTERVAL).await;
        self.now().await
    }

    /// Returns a snapshot.
    pub async fn now(&self) -> Result<Snapshot, Error> {
        if let Some(service) = &self.dir.service {
            return service.snapshot(&self.code).await;
        }
        let dir = self.dir.clone();
        let request = Request::Transfers(self.code.to_string());
        let reply = blocking(move || dir.ask(&request)).await?;
        let Some(snapshot) = reply.and_then(|mut items| items.pop()) else {
            let why = "the daemon has exited, and the code with it: share again";
            return Err(Error::new(Code::Failed, WAITING, why));
        };
        serde_json::from_value(snapshot).while_doing(|| WAITING.to_owned())
    }

    /// Closes the code, and ends the shares that exist only for it. It blocks.
    pub fn withdraw(&self) -> Result<(), Error> {
        let request = Request::Withdraw(self.code.to_string());
        self.dir.ask(&request).map(drop)
    }
}

//! Shares one node among all steps of a receiver, instead of starting a node for each.
//!
//! With a code that works anywhere, each connection costs a DHT lookup, a circuit and a hole punch.
//! A receiver that seeds also needs one node to serve everything it has fetched.

use peerglass_node::codes::Code;
use peerglass_node::internal::{CodeExt, NodeExt};

use super::redemption::id;
use crate::error::Error;
use crate::get::{Fetcher, finish_uploads};
use crate::node::Lease;
use crate::tasks::Pending;

/// The shared node, if one is needed.
pub(crate) struct Session(Option<Lease>);

impl Session {
    pub(crate) async fn begin(fetcher: &Fetcher<'_>, code: &Code) -> Result<Self, Error> {
        let launcher = fetcher.launcher;
        let mut dir = fetcher.dir.clone();
        let service = dir.service.take();
        let is_needed =
            code.is_anywhere() && !service.as_ref().is_some_and(|it| it.node.is_anywhere());
        let options = launcher.options.for_anywhere_code(service.is_some());
        let Some(options) = options.filter(|_| is_needed) else {
            return Self::for_seeding(fetcher, &id(code)).await;
        };
        dir.reporter
            .info("this code works anywhere: connecting to the public IPFS network");
        let launcher = launcher.with(options);
        let dir = dir.for_fetch(&id(code));
        let lease = launcher.launch(&dir, Some(launcher.timeout())).await?;
        Ok(Self(Some(lease)))
    }

    /// Begins a session that has a node only if it seeds. `id` is as for [`Fetcher::lease`].
    pub(crate) async fn for_seeding(fetcher: &Fetcher<'_>, id: &str) -> Result<Self, Error> {
        let timeout = Some(fetcher.launcher.timeout());
        Ok(Self(match fetcher.seeding {
            Some(_) => Some(fetcher.lease(id, timeout).await?),
            None => None,
        }))
    }

    /// Returns a fetcher that uses the node.
    pub(crate) fn fetcher<'a>(&'a self, fetcher: &Fetcher<'a>) -> Fetcher<'a> {
        let node = self.0.as_ref().map(|lease| &lease.node);
        Fetcher { node, ..*fetcher }
    }

    /// Runs `work`, then stops the node.
    pub(crate) async fn run<T>(&self, work: Pending<'_, Result<T, Error>>) -> Result<T, Error> {
        match &self.0 {
            Some(lease) => lease.run_fetch(work).await,
            None => work.await,
        }
    }

    /// Runs a fetch, then serves its content for as long as `fetcher` specifies. An interruption
    /// while serving is not an error.
    pub(crate) async fn run_and_seed(
        &self,
        fetcher: &Fetcher<'_>,
        fetch: Pending<'_, Result<(), Error>>,
    ) -> Result<(), Error> {
        let Some(lease) = &self.0 else {
            return fetch.await;
        };
        let serving = async {
            match fetcher.seeding {
                Some(seeding) => seeding.run(lease).await,
                None => finish_uploads(&lease.node).await,
            }
        };
        let fetch = async { Ok((fetch.await?, serving)) };
        lease.fetch_and_serve(fetch, true).await
    }
}

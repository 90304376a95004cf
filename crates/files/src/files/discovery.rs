//! The operations that find peers and their content.

use std::time::Duration;

use peerglass_node::Multiaddr;

use super::{Files, push_to, single};
use crate::availability::{Availability, availability, providers};
use crate::codes::query::Query;
use crate::doctor::{Checkup, examine, examine_ports};
use crate::error::{Code, Error, ErrorKind, While};
use crate::follow::{Publisher, follow, unfollow};
use crate::nearby::{Neighbor, nearby};
use crate::options::search::SearchOptions;
use crate::report::Emit;
use crate::search::{Match, search};
use crate::settings::peers::resolve_relays;
use crate::settings::values::Connectivity;
use crate::source::Source;

impl Files {
    /// Follows the peer with a code, ticket or peer id. `name` defaults to the end of the id.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or taken, or no publication of the peer is found.
    pub async fn follow(&self, who: &str, name: Option<&str>) -> Result<Publisher, Error> {
        single(self.refresh(Some((who, name))).await?)
    }

    /// Refreshes and returns all followed peers.
    ///
    /// # Errors
    ///
    /// Fails if their list cannot be read or written.
    pub async fn following(&self) -> Result<Vec<Publisher>, Error> {
        self.refresh(None).await
    }

    /// Stops following a peer.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorKind::NotFound`] if no followed peer has this name.
    pub async fn unfollow(&self, name: &str) -> Result<(), Error> {
        let name = name.to_owned();
        self.blocking(move |files| unfollow(&files.dir, &name))
            .await
    }

    /// Returns the published and listed files whose paths contain all `words`.
    ///
    /// # Errors
    ///
    /// Fails if there is no word or the node stops. An empty result is not an error.
    pub async fn search(&self, words: &str, options: SearchOptions) -> Result<Vec<Match>, Error> {
        let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
        if words.is_empty() {
            return Err(Error::new(Code::Usage, "search", "give at least one word"));
        }
        let mut all = Vec::new();
        let searched = self
            .search_each(&words, &options, &mut push_to(&mut all))
            .await;
        match searched {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(all),
        }
    }

    /// Returns the machines on the LAN with listed shares that answer within `timeout`.
    ///
    /// # Errors
    ///
    /// Fails if the node stops.
    pub async fn nearby(&self, timeout: Duration) -> Result<Vec<Neighbor>, Error> {
        let mut all = Vec::new();
        self.nearby_each(timeout, &mut push_to(&mut all)).await?;
        Ok(all)
    }

    /// Reports the type of the NAT, UDP, IPv6, port mapping, the firewall, the DHT, the relays and
    /// the clock. It contacts only the peers and the router that the handle's options select.
    ///
    /// # Errors
    ///
    /// Fails if the node cannot start, or stops.
    pub async fn doctor(&self) -> Result<Checkup, Error> {
        let dir = self.dir_with_node()?.temporary();
        let ports = examine_ports(&self.launcher.options).await;
        // A DHT client, which `launch` starts, requests no reservation from public relays.
        let lease = match dir.service.is_none() && self.launcher.options.is_anywhere() {
            true => self.launcher.start(dir, None, false).await?,
            false => self.launcher.launch(&dir, None).await?,
        };
        let doing = || "examine the network".to_owned();
        lease
            .run(async { examine(&lease.node, ports).await.while_doing(doing) })
            .await
    }

    /// Returns the ids of the peers that announce the root of a ticket or CID in the DHT.
    ///
    /// # Errors
    ///
    /// Fails if `source` is invalid or the node stops.
    pub async fn providers(&self, source: &str) -> Result<Vec<String>, Error> {
        let root = Source::parse(source)?.root;
        let dir = self.dir_with_node()?.temporary();
        let lease = self.launcher.launch(&dir, None).await?;
        let found = lease.run(providers(&lease.node, root)).await?;
        Ok(found.iter().map(|peer| peer.id.to_string()).collect())
    }

    /// Asks peers which blocks of a ticket or CID they have, until none has answered for `timeout`.
    /// It fetches only the blocks that can link to others.
    ///
    /// # Errors
    ///
    /// Fails if `source` is invalid, has more than 200,000 blocks, or no peer provides its
    /// structure.
    pub async fn availability(
        &self,
        source: &str,
        timeout: Duration,
    ) -> Result<Availability, Error> {
        let what = Source::parse(source)?;
        let dir = self.dir_with_node()?.temporary();
        let launcher = &self.launcher;
        let lease = launcher.launch(&dir, Some(launcher.timeout())).await?;
        lease.run(availability(&lease.node, &what, timeout)).await
    }

    async fn refresh(&self, who: Option<(&str, Option<&str>)>) -> Result<Vec<Publisher>, Error> {
        let mut all = Vec::new();
        self.follow_each(who, &mut push_to(&mut all)).await?;
        Ok(all)
    }
}

impl Files {
    /// As [`Files::follow`] or, without `who`, [`Files::following`].
    pub(crate) async fn follow_each(
        &self,
        who: Option<(&str, Option<&str>)>,
        emit: Emit<'_, Publisher>,
    ) -> Result<(), Error> {
        let (files, _guard) = self.operation()?;
        let mut offer = None;
        if let Some((code, _)) = who
            && let Query::Code(..) = Query::of(code)?
        {
            offer = Box::pin(self.redeem(code)).await?.pop();
        }
        let who = who.map(|(who, name)| (offer.as_ref().map_or(who, |it| &it.ticket), name));
        follow(&files.dir, &self.launcher, who, emit).await
    }

    /// As [`Files::search`], but fails with `NotFound` if nothing matches.
    pub(crate) async fn search_each(
        &self,
        words: &[String],
        options: &SearchOptions,
        emit: Emit<'_, Match>,
    ) -> Result<(), Error> {
        let (files, _guard) = self.operation()?;
        search(&files.dir, &self.launcher, words, options, emit).await
    }

    /// As [`Files::nearby`]. Returns how many machines were asked.
    pub(crate) async fn nearby_each(
        &self,
        timeout: Duration,
        emit: Emit<'_, Neighbor>,
    ) -> Result<u32, Error> {
        let (files, _guard) = self.operation()?;
        nearby(&files.dir, &self.launcher, timeout, emit).await
    }

    /// Returns the multiaddrs of the relays, whose keys are pinned in the data directory.
    pub(crate) async fn resolve_relays(
        &self,
        peers: &Connectivity,
    ) -> Result<Vec<Multiaddr>, Error> {
        resolve_relays(peers, self.dir.path(), &self.dir.reporter).await
    }
}

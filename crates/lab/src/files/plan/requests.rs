//! Requests that a caller issues to one peer during a run, with its own keys, values and contents.
//! They are recorded like the scenario's operations, so the summary counts them.

use std::collections::BTreeSet;

use peerglass_core::{Peer, PeerKeys, Time};
use peerglass_kad::{Name, Target};
use peerglass_stack::{Command, Tag};

use super::{Asked, Fetch, Get, Lookup, OperationsBuilder, Orders, Put};
use crate::files::host::{Answer, Catalogue};
use crate::files::value;
use crate::interface::{InjectError, Reply, Request, Requested};
use crate::planner::{Commands, Planner};
use crate::scenario::Scenario;
use crate::units::Size;

/// The maximum size of a content shared by a request. Its DAG has a million blocks.
const MAX_SIZE: Size = Size(1 << 40);

impl Reply {
    pub(crate) fn of(answer: Answer) -> Option<Self> {
        Some(match answer {
            Answer::Shared { replicas } | Answer::Stored { replicas } => Self::Replicas(replicas),
            Answer::Nodes {
                closest,
                hops,
                requests,
            } => Self::Closest(closest, hops, requests),
            Answer::Value(found) => Self::Value(found.and_then(|it| value::decode(&it))),
            Answer::Fetched(_) => Self::Fetched,
            Answer::Failed(why) => Self::Failed(why.to_string()),
            Answer::Rejected(why) => Self::Failed(why),
            Answer::Joined { .. } | Answer::Providers(_) => return None,
        })
    }

    /// Converts the reply to the result of the command with `tag`. A value in the result does not
    /// have a valid checksum.
    pub(crate) fn into_answer(self, tag: Tag) -> Answer {
        match self {
            Self::Replicas(replicas) if matches!(Asked::of(tag), Some(Asked::Share(_))) => {
                Answer::Shared { replicas }
            }
            Self::Replicas(replicas) => Answer::Stored { replicas },
            Self::Closest(closest, hops, requests) => Answer::Nodes {
                closest,
                hops,
                requests,
            },
            Self::Value(found) => {
                Answer::Value(found.map(|(at, bytes)| value::encode(&[], at, &bytes).into()))
            }
            Self::Fetched => Answer::Fetched(Default::default()),
            Self::Failed(why) => Answer::Rejected(why),
        }
    }
}

impl Orders {
    /// Adds a request, and returns the tag of its command.
    pub(crate) fn request(
        &mut self,
        requested: Requested,
        planner: &mut Planner<'_>,
        catalogue: &Catalogue,
        commands: &mut Commands<Command>,
    ) -> Result<Tag, InjectError> {
        let Requested { request, peer, at } = requested;
        let scenario = planner.scenario;
        if let Request::Share(name, size) = &request {
            register(name, *size, scenario, catalogue)?;
        }
        let mut builder = OperationsBuilder {
            planner,
            commands,
            roots: &catalogue.roots(),
            involved: BTreeSet::new(),
            operations: std::mem::take(self),
        };
        let number = |name: &str| content_number(name, scenario, catalogue);
        let tag = match request {
            Request::Lookup(key) => {
                name(&key).map(|name| builder.find_node(Target::Name(name), peer, at))
            }
            Request::LookupPeer(other) => {
                peer_target(other, scenario).map(|target| builder.find_node(target, peer, at))
            }
            Request::Put(key, bytes) => name(&key).map(|name| builder.put(name, &bytes, peer, at)),
            Request::Get(key) => name(&key).map(|name| builder.get(name, peer, at)),
            Request::Share(name, _) => number(&name).map(|it| builder.share(it, peer, at)),
            Request::Fetch(name) => number(&name).map(|it| builder.join_swarm(it, peer, at)),
        };
        *self = builder.operations;
        tag
    }

    /// Returns a rejection if the value of the put with `tag` is too large. Kademlia's own error
    /// would count the version and the checksum, which the caller did not pass.
    pub(in crate::files) fn oversize(&self, tag: Tag) -> Option<Answer> {
        let Asked::Put(number) = Asked::of(tag)? else {
            return None;
        };
        let encoded = self.puts.get(number as usize)?.size.0 as usize;
        let bytes = encoded.saturating_sub(value::HEADER_LEN);
        let max = value::MAX_SIZE;
        let why =
            || format!("the value has {bytes} bytes: put at most {max}, or share it as a file");
        (bytes > max).then(|| Answer::Rejected(why()))
    }

    /// Returns the content of the latest publication, if that has `tag`.
    pub(in crate::files) fn published_as(&self, tag: Tag) -> Option<usize> {
        let last = self.publishes.last().filter(|it| it.tag == tag);
        last.map(|publish| publish.content)
    }
}

impl OperationsBuilder<'_, '_> {
    pub(super) fn find_node(&mut self, target: Target, peer: Peer, at: Time) -> Tag {
        let tag = Asked::Lookup(self.operations.lookups.len() as u32).tag();
        let key = target.key(PeerKeys::derived(self.planner.seed));
        self.operations.lookups.push(Lookup { tag, peer, at, key });
        self.schedule(at, peer, Command::FindNode { tag, target });
        tag
    }

    pub(super) fn put(&mut self, name: Name, bytes: &[u8], peer: Peer, at: Time) -> Tag {
        let tag = Asked::Put(self.operations.puts.len() as u32).tag();
        let key = name.bytes().to_vec();
        let value = value::encode(name.bytes(), at, bytes);
        let size = Size(value.len() as u64);
        self.operations.puts.push(Put {
            tag,
            peer,
            at,
            name,
            size,
        });
        self.schedule(at, peer, Command::PutValue { tag, key, value });
        tag
    }

    pub(super) fn get(&mut self, name: Name, peer: Peer, at: Time) -> Tag {
        let tag = Asked::Get(self.operations.gets.len() as u32).tag();
        let key = name.bytes().to_vec();
        self.schedule(at, peer, Command::GetValue { tag, key });
        self.operations.gets.push(Get {
            tag,
            peer,
            at,
            name,
        });
        tag
    }

    fn share(&mut self, content: usize, peer: Peer, at: Time) -> Tag {
        let tag = Asked::Share(self.operations.publishes.len() as u32).tag();
        self.publish(content, peer, at);
        tag
    }

    /// Plans a fetch. A `[[content]]` is fetched according to its settings. Any other content is
    /// fetched as by `peerglass get`: rarest first, in a swarm.
    fn join_swarm(&mut self, content: usize, peer: Peer, at: Time) -> Tag {
        let tag = Asked::Fetch(self.operations.fetches.len() as u32).tag();
        self.fetch(content, peer, at);
        let spec = self.planner.scenario.content.get(content);
        if spec.is_none() {
            self.schedule(at, peer, Command::RarestFirst { tag });
        }
        if spec.is_none_or(|it| it.swarm || it.reshare) {
            self.operations.reshare.push((peer, content));
            self.operations.reshare.sort_unstable();
        }
        if spec.is_none_or(|it| it.swarm) {
            let mut swarms = self.operations.swarms.to_vec();
            swarms.resize(swarms.len().max(content + 1), Vec::new());
            let place = swarms[content].partition_point(|it| it.at <= at);
            let fetch = Fetch {
                tag,
                content,
                peer,
                at,
            };
            swarms[content].insert(place, fetch);
            self.operations.swarms = swarms.into();
        }
        tag
    }
}

fn name(key: &[u8]) -> Result<Name, InjectError> {
    let prefix = format!("/{}/key/", value::NAMESPACE);
    Name::new(&[prefix.as_bytes(), key].concat()).ok_or_else(|| {
        let bytes = key.len();
        let max = Name::MAX - prefix.len();
        InjectError::Invalid(format!("the key has {bytes} bytes: use at most {max}"))
    })
}

/// Returns the lookup target for `peer`. Rejects Sybil peers, because their keys are not derived
/// from the seed.
fn peer_target(peer: Peer, scenario: &Scenario) -> Result<Target, InjectError> {
    let last = (scenario.peers as usize + scenario.origin.newcomers.len()).saturating_sub(1);
    if peer.index() > last {
        let why = format!("{peer} does not exist, or is a Sybil: choose one of p0 to p{last}");
        return Err(InjectError::Invalid(why));
    }
    Ok(Target::Peer(peer))
}

/// Adds the content `name` to the catalogue, or checks that it has this size already.
fn register(
    name: &str,
    size: Option<Size>,
    scenario: &Scenario,
    catalogue: &Catalogue,
) -> Result<(), InjectError> {
    let known = content_number(name, scenario, catalogue).ok();
    let known = known.and_then(|number| Some(Size(catalogue.content(number)?.bytes())));
    let why = match (known, size) {
        (Some(known), Some(size)) if known != size => {
            format!("`{name}` has {known}, not {size}: leave `size` out, or choose another name")
        }
        (Some(_), _) => return Ok(()),
        (None, None) => format!("`{name}` is new, and needs a size: pass size=\"8 MiB\""),
        (None, Some(size)) if size.0 > MAX_SIZE.0 => {
            format!("{size} is too large: share at most {MAX_SIZE}")
        }
        (None, Some(size)) => {
            catalogue.add(name, size);
            return Ok(());
        }
    };
    Err(InjectError::Invalid(why))
}

fn content_number(
    name: &str,
    scenario: &Scenario,
    catalogue: &Catalogue,
) -> Result<usize, InjectError> {
    let mut all = catalogue.named(scenario);
    let found = all.find(|(_, other)| *other == name);
    found.map(|(number, _)| number).ok_or_else(|| {
        let names = Vec::from_iter(catalogue.named(scenario).map(|(_, name)| name));
        InjectError::Invalid(match names[..] {
            [] => format!("no peer has shared `{name}`: call share() first"),
            _ => format!(
                "no peer has shared `{name}`: there are {}",
                names.join(", ")
            ),
        })
    })
}

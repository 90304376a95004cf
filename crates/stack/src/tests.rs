//! Tests the routing of requests between the child protocols, and of results to the caller.

use peerglass_core::codec::{Codec, SimulatedPeers};
use peerglass_core::{Cx, Describe, Effect, Fields, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_kad as kad;
use peerglass_store::{Cid, HashKind, Local, cid_of};
use peerglass_transfer as transfer;

use crate::{Command, Config, Event, Message, Privacy, Rejection, Stack, Wire};

struct Bench {
    stack: Stack,
    config: Config,
    rng: Rng,
    now: Time,
}

impl Bench {
    fn new() -> Self {
        let config = Config::default();
        Self {
            stack: Stack::new(&config),
            config,
            rng: Rng::new(1),
            now: Time::ZERO,
        }
    }

    fn run(&mut self, input: impl FnOnce(&mut Stack, &mut Cx<'_, Stack>)) -> Vec<Effect<Stack>> {
        let mut effects = Vec::new();
        let mut cx = Cx::new(
            self.now,
            Peer(0),
            &self.config,
            PeerKeys::derived(1),
            &mut self.rng,
            &mut effects,
        );
        input(&mut self.stack, &mut cx);
        effects
    }

    /// Adds `peer` to the routing table: reports it as a server, and answers the probe.
    fn admit(&mut self, peer: Peer) {
        for effect in self.command(Command::Contact { peer, server: true }) {
            if let Effect::Send {
                to,
                message: Message::Kad(kad::Message::Request { id, .. }),
            } = effect
            {
                let response = kad::Response::Nodes { closer: [].into() };
                self.run(|stack, cx| {
                    stack.on_message(
                        to,
                        Message::Kad(kad::Message::Response { id, response }),
                        cx,
                    )
                });
            }
        }
        assert_eq!(self.stack.kad().contacts(), 1);
    }

    fn command(&mut self, command: Command) -> Vec<Effect<Stack>> {
        self.run(|stack, cx| stack.on_command(command, cx))
    }
}

fn events(effects: &[Effect<Stack>]) -> Vec<&Event> {
    effects
        .iter()
        .filter_map(|effect| {
            if let Effect::Event(event) = effect {
                Some(&**event)
            } else {
                None
            }
        })
        .collect()
}

fn root() -> Cid {
    cid_of(0x55, HashKind::Blake3, b"content")
}

#[test]
fn completed_writes_release_more_blocks() {
    let mut bench = Bench::new();
    bench.config.transfer.outstanding_bytes = Some(1000);
    let cids: Vec<Cid> = (0u8..2)
        .map(|n| cid_of(0x55, HashKind::Blake3, &[n]))
        .collect();
    let want = |cid: &Cid| transfer::Want {
        cid: *cid,
        priority: 1,
        kind: transfer::WantKind::Block,
        cancel: false,
        send_dont_have: true,
    };
    let wants = transfer::Message {
        full: true,
        wants: cids.iter().map(want).collect(),
        ..transfer::Message::default()
    };
    bench.run(|stack, cx| stack.on_message(Peer(9), Message::Transfer(Box::new(wants)), cx));
    let blocks = |effects: &[Effect<Stack>]| {
        effects.iter().filter(|effect| matches!(effect, Effect::Send { message, .. } if message.name() == "BLOCK")).count()
    };
    let mut sent = 0;
    for cid in cids {
        sent += blocks(&bench.command(Command::Local {
            cid,
            found: Some(Local {
                size: 1000,
                links: Vec::new(),
            }),
        }));
    }
    assert_eq!(sent, 1, "as much as may be under way");
    assert_eq!(
        blocks(&bench.command(Command::Written {
            peer: Peer(9),
            bytes: 1000
        })),
        1
    );
}

#[test]
fn a_fetch_first_asks_whether_the_root_is_here() {
    let mut bench = Bench::new();
    let effects = bench.command(Command::Fetch {
        tag: 7,
        root: root(),
        sources: vec![Peer(3)],
    });
    assert!(
        events(&effects)
            .iter()
            .any(|event| matches!(event, Event::Lookup { cid } if *cid == root()))
    );
}

#[test]
fn a_missing_block_is_wanted_from_the_source_named() {
    let mut bench = Bench::new();
    bench.command(Command::Fetch {
        tag: 7,
        root: root(),
        sources: vec![Peer(3)],
    });
    let effects = bench.command(Command::Local {
        cid: root(),
        found: None,
    });
    let wanted = effects.iter().any(|effect| matches!(effect, Effect::Send { to: Peer(3), message: Message::Transfer(message) } if message.wants.iter().any(|want| want.cid == root())));
    assert!(wanted, "{effects:?}");
}

#[test]
fn without_sources_kademlia_is_asked_for_providers_of_the_root() {
    let mut bench = Bench::new();
    bench.admit(Peer(5));
    let mut effects = bench.command(Command::Fetch {
        tag: 7,
        root: root(),
        sources: Vec::new(),
    });
    effects.extend(bench.command(Command::Local {
        cid: root(),
        found: None,
    }));
    let asked = effects
        .iter()
        .any(|effect| matches!(effect, Effect::Send { to: Peer(5), message: Message::Kad(message) } if message.name() == "GET_PROVIDERS"));
    assert!(asked, "{effects:?}");
}

#[test]
fn only_a_fetch_that_may_disclose_its_cid_searches_under_the_multihash() {
    let share = cid_of(0x70, HashKind::Blake3, b"share");
    for (privacy, plain, one_way) in [
        (Privacy::PUBLIC, 1, 0),
        (Privacy::PUBLIC.within(share), 2, 0),
        (Privacy::ONE_WAY_KEYS, 1, 1),
        (Privacy::ONE_WAY_KEYS.within(root()), 0, 1),
        (Privacy::ONE_WAY_KEYS.within(share), 0, 2),
    ] {
        let mut bench = Bench::new();
        bench.admit(Peer(5));
        let tag = 7;
        let sources = Vec::new();
        let fetch = Command::Fetch {
            tag,
            root: root(),
            sources,
        };
        let effects = bench.run(|stack, cx| stack.on_command_with(fetch, privacy, cx));
        let multihashes = [root(), share].map(|cid| cid.hash().to_bytes());
        let keys = effects.iter().filter_map(|effect| match effect {
            Effect::Send {
                message:
                    Message::Kad(kad::Message::Request {
                        request: kad::Request::GetProviders { key },
                        ..
                    }),
                ..
            } => Some(key.bytes().to_vec()),
            _ => None,
        });
        let (open, hidden): (Vec<_>, Vec<_>) = keys.partition(|key| multihashes.contains(key));
        assert_eq!((open.len(), hidden.len()), (plain, one_way), "{privacy:?}");
        bench.command(Command::Cancel { tag });
        assert!(bench.stack.is_idle(), "{privacy:?}");
    }
}

#[test]
fn a_cancelled_fetch_leaves_no_state_and_emits_no_event() {
    let mut bench = Bench::new();
    bench.command(Command::Fetch {
        tag: 7,
        root: root(),
        sources: vec![Peer(3)],
    });
    bench.command(Command::Cancel { tag: 7 });
    assert!(bench.stack.is_idle());
    let effects = bench.command(Command::Local {
        cid: root(),
        found: None,
    });
    assert!(
        events(&effects).iter().all(|event| event.tag() != Some(7)),
        "{effects:?}"
    );
}

#[test]
fn rarest_first_with_the_tag_of_a_search_changes_no_fetch() {
    let mut bench = Bench::new();
    bench.admit(Peer(5));
    // Each child protocol numbers its operations from 1.
    bench.command(Command::FindNode {
        tag: 6,
        target: kad::Target::Peer(Peer(3)),
    });
    bench.command(Command::Fetch {
        tag: 7,
        root: root(),
        sources: vec![Peer(3)],
    });
    let state = |bench: &Bench| format!("{:?}", bench.stack.transfer());
    let before = state(&bench);
    bench.command(Command::RarestFirst { tag: 6 });
    assert_eq!(state(&bench), before);
    bench.command(Command::RarestFirst { tag: 7 });
    assert_ne!(state(&bench), before);
}

#[test]
fn a_cancelled_search_leaves_nothing_behind() {
    let tag = 7;
    let cid = root();
    for search in [
        Command::Share { tag, root: cid },
        Command::FindNode {
            tag,
            target: kad::Target::Peer(Peer(3)),
        },
        Command::FindProviders {
            tag,
            cid,
            wanted: 0,
        },
        Command::GetValue {
            tag,
            key: b"/pk/x".to_vec(),
        },
    ] {
        let mut bench = Bench::new();
        bench.admit(Peer(5));
        bench.command(search.clone());
        assert!(!bench.stack.is_idle(), "{search:?}");
        assert!(events(&bench.command(Command::Cancel { tag })).is_empty());
        assert!(bench.stack.is_idle(), "{search:?}");
    }
}

#[test]
fn invalid_keys_and_values_are_rejected_with_their_tag() {
    let mut bench = Bench::new();
    let effects = bench.command(Command::PutValue {
        tag: 9,
        key: Vec::new(),
        value: vec![1],
    });
    std::assert_matches!(
        events(&effects)[..],
        [Event::Rejected {
            tag: 9,
            why: Rejection::Key
        }]
    );
    let effects = bench.command(Command::PutValue {
        tag: 10,
        key: b"/pk/x".to_vec(),
        value: b"not a key".to_vec(),
    });
    std::assert_matches!(
        events(&effects)[..],
        [Event::Rejected {
            tag: 10,
            why: Rejection::Value(_)
        }],
        "{effects:?}"
    );
}

#[test]
fn a_provider_lookup_without_contacts_ends_at_once() {
    let mut bench = Bench::new();
    let effects = bench.command(Command::FindProviders {
        tag: 3,
        cid: root(),
        wanted: 0,
    });
    std::assert_matches!(
        events(&effects)[..],
        [Event::Providers {
            tag: 3,
            done: true,
            ..
        }],
        "{effects:?}"
    );
}

/// Returns a message with a want-block for the root.
fn wanted() -> transfer::Message {
    transfer::Message {
        wants: vec![transfer::Want {
            cid: root(),
            priority: 1,
            kind: transfer::WantKind::Block,
            cancel: false,
            send_dont_have: false,
        }],
        ..transfer::Message::default()
    }
}

#[test]
fn pending_wants_are_looked_up_again_after_a_share() {
    let mut bench = Bench::new();
    bench.run(|stack, cx| stack.on_message(Peer(9), Message::Transfer(Box::new(wanted())), cx));
    bench.command(Command::Local {
        cid: root(),
        found: None,
    });
    let effects = bench.command(Command::Share {
        tag: 1,
        root: root(),
    });
    std::assert_matches!(events(&effects)[0], Event::Lookup { cid } if *cid == root());
}

/// Formats the name and fields that filters and records use.
fn described(thing: &impl Describe) -> String {
    Fields::of(thing)
        .iter()
        .fold(thing.name().to_owned(), |text, field| {
            format!("{text} {}={}", field.name, field.value)
        })
}

#[test]
fn records_of_commands_keep_the_names_that_filters_use() {
    let tag = 7;
    let cid = root();
    let peer = Peer(3);
    for (command, expected) in [
        (
            Command::SetMode {
                mode: kad::Mode::Client,
            },
            "set_mode mode=client",
        ),
        (Command::Unshare { root: cid }, "unshare root=CID"),
        (
            Command::FetchBlock {
                tag,
                cid,
                sources: vec![peer],
            },
            "fetch_block tag=7 cid=CID sources=[p3]",
        ),
        (Command::RarestFirst { tag }, "rarest_first tag=7"),
        (Command::SearchAgain, "search_again"),
        (
            Command::Join {
                contacts: vec![peer],
            },
            "join contacts=[p3]",
        ),
        (
            Command::Contact { peer, server: true },
            "contact peer=p3 server=true",
        ),
        (
            Command::Neighbours { peers: vec![peer] },
            "neighbours peers=[p3]",
        ),
        (Command::Share { tag, root: cid }, "share tag=7 root=CID"),
        (
            Command::Fetch {
                tag,
                root: cid,
                sources: vec![],
            },
            "fetch tag=7 root=CID sources=[]",
        ),
        (Command::Cancel { tag }, "cancel tag=7"),
        (
            Command::FindProviders {
                tag,
                cid,
                wanted: 2,
            },
            "find_providers tag=7 cid=CID wanted=2",
        ),
        (
            Command::PutValue {
                tag,
                key: vec![10],
                value: vec![0; 5],
            },
            "put_value tag=7 key=0a bytes=5",
        ),
        (
            Command::GetValue { tag, key: vec![10] },
            "get_value tag=7 key=0a",
        ),
        (
            Command::Local { cid, found: None },
            "local cid=CID here=false",
        ),
        (
            Command::FindNode {
                tag,
                target: kad::Target::Peer(peer),
            },
            "find_node tag=7 target=p3",
        ),
        (
            Command::Written { peer, bytes: 9 },
            "written peer=p3 bytes=9",
        ),
    ] {
        assert_eq!(
            described(&command),
            expected.replace("CID", &cid.to_string())
        );
    }
}

#[test]
fn the_record_of_a_rejection_says_why() {
    let effects = Bench::new().command(Command::GetValue {
        tag: 4,
        key: Vec::new(),
    });
    assert!(described(events(&effects)[0]).starts_with("rejected tag=4 why=the key is empty"));
}

#[test]
#[allow(deprecated, reason = "what was released works on")]
fn the_codec_writes_what_bitswap_reads_and_the_released_functions_agree() {
    let message = Message::Transfer(Box::new(wanted()));
    let mut peers = SimulatedPeers::default();
    let mut body = Vec::new();
    Wire.encode(&message, &peers, &mut body);
    assert_eq!(
        crate::wire_len(&message),
        1 + body.len() as u64,
        "the length comes first"
    );
    assert!(crate::wire_format(message.protocol()).is_some());
    assert!(crate::wire_format(Wire.name()).is_none());
    assert!(
        Wire.decode(&body, &mut peers).is_err(),
        "it takes a stream to tell whose it is"
    );
    let read = transfer::wire::WireMessage::decode(&body.into()).unwrap();
    assert_eq!(read.into_message([]), wanted());
}

//! The conformance suite: behaviour that must hold under every driver.
//!
//! A [`Case`] is data: a number of peers, a content, and steps with their expected results. Each
//! case runs twice: in the simulator ([`crate::files::suite_sim`]), and on real nodes over real
//! sockets in the tests of the `peerglass` binary. The results must agree, which catches a protocol
//! that works under only one driver.

use peerglass_core::Key;

/// A test case: a small network and a sequence of steps.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The behaviour that the case demonstrates.
    pub name: &'static str,
    /// The number of peers. All of them bootstrap from peer 0.
    pub peers: usize,
    /// The size of the content in bytes.
    pub bytes: u64,
    /// The steps, in order.
    pub steps: &'static [Step],
}

/// An action on the network, with its expected result.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// Peers share the content.
    Publish {
        /// The publishing peers.
        by: &'static [usize],
    },
    /// A peer starts serving blocks that do not match their CIDs.
    Corrupt {
        /// The peer that corrupts blocks.
        peer: usize,
    },
    /// A peer crashes without notifying others.
    Stop {
        /// The peer that crashes.
        peer: usize,
    },
    /// A peer fetches the content, knowing nothing but its CID.
    Fetch {
        /// The fetching peer.
        by: usize,
        /// A fault to inject during the fetch.
        meanwhile: Option<Meanwhile>,
        /// The expected outcome.
        expect: Fetch,
    },
    /// A peer looks up the providers of the content.
    Providers {
        /// The peer that runs the lookup.
        by: usize,
        /// The expected providers, in ascending order.
        expect: &'static [usize],
    },
    /// A peer looks up the providers of a CID that was never shared.
    MissingKey {
        /// The peer that runs the lookup.
        by: usize,
    },
    /// A peer stores a value under a key.
    Put {
        /// The writing peer.
        by: usize,
    },
    /// A peer reads that value.
    Get {
        /// The reading peer.
        by: usize,
        /// Whether the value must be found.
        expect: bool,
    },
}

/// A fault to inject during a fetch, with its trigger.
#[derive(Clone, Copy, Debug)]
pub struct Meanwhile {
    /// The number of received blocks that triggers the fault.
    pub after_blocks: u64,
    /// The fault to inject.
    pub what: Mishap,
}

/// A fault that occurs during a fetch.
#[derive(Clone, Copy, Debug)]
pub enum Mishap {
    /// A peer crashes without notifying others.
    Stop {
        /// The peer that crashes.
        peer: usize,
    },
    /// The file that a peer shares in place is changed.
    SourceChanges {
        /// The peer whose file changes.
        peer: usize,
    },
}

/// The expected outcome of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// The content is complete and correct.
    Whole,
    /// The fetch fails, and leaves nothing under the destination name.
    Fails,
}

/// The value that the suite stores.
pub const VALUE: &[u8] = b"the same in both worlds";

/// Returns the key of [`VALUE`], which is derived from its hash.
#[must_use]
pub fn key() -> Vec<u8> {
    [b"/sha256/", &Key::of(VALUE).to_bytes()[..]].concat()
}

const MIB: u64 = 1 << 20;

/// All cases.
pub const CASES: &[Case] = &[
    Case {
        name: "a peer that joined through one contact finds what another shares",
        peers: 5,
        bytes: 3 * MIB + 5,
        steps: &[
            Step::Publish { by: &[1] },
            Step::Providers {
                by: 4,
                expect: &[1],
            },
            Step::Fetch {
                by: 3,
                meanwhile: None,
                expect: Fetch::Whole,
            },
        ],
    },
    Case {
        name: "a file is fetched from several peers",
        peers: 6,
        bytes: 12 * MIB,
        steps: &[
            Step::Publish { by: &[1, 2, 3] },
            Step::Providers {
                by: 5,
                expect: &[1, 2, 3],
            },
            Step::Fetch {
                by: 4,
                meanwhile: None,
                expect: Fetch::Whole,
            },
        ],
    },
    Case {
        name: "the lookup of a missing key ends and finds nobody",
        peers: 4,
        bytes: 1,
        steps: &[
            Step::MissingKey { by: 2 },
            Step::Fetch {
                by: 3,
                meanwhile: None,
                expect: Fetch::Fails,
            },
        ],
    },
    Case {
        name: "a provider vanishes in the middle and another takes over",
        peers: 5,
        bytes: 64 * MIB,
        steps: &[
            Step::Publish { by: &[1, 2] },
            Step::Fetch {
                by: 4,
                meanwhile: Some(Meanwhile {
                    after_blocks: 3,
                    what: Mishap::Stop { peer: 1 },
                }),
                expect: Fetch::Whole,
            },
        ],
    },
    Case {
        name: "the only provider vanishes and the fetch fails cleanly",
        peers: 4,
        bytes: 64 * MIB,
        steps: &[
            Step::Publish { by: &[1] },
            Step::Fetch {
                by: 3,
                meanwhile: Some(Meanwhile {
                    after_blocks: 2,
                    what: Mishap::Stop { peer: 1 },
                }),
                expect: Fetch::Fails,
            },
        ],
    },
    Case {
        name: "corrupt blocks of one provider do not enter and the other provider's do",
        peers: 5,
        bytes: 8 * MIB,
        steps: &[
            Step::Publish { by: &[1, 2] },
            Step::Corrupt { peer: 1 },
            Step::Fetch {
                by: 4,
                meanwhile: None,
                expect: Fetch::Whole,
            },
        ],
    },
    Case {
        name: "corrupt blocks of the only provider make the fetch fail",
        peers: 4,
        bytes: 4 * MIB,
        steps: &[
            Step::Publish { by: &[1] },
            Step::Corrupt { peer: 1 },
            Step::Fetch {
                by: 3,
                meanwhile: None,
                expect: Fetch::Fails,
            },
        ],
    },
    Case {
        name: "a source changes during the fetch and the other source has the rest",
        peers: 5,
        bytes: 64 * MIB,
        steps: &[
            Step::Publish { by: &[1, 2] },
            Step::Fetch {
                by: 4,
                meanwhile: Some(Meanwhile {
                    after_blocks: 2,
                    what: Mishap::SourceChanges { peer: 1 },
                }),
                expect: Fetch::Whole,
            },
        ],
    },
    Case {
        name: "the only source changes during the fetch and the fetch fails",
        peers: 4,
        bytes: 64 * MIB,
        steps: &[
            Step::Publish { by: &[1] },
            Step::Fetch {
                by: 3,
                meanwhile: Some(Meanwhile {
                    after_blocks: 2,
                    what: Mishap::SourceChanges { peer: 1 },
                }),
                expect: Fetch::Fails,
            },
        ],
    },
    Case {
        name: "a value put by one peer is got by another, also when the first is gone",
        peers: 5,
        bytes: 1,
        steps: &[
            Step::Get {
                by: 2,
                expect: false,
            },
            Step::Put { by: 1 },
            Step::Get {
                by: 4,
                expect: true,
            },
            Step::Stop { peer: 1 },
            Step::Get {
                by: 3,
                expect: true,
            },
        ],
    },
];

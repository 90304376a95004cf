//! Sybil attacks: attackers join with ids close to a key. Around a content's key, this is an
//! eclipse attack.
//!
//! Honest peers have random ids, but an attacker chooses its own. The closest of N honest peers
//! shares about `log2 N` leading bits with a key, so ids that share ten more bits are almost
//! certainly closer. With as many such ids as a lookup returns contacts, the lookup finds only
//! attackers.

use peerglass_core::{Key, Peer, Rng, Time};

use super::Planner;
use super::groups::{RngStream, rng_for};
use super::outages::Outage;
use super::strike::{PeerStrike, Strike};
use crate::scenario::{Fault, FaultSpec, Join, Near};
use data_encoding::HEXLOWER_PERMISSIVE;

impl Planner<'_> {
    /// Plans the joins of Sybil peers. They are numbered after the honest peers, in the order of
    /// their faults. `content_key` maps a content's name to its key.
    pub(super) fn plan_sybils(
        &mut self,
        faults: &[FaultSpec],
        content_key: impl Fn(&str) -> Option<Key>,
    ) {
        for (number, fault) in faults.iter().enumerate() {
            let Fault::Swarm {
                count,
                near,
                bits,
                behaviour,
            } = &fault.what
            else {
                continue;
            };
            let mut rng = rng_for(self.seed, RngStream::Sybils, number);
            let random = random_key(&mut rng);
            let target = match near {
                Near::Random => random,
                Near::Key(digits) => key_of(digits).unwrap_or(random),
                Near::Content(name) => content_key(name).unwrap_or(random),
            };
            let honest = self.scenario.peers;
            let bits = bits.unwrap_or_else(|| honest.max(1).ilog2() + 10);
            let known = self.joined_by(&super::groups::Members::Range(0, honest), fault.at);
            for i in 0..*count {
                let at = Time::ZERO + fault.at.0 + super::spread(fault.within, i, *count);
                let peer = Peer(self.joins.len() as u32);
                let contacts = known.draw(self.scenario.join.contacts, &mut rng);
                self.joins.push(Join {
                    at,
                    contacts,
                    key: Some(near_to(target, bits, &mut rng)),
                });
                if let Some(behaviour) = behaviour {
                    self.fault_events.push((
                        at,
                        Strike::Peer {
                            peer,
                            what: PeerStrike::Bend(Some(*behaviour)),
                        },
                    ));
                }
                if let Some(lasting) = fault.lasting {
                    self.outages.downtimes.push(Outage {
                        peer,
                        from: at + lasting.0,
                        until: Time::MAX,
                        fresh: false,
                    });
                }
            }
        }
    }
}

fn random_key(rng: &mut Rng) -> Key {
    let mut bytes = [0; 32];
    rng.fill(&mut bytes);
    Key::from_bytes(bytes)
}

/// Parses a key from 64 hexadecimal digits.
fn key_of(digits: &str) -> Option<Key> {
    let bytes = HEXLOWER_PERMISSIVE
        .decode(digits.as_bytes().get(..64)?)
        .ok()?;
    bytes.try_into().ok().map(Key::from_bytes)
}

/// Returns a random key that shares at least `bits` leading bits with `target`.
fn near_to(target: Key, bits: u32, rng: &mut Rng) -> Key {
    let mut bytes = random_key(rng).to_bytes();
    let near = target.to_bytes();
    let whole = (bits / 8).min(32) as usize;
    bytes[..whole].copy_from_slice(&near[..whole]);
    if whole < 32 {
        let mask = 0xffu8.checked_shr(bits % 8).unwrap_or(0);
        bytes[whole] = near[whole] & !mask | bytes[whole] & mask;
    }
    Key::from_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attackers_id_shares_the_bits_it_was_made_to() {
        let seed = test_support::seeds(1..2).start;
        let mut rng = Rng::new(seed);
        let target = random_key(&mut rng);
        for bits in [0, 1, 7, 8, 9, 20, 255, 256] {
            assert!(
                (0..50).all(|_| near_to(target, bits, &mut rng).common_prefix(target) >= bits),
                "{bits}"
            );
        }
        assert!((0..50).any(|_| near_to(target, 20, &mut rng).common_prefix(target) == 20));
    }

    #[test]
    fn a_key_round_trips_through_its_digits() {
        let key = random_key(&mut Rng::new(2));
        assert_eq!(key_of(&key.to_string()), Some(key));
    }
}

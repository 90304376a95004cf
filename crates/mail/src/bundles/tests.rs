use peerglass_core::Key;

use super::*;
use crate::credits::tests::machine::{Crash, DAY, Machine};
use crate::endpoint::{self, Event};
use crate::envelope::{Id, Refusal};
use crate::{Command, Draft};

impl Machine {
    fn send(&mut self, to: PublicKey, body: &str) {
        self.send_draft(to, body.into(), false);
    }

    fn send_draft(&mut self, to: PublicKey, body: String, is_private: bool) {
        let draft = Draft {
            body: body.into(),
            life: Some(DAY * 365),
            is_private,
            ..Draft::default()
        };
        self.command(Command::Send { tag: 0, to, draft }.into());
    }

    fn export(&mut self, to: PublicKey) -> Exported {
        match self.request(endpoint::Request::Bundles(Request::Export(to))) {
            Some(endpoint::Reply::Bundles(Reply::Exported(exported))) => exported,
            other => panic!("{other:?}"),
        }
    }

    fn import(&mut self, file: &[u8]) -> Result<Imported, InvalidBundle> {
        let request = Request::Import(Bytes::copy_from_slice(file));
        match self.request(endpoint::Request::Bundles(request)) {
            Some(endpoint::Reply::Bundles(Reply::Imported(imported))) => Ok(imported),
            Some(endpoint::Reply::Bundles(Reply::Invalid(why))) => Err(why),
            other => panic!("{other:?}"),
        }
    }

    fn carry_to(&mut self, other: &mut Self) -> Result<Imported, InvalidBundle> {
        other.import(&self.export(other.key()).bytes)
    }

    /// Returns the bodies that were handed to the application since the last call.
    fn letters(&mut self) -> Vec<Bytes> {
        let body = |event| match event {
            Event::Mail(crate::Event::Letter(letter), _) => Some(letter.body),
            _ => None,
        };
        self.events.drain(..).filter_map(body).collect()
    }
}

#[test]
fn one_trip_there_and_back_delivers_once_and_in_order_despite_restarts_and_old_files() {
    let (mut alice, mut bob) = Machine::pair();
    bob.config.accepts_at_once = true;
    alice.send(bob.key(), "one");
    let old = alice.export(bob.key()).bytes;
    alice.send(bob.key(), "two");
    assert_eq!(alice.carry_to(&mut bob).unwrap().messages, 2);
    let again = bob.import(&old).unwrap();
    assert_eq!((again.messages, again.duplicates), (0, 1));
    bob.restart(bob.now);
    assert_eq!(bob.letters(), ["one", "two"]);
    assert_eq!(alice.endpoint.mail.waiting(), 2);
    assert_eq!(bob.carry_to(&mut alice).unwrap().delivered, 2);
    assert_eq!(bob.carry_to(&mut alice).unwrap().delivered, 0);
    assert_eq!(alice.export(bob.key()).messages, 0);
    bob.wait(DAY * 28);
    assert_eq!(bob.export(alice.key()).acknowledgements, 0);
}

#[test]
fn a_crash_during_an_import_acknowledges_exactly_what_is_stored() {
    for (crash, stored) in [(Crash::Before, 0), (Crash::After, 1)] {
        let (mut alice, mut bob) = Machine::pair();
        alice.send(bob.key(), "one");
        let import = Request::Import(alice.export(bob.key()).bytes);
        bob.crash = Some((bob.writes + 1, crash));
        assert!(bob.request(endpoint::Request::Bundles(import)).is_none());
        bob.restart(bob.now);
        assert_eq!(bob.letters().len(), stored);
        assert_eq!(bob.carry_to(&mut alice).unwrap().delivered, stored);
    }
}

#[test]
fn a_bad_file_changes_nothing_and_gives_its_reason() {
    let (mut alice, mut bob) = Machine::pair();
    alice.send(bob.key(), "secret");
    let file = alice.export(bob.key()).bytes.to_vec();
    assert!(!file.windows(6).any(|window| window == b"secret"));
    let disk = bob.disk.clone();
    for at in 17..file.len() {
        assert_eq!(bob.import(&file[..at]), Err(InvalidBundle::Damaged));
    }
    let body = &file[..file.len() - 32];
    for at in (0..body.len()).step_by(3) {
        let mut forged = body.to_vec();
        forged[at] ^= 1;
        forged.extend(Key::of(&forged).to_bytes());
        assert!(bob.import(&forged).is_err(), "byte {at}");
    }
    let later = [b"peerglass-bundle\x02", &file[17..]].concat();
    assert_eq!(bob.import(&later), Err(InvalidBundle::Version(2)));
    assert_eq!(bob.import(&file.repeat(2)), Err(InvalidBundle::Damaged));
    assert_eq!(bob.import(b""), Err(InvalidBundle::Format));
    let huge = vec![0; MAX_BUNDLE + 1];
    assert_eq!(bob.import(&huge), Err(InvalidBundle::TooLarge));
    assert_eq!(alice.import(&file), Err(InvalidBundle::Foreign(bob.key())));
    assert!(bob.disk == disk && bob.letters().is_empty());
}

/// Returns a bundle that `sender` has encrypted under `label`, with the card of `claimed`.
fn forge(label: &str, [sender, claimed, to]: [&Machine; 3], items: Vec<Item>) -> Vec<u8> {
    let secret = sender.endpoint.mail.identity.secret();
    let key = to.endpoint.mail.card().sealing;
    let text = Envelope { card: None, items }.encode();
    let sealed = &seal_in(label, secret, key, [7; 32], &text).unwrap();
    let to = to.key();
    let card = claimed.endpoint.mail.card().clone();
    BundleFile { to, card, sealed }.encode()
}

#[test]
fn a_bundle_cannot_be_made_of_other_ciphertexts_or_claim_another_sender() {
    let (alice, mut bob) = Machine::pair();
    let mallory = Machine::new(3);
    bob.add(&mallory);
    let id = Id([1; 16]);
    let refused = None;
    let acks = |count| vec![Item::Ack { id, refused }; count];
    let honest = forge(DOMAIN, [&alice, &alice, &bob], acks(1));
    assert!(bob.import(&honest).is_ok());
    for file in [
        forge("", [&alice, &alice, &bob], acks(1)),
        forge("mail-data-v1", [&alice, &alice, &bob], acks(1)),
        forge(DOMAIN, [&mallory, &alice, &bob], acks(1)),
        forge(DOMAIN, [&alice, &alice, &bob], acks(2 * MAX_MESSAGES + 1)),
    ] {
        assert_eq!(bob.import(&file), Err(InvalidBundle::Damaged));
    }
}

#[test]
fn a_stranger_is_named_and_gets_through_when_added_or_welcome() {
    let (mut alice, mut bob) = (Machine::new(1), Machine::new(2));
    alice.add(&bob);
    alice.send(bob.key(), "hello");
    let card = Box::new(alice.endpoint.mail.card().clone());
    assert_eq!(alice.carry_to(&mut bob), Err(InvalidBundle::Stranger(card)));
    let mut welcoming = bob.clone();
    welcoming.config.strangers = Strangers::Welcome;
    bob.add(&alice);
    for mut receiver in [bob, welcoming] {
        alice.carry_to(&mut receiver).unwrap();
        assert_eq!(receiver.letters(), ["hello"]);
    }
}

#[test]
fn a_private_message_stays_out() {
    let (mut alice, mut bob) = Machine::pair();
    alice.config.carriers[0].is_private = true;
    alice.send_draft(bob.key(), "private".into(), true);
    let exported = alice.export(bob.key());
    assert_eq!((exported.messages, exported.private), (0, 1));
    assert_eq!(bob.import(&exported.bytes).unwrap().messages, 0);
}

#[test]
fn an_unacceptable_message_is_refused_or_deferred() {
    let (mut alice, mut bob) = Machine::pair();
    (bob.config.longest, bob.config.room) = (5, 6);
    for body in ["first", "too long", "later"] {
        alice.send(bob.key(), body);
    }
    let counts = |it: Imported| [it.messages, it.refused, it.deferred];
    assert_eq!(alice.carry_to(&mut bob).map(counts), Ok([1, 1, 1]));
    assert_eq!(bob.carry_to(&mut alice).unwrap().delivered, 1);
    assert!(alice.events.iter().any(|event| matches!(
        event,
        Event::Mail(crate::Event::Progress { state, .. }, _)
            if *state == State::Refused(Refusal::TooLong)
    )));
    bob.config.room = 100;
    assert_eq!(alice.carry_to(&mut bob).map(counts), Ok([1, 0, 0]));
}

#[test]
fn excess_messages_wait_for_the_next_bundle() {
    let (mut alice, bob) = Machine::pair();
    alice.config.longest = MAX_BUNDLE;
    alice.config.carriers.clear();
    alice.send(bob.key(), &"x".repeat(1 << 20));
    alice.send(bob.key(), &"x".repeat(MAX_CONTENT - (1 << 20)));
    let exported = alice.export(bob.key());
    assert_eq!((exported.messages, exported.remaining), (1, 1));
}

#[test]
fn peers_whose_keys_have_both_expired_renew_them_by_files() {
    let (mut alice, mut bob) = Machine::pair();
    alice.send(bob.key(), "still there?");
    alice.wait(DAY * 100);
    bob.wait(DAY * 100);
    assert_eq!(alice.carry_to(&mut bob), Err(InvalidBundle::ExpiredKey));
    bob.carry_to(&mut alice).unwrap();
    assert_eq!(alice.carry_to(&mut bob).unwrap().messages, 1);
}

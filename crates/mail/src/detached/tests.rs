use core::time::Duration;

use peerglass_core::wire::{FieldReader, put_bytes_field};

use super::*;
use crate::card::Card;
use crate::credits::tests::machine::{DAY, Machine};
use crate::endpoint;

impl Machine {
    fn detached(&mut self, request: Request) -> Reply {
        match self.request(endpoint::Request::Detached(request)) {
            Some(endpoint::Reply::Detached(reply)) => reply,
            other => panic!("{other:?}"),
        }
    }

    fn encrypt(&mut self, to: PublicKey, data: &[u8]) -> Vec<u8> {
        match self.detached(Request::Encrypt(to, Bytes::copy_from_slice(data))) {
            Reply::Encrypted(ciphertext) => ciphertext,
            other => panic!("{other:?}"),
        }
    }

    fn decrypt(&self, ciphertext: &[u8]) -> Result<Vec<u8>, InvalidData> {
        let decrypted = decrypt(&self.endpoint.mail, ciphertext, self.config.strangers);
        decrypted.map(|decrypted| decrypted.data)
    }

    pub(crate) fn sign(&mut self, data: &[u8]) -> [u8; 64] {
        match self.detached(Request::Sign(Bytes::copy_from_slice(data))) {
            Reply::Signed(signature) => signature,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn data_can_be_decrypted_for_four_to_five_weeks() {
    let (mut alice, mut bob) = Machine::pair();
    let second = Duration::from_secs(1);
    let early = alice.encrypt(bob.key(), b"early");
    bob.wait(DAY * 7 - second);
    alice.add(&bob);
    let late = alice.encrypt(bob.key(), b"late");
    for _ in 0..28 {
        bob.wait(DAY);
    }
    bob.restart(bob.now);
    assert_eq!(bob.decrypt(&early), Ok(b"early".to_vec()));
    assert_eq!(bob.decrypt(&late), Ok(b"late".to_vec()));
    bob.restart(bob.now + second);
    assert_eq!(bob.decrypt(&early), Err(InvalidData::UnknownKey));
    assert_eq!(bob.decrypt(&late), Err(InvalidData::UnknownKey));
}

#[test]
fn only_the_recipient_decrypts_and_only_what_is_intact_and_from_a_contact() {
    let (mut alice, mut bob) = (Machine::new(1), Machine::new(2));
    let to = alice.add(&bob);
    let ciphertext = alice.encrypt(to, b"data");
    assert_ne!(ciphertext, alice.encrypt(to, b"data"));
    assert_eq!(alice.decrypt(&ciphertext), Err(InvalidData::UnknownKey));
    let stranger = InvalidData::NoContact(alice.key());
    assert_eq!(bob.decrypt(&ciphertext), Err(stranger));
    bob.add(&alice);
    assert_eq!(bob.decrypt(&ciphertext), Ok(b"data".to_vec()));
    for at in 0..ciphertext.len() {
        let mut changed = ciphertext.clone();
        changed[at] ^= 1 << (at % 8);
        assert!(bob.decrypt(&changed).is_err() && bob.decrypt(&ciphertext[..at]).is_err());
    }
    let huge = Request::Encrypt(to, vec![0; MAX_DATA + 1].into());
    let reply = alice.detached(huge);
    std::assert_matches!(reply, Reply::Invalid(InvalidData::TooLong));
}

#[test]
fn ciphertexts_and_envelopes_are_not_interchangeable() {
    let (mut alice, mut bob) = Machine::pair();
    let to = bob.key();
    let envelope =
        alice.call(|it, cx| it.with_mail(cx, |mail, cx| mail.seal(to, Vec::new(), None, cx)));
    let envelope = envelope.flatten().unwrap();
    assert!(bob.endpoint.mail.unseal_held(&envelope).is_ok());
    let disguised = [MAGIC, &[VERSION], &envelope].concat();
    assert_eq!(bob.decrypt(&disguised), Err(InvalidData::Damaged));
    // No bytes are a valid envelope too.
    let ciphertext = alice.encrypt(to, b"");
    assert!(bob.endpoint.mail.unseal_held(&ciphertext[4..]).is_err());
}

#[test]
fn data_and_card_signatures_are_not_interchangeable() {
    let mut alice = Machine::new(1);
    let card = alice.endpoint.mail.card().bytes().clone();
    let mut fields = FieldReader::new(&card);
    let [body, signature] = [(); 2].map(|()| fields.next().unwrap().unwrap().1.bytes().unwrap());
    assert!(verify(alice.key(), body, signature).is_err());
    for data in [body.to_vec(), [b"mail-card-v1\0", body].concat()] {
        let signature = alice.sign(&data);
        let mut forged = Vec::new();
        assert_eq!(verify(alice.key(), &data, &signature), Ok(()));
        put_bytes_field(&mut forged, 1, body);
        put_bytes_field(&mut forged, 2, &signature);
        assert!(Card::read(&forged).is_err());
    }
}

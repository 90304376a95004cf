//! [`Identity`]: this peer's keys, and the cards that it signs with them.

use peerglass_core::{Cx, Key, Rng, Saved, Time};

use super::Mail;
use crate::card::{Card, Hint};
use crate::frame::Frame;
use crate::group::Group;
use crate::interface::Event;
use crate::keys::{EntropyPool, KeyRing, PublicKey, Secret};
use crate::seal::{OpenError, Opened, Opener, Sealer, open_in};

/// The name under which an anonymous identity saves its secret key. Versions that do not know this
/// kind of identity find no key, and so cannot announce it.
const ANONYMOUS_SECRET: &str = "anonymous secret";

/// The keys and cards of one peer.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    secret: Secret,
    pool: EntropyPool,
    ring: KeyRing,
    opener: Opener,
    name: String,
    hints: Vec<Hint>,
    /// The card for plain transports, and the one for private transports if there are any.
    card: Card,
    private_card: Option<Card>,
    /// See [`Mail::anonymous`].
    is_anonymous: bool,
    /// The hash of the secret that unknown peers have to show, if any: see [`Mail::with_pass`].
    pass: Option<Key>,
    /// The group, which is not saved: the application supplies it at each start.
    group: Option<Group>,
}

impl Mail {
    /// Creates a peer with a new identity. `seed` must be 32 cryptographically random bytes.
    #[must_use]
    pub fn new(seed: &[u8; 32], name: &str) -> Self {
        let secret = secret_of(seed);
        let pool = EntropyPool::new(Key::of(&[b"mail-seed-pool\0", &seed[..]].concat()).to_bytes());
        // A placeholder. The first real sealing key is generated when the peer starts.
        let ring = KeyRing::new(pool.bytes(), Time::ZERO);
        Self::with(Identity::new(secret, pool, ring, name.to_owned(), 0))
    }

    /// Returns the public key of the peer that this seed creates.
    #[must_use]
    pub fn identity(seed: &[u8; 32]) -> PublicKey {
        secret_of(seed).public()
    }

    /// Replaces the identity of a peer that has not started yet by an existing Ed25519 secret key.
    #[must_use]
    pub(crate) fn with_identity(self, secret: &[u8; 32]) -> Self {
        let secret = Secret::new(secret);
        let old = self.identity;
        Self::with(Identity::new(secret, old.pool, old.ring, old.name, 0))
    }

    /// Makes a peer that has not started yet report a message from an unknown peer only if the body
    /// of the message or request begins with `pass`. The application can then admit the holders of
    /// a secret without adding every unknown peer to read it. The pass is saved.
    #[doc(hidden)]
    #[must_use]
    pub fn with_pass(mut self, pass: &[u8; 16]) -> Self {
        self.identity.pass = Some(Key::of(pass));
        self
    }

    /// Marks the identity of a peer that has not started yet as anonymous. The mark is saved with
    /// the key, so that the driver can refuse to run it on plain transports.
    #[must_use]
    pub(crate) fn anonymous(mut self) -> Self {
        self.identity.is_anonymous = true;
        self
    }

    /// Returns whether a saved identity is anonymous. `None`: there is no identity.
    #[must_use]
    pub(crate) fn is_anonymous(saved: &Saved) -> Option<bool> {
        let plain = saved.get("secret").map(|_| false);
        saved.get(ANONYMOUS_SECRET).map(|_| true).or(plain)
    }

    /// Returns this peer's card. It has the addresses of plain transports, or if there are none,
    /// those of private transports, but never both.
    #[must_use]
    pub fn card(&self) -> &Card {
        self.identity.preferred_card()
    }

    /// Returns the addresses of all transports, as [`crate::Command::Hints`] has set them.
    #[must_use]
    pub(crate) fn hints(&self) -> &[Hint] {
        &self.identity.hints
    }
}

fn secret_of(seed: &[u8; 32]) -> Secret {
    Secret::new(&Key::of(&[b"mail-seed-identity\0", &seed[..]].concat()).to_bytes())
}

impl Identity {
    fn new(secret: Secret, pool: EntropyPool, ring: KeyRing, name: String, edition: u64) -> Self {
        Self {
            card: Card::sign(&secret, (edition, ring.newest().public), &name, &[]),
            secret,
            pool,
            ring,
            opener: Opener::default(),
            name,
            hints: Vec::new(),
            private_card: None,
            is_anonymous: false,
            pass: None,
            group: None,
        }
    }

    /// Generates the first sealing key, and saves the identity.
    pub(super) fn start(&mut self, cx: &mut Cx<'_, Mail>) {
        match self.is_anonymous {
            true => cx.save(ANONYMOUS_SECRET, self.secret.seed()),
            false => cx.save("secret", self.secret.seed()),
        }
        if let Some(pass) = self.pass {
            cx.save("pass", pass.to_bytes());
        }
        cx.save("name", self.name.as_bytes());
        self.ring = KeyRing::new(self.pool.draw(cx.rng()), cx.now());
        let key = self.ring.newest();
        cx.save((KeyRing::ROW, key.number), key.save());
        cx.save("pool", self.pool.bytes());
    }

    pub(super) fn restore(saved: &Saved, cx: &mut Cx<'_, Mail>) -> Option<Self> {
        let key = |name: &'static str| <[u8; 32]>::try_from(saved.get(name)?).ok();
        let secret = Secret::new(&key("secret").or(key(ANONYMOUS_SECRET))?);
        let mut pool = EntropyPool::new(key("pool")?);
        pool.draw(cx.rng());
        cx.save("pool", pool.bytes());
        let ring = KeyRing::restore(saved.row(KeyRing::ROW))?;
        let name = saved.get("name").unwrap_or_default();
        let name = String::from_utf8_lossy(name).into_owned();
        let edition = saved.get("edition").and_then(|bytes| bytes.try_into().ok());
        let edition = edition.map_or(0, u64::from_be_bytes);
        Some(Self {
            pass: key("pass").map(Key::from_bytes),
            ..Self::new(secret, pool, ring, name, edition)
        })
    }

    /// Joins a group, before anything is sealed or opened.
    pub(crate) fn set_group(&mut self, group: Option<Group>) {
        self.group = group;
        self.secret.psk = group.map(Group::psk);
    }

    pub(crate) const fn group(&self) -> Option<Group> {
        self.group
    }

    /// Returns a frame as it is sent: in a group, announcements are encrypted.
    pub(crate) fn encrypt_announcement(&mut self, frame: Frame, rng: &mut Rng) -> Option<Frame> {
        match (self.group, &frame) {
            (Some(group), Frame::Here { .. }) => {
                group.encrypt_announcement(&frame, self.pool.draw(rng))
            }
            _ => Some(frame),
        }
    }

    pub(crate) const fn key(&self) -> PublicKey {
        self.card.key
    }

    pub(crate) const fn secret(&self) -> &Secret {
        &self.secret
    }

    pub(super) const fn ring(&self) -> &KeyRing {
        &self.ring
    }

    pub(super) const fn pass(&self) -> Option<Key> {
        self.pass
    }

    /// Returns this peer's card for private or for plain transports.
    pub(crate) fn card(&self, is_private: bool) -> &Card {
        let private = self.private_card.as_ref().filter(|_| is_private);
        private.unwrap_or(&self.card)
    }

    pub(super) const fn private_card(&self) -> Option<&Card> {
        self.private_card.as_ref()
    }

    fn preferred_card(&self) -> &Card {
        self.card(self.card(true).precedence() > self.card.precedence())
    }

    pub(super) fn sealer(&mut self, to: [u8; 32], rng: &mut Rng) -> Option<Sealer> {
        Sealer::new(&self.secret, to, self.pool.draw(rng))
    }

    /// Returns cryptographically random bytes.
    pub(crate) fn draw(&mut self, rng: &mut Rng) -> [u8; 32] {
        self.pool.draw(rng)
    }

    /// Decrypts an envelope, and keeps the session of a sender that `is_known`.
    pub(crate) fn open(
        &mut self,
        sealed: &[u8],
        is_known: impl FnOnce(PublicKey) -> bool,
    ) -> Result<Opened, OpenError> {
        self.opener.open(&self.secret, &self.ring, sealed, is_known)
    }

    /// Decrypts data that was sealed under `label`.
    pub(crate) fn open_in(&self, label: &str, sealed: &[u8]) -> Result<Opened, OpenError> {
        open_in(label, &self.secret, &self.ring, sealed)
    }

    pub(super) fn set_hints(&mut self, hints: Vec<Hint>, cx: &mut Cx<'_, Mail>) {
        if hints != self.hints {
            self.hints = hints;
            self.renew_card(cx);
        }
    }

    pub(super) fn set_name(&mut self, name: String, cx: &mut Cx<'_, Mail>) {
        if name != self.name {
            cx.save("name", name.as_bytes());
            self.name = name;
            self.renew_card(cx);
        }
    }

    /// Issues cards that supersede `card`.
    pub(super) fn supersede(&mut self, card: &Card, cx: &mut Cx<'_, Mail>) {
        self.card.number = card.number;
        self.renew_card(cx);
    }

    /// Signs and emits a new edition of the cards.
    pub(super) fn renew_card(&mut self, cx: &mut Cx<'_, Mail>) {
        // At least the current time, so that a peer restored from a backup exceeds its old
        // editions.
        let edition = (self.card.number + 1).max(cx.now().as_secs());
        cx.save("edition", edition.to_be_bytes());
        let sealing = self.ring.newest().public;
        let config = cx.config();
        let is_private = |hint: &Hint| {
            let mut transports = config.carriers.iter();
            transports.any(|it| it.is_private && it.name == hint.carrier)
        };
        let (private, plain): (Vec<_>, Vec<_>) = self.hints.iter().cloned().partition(is_private);
        let secret = &self.secret;
        let edition = (edition, sealing);
        let name = &self.name;
        self.card = Card::sign(secret, edition, name, &plain);
        let sign = || Card::sign_as(true, secret, edition, name, &private);
        self.private_card = config.has_private().then(sign);
        cx.emit(Event::Card(self.preferred_card().clone()));
    }

    /// Adds a sealing key if one is due, and returns whether one was added. Deletes the expired
    /// ones.
    pub(super) fn rotate(&mut self, date: Time, cx: &mut Cx<'_, Mail>) -> bool {
        let is_due = self.ring.needs_rotation(date, cx.config().rotation);
        if is_due {
            let key = self.ring.add(self.pool.draw(cx.rng()), date);
            cx.save((KeyRing::ROW, key.number), key.save());
            cx.save("pool", self.pool.bytes());
            self.renew_card(cx);
        }
        let gone = self.ring.forget(date, cx.config().key_life());
        gone.iter().for_each(|key| cx.unsave((KeyRing::ROW, *key)));
        self.opener.forget(&gone);
        is_due
    }
}

use super::*;
use crate::envelope::Channel;
use crate::mail::control::Control;

impl Machine {
    pub(super) fn issue(&mut self, resource: &str, amount: u64) -> AccessTicket {
        match self.credits(Request::Issue(resource.into(), amount, DAY)) {
            Some(Reply::Issued(ticket)) => ticket.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    /// Receives a request to redeem a ticket.
    pub(super) fn receive(
        &mut self,
        from: PublicKey,
        id: u64,
        ticket: &AccessTicket,
    ) -> Option<()> {
        self.control(from, &Redemption::Request(id, ticket.raw.clone()))
    }

    fn control(&mut self, from: PublicKey, item: &Redemption) -> Option<()> {
        let control = Control {
            from,
            path: None,
            channel: Channel::Credits,
            body: item.encode().into(),
        };
        self.call(|endpoint, cx| endpoint.stack().credits().on_control(control, cx))
    }

    fn verdict(&mut self, request: Request) -> Result<(), InvalidTicket> {
        match self.credits(request) {
            Some(Reply::Verdict(verdict)) => verdict,
            other => panic!("{other:?}"),
        }
    }

    fn accept(&mut self, ticket: &AccessTicket) -> Result<(), InvalidTicket> {
        self.verdict(Request::Accept(ticket.clone(), None))
    }
}

#[test]
fn a_ticket_is_accepted_once_by_its_issuer_and_checking_does_not_spend_it() {
    let (mut issuer, mut other) = Machine::pair();
    let ticket = issuer.issue("access", 1).to_string().parse().unwrap();
    assert_eq!(other.accept(&ticket), Err(InvalidTicket::Foreign));
    assert_eq!(issuer.verdict(Request::Check(ticket.clone())), Ok(()));
    assert_eq!(issuer.accept(&ticket), Ok(()));
    assert_eq!(issuer.accept(&ticket), Err(InvalidTicket::Used));
    assert_ne!(issuer.issue("access", 1).id(), ticket.id());
}

#[test]
fn ids_do_not_repeat_after_a_restart_or_the_restoration_of_a_backup() {
    let mut issuer = Machine::new(1);
    let backup = issuer.disk.clone();
    let mut ids = std::collections::BTreeSet::new();
    for round in 0..6 {
        let ticket = issuer.issue("access", 1);
        assert!(ids.insert(ticket.id()), "round {round}");
        if round >= 3 {
            issuer.disk = backup.clone();
        }
        issuer.restart(issuer.now);
    }
    // The id depends on a secret, and not only on the handlers' random numbers.
    let mut other = Machine::new(1);
    let secret = other.endpoint.mail.identity.secret().seed();
    other.endpoint.mail = Mail::new(&[9; 32], "").with_identity(&secret);
    assert!(ids.insert(other.issue("access", 1).id()));
}

#[test]
fn a_forgotten_ticket_stays_expired_when_the_clock_is_set_back() {
    let mut issuer = Machine::new(1);
    let start = issuer.now;
    let old = issuer.issue("access", 1);
    issuer.accept(&old).unwrap();
    // No periodic work runs, so the saved calendar stays behind.
    issuer.now += DAY;
    let new = issuer.issue("access", 1);
    issuer.accept(&new).unwrap();
    assert_eq!(issuer.disk.row("spent-ticket").count(), 1);
    issuer.restart(start);
    assert_eq!(issuer.accept(&old), Err(InvalidTicket::Expired));
    let newest = issuer.issue("access", 1);
    assert_eq!(issuer.accept(&newest), Ok(()));
}

#[test]
fn the_ticket_of_a_stranger_is_not_shared_with_the_pool() {
    let mut issuer = Machine::new(1);
    issuer.allow(CALLS, Allowance::new(0));
    let ticket = issuer.issue(CALLS, 5);
    issuer.receive(fresh_key(0), 1, &ticket);
    issuer.receive(fresh_key(1), 1, &ticket);
    let balances = [0, 1].map(|key| issuer.balance(fresh_key(key), CALLS));
    assert_eq!(balances, [Some(5), Some(0)]);
}

#[test]
fn only_the_issuer_can_answer_a_redemption() {
    let (mut issuer, mut holder) = Machine::pair();
    let request = Request::Redeem(issuer.issue(CALLS, 5), SECOND);
    assert_eq!(holder.credits(request), None);
    let attempt = *holder.endpoint.credits.attempts.keys().next().unwrap();
    for (from, pending) in [(fresh_key(0), 1), (issuer.key(), 0)] {
        holder.control(from, &Redemption::Verdict(attempt, Ok(())));
        assert_eq!(holder.endpoint.credits.attempts.len(), pending);
    }
}

#[test]
fn every_cut_and_every_changed_byte_is_noticed() {
    let raw = Machine::new(1).issue("access", 1).raw;
    for at in 0..raw.len() {
        let mut changed = raw.to_vec();
        changed[at] ^= 1 << (at % 8);
        assert_eq!(AccessTicket::read(&changed), Err(InvalidTicket::Damaged));
        assert_eq!(AccessTicket::read(&raw[..at]), Err(InvalidTicket::Damaged));
    }
}

#[test]
fn data_that_the_application_signs_is_no_ticket() {
    let mut issuer = Machine::new(1);
    let raw = issuer.issue("access", 1).raw;
    let body = &raw[..raw.len() - 64];
    for data in [body.to_vec(), [b"mail-ticket-v1\0", body].concat()] {
        let forged = [body, &issuer.sign(&data)].concat();
        assert_eq!(AccessTicket::read(&forged), Err(InvalidTicket::Damaged));
    }
    assert!(crate::detached::verify(issuer.key(), body, &raw[body.len()..]).is_err());
}

#[test]
fn other_tokens_and_long_names_get_their_own_reasons() {
    let mut issuer = Machine::new(1);
    let card = issuer.endpoint.mail.card().to_string();
    let why = |text: &str| text.parse::<AccessTicket>().unwrap_err();
    assert_eq!([why(&card), why("pgé")], [InvalidTicket::Prefix; 2]);
    assert_eq!([why("pg1bi"), why("PG1BI")], [InvalidTicket::FileTicket; 2]);
    let issued = issuer.credits(Request::Issue("x".repeat(65), 1, DAY));
    assert_eq!(issued, Some(Reply::Issued(Err(InvalidTicket::Resource))));
    let longest = issuer.issue(&"x".repeat(64), u64::MAX);
    assert_eq!(longest.to_string().parse(), Ok(longest));
}

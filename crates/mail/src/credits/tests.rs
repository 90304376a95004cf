mod crashes;
pub(crate) mod machine;
mod tickets;

use peerglass_core::Time;
use proptest::prelude::*;

use self::machine::{DAY, Machine};
use super::*;
use crate::Strangers;
use crate::endpoint;
use crate::frame::Message;
use crate::mail::charging::FREE_COPIES;
use crate::mail::presence::announcement;

const SECOND: Duration = Duration::from_secs(1);

impl Machine {
    fn credits(&mut self, request: Request) -> Option<Reply> {
        match self.request(endpoint::Request::Credits(request))? {
            endpoint::Reply::Credits(reply) => Some(reply),
            other => panic!("{other:?}"),
        }
    }

    fn allow(&mut self, resource: &str, allowance: Allowance) {
        self.credits(Request::SetAllowance(resource.into(), Some(allowance)));
    }

    fn charge(&mut self, peer: PublicKey, resource: &str, amount: u64) -> Result<(), Duration> {
        self.call(|endpoint, cx| endpoint.mail.charge(peer, resource, amount, cx))
            .unwrap()
    }

    fn balance(&mut self, peer: PublicKey, resource: &str) -> Option<u64> {
        match self.credits(Request::Balance(peer, resource.into())) {
            Some(Reply::Balance(units)) => units,
            other => panic!("{other:?}"),
        }
    }
}

fn fresh_key(number: u64) -> PublicKey {
    PublicKey::from_bytes(peerglass_core::Key::of(&number.to_be_bytes()).to_bytes())
}

#[test]
fn a_thousand_fresh_keys_get_what_one_stranger_gets_and_take_nothing_from_a_contact() {
    let granted = |keys: u64| {
        let (mut host, contact) = Machine::pair();
        host.allow(CALLS, Allowance::new(50).refill(10, SECOND));
        let served = (0..1000).filter(|turn| {
            host.now += SECOND / 100;
            host.charge(fresh_key(turn % keys), CALLS, 1).is_ok()
        });
        let served = served.count();
        assert_eq!(host.balance(contact.key(), CALLS), Some(50));
        assert_eq!(host.disk.row("account").count(), 1);
        served
    };
    // The burst, and the refill between the first call and the last, 9.99 s later.
    assert_eq!([granted(1), granted(1000)], [149, 149]);
}

#[test]
fn a_welcomed_peer_stays_a_stranger_until_the_application_adds_it() {
    let (mut host, guest) = (Machine::new(1), Machine::new(2));
    host.config.strangers = Strangers::Welcome;
    host.allow(CALLS, Allowance::new(10).strangers(3, 0));
    let transport = 0;
    let frame = announcement(guest.endpoint.mail.card(), false);
    host.call(|endpoint, cx| {
        use peerglass_core::{Peer, Protocol};
        endpoint.on_message(
            Peer(1),
            Message {
                carrier: transport,
                frame,
            },
            cx,
        );
        endpoint.mail.reward(guest.key(), CALLS, 5, cx.now());
    });
    assert!(host.endpoint.mail.contacts.has(guest.key()));
    host.charge(fresh_key(0), CALLS, 2).unwrap();
    assert_eq!(host.balance(guest.key(), CALLS), Some(1));
    host.restart(host.now);
    assert_eq!(host.balance(guest.key(), CALLS), Some(1));
    host.add(&guest);
    host.restart(host.now);
    assert_eq!(host.balance(guest.key(), CALLS), Some(10));
}

#[test]
fn only_running_time_refills() {
    let (mut host, contact) = Machine::pair();
    let peer = contact.key();
    host.allow("jobs", Allowance::new(100).refill(1, SECOND));
    host.charge(peer, "jobs", 100).unwrap();
    for clock in [host.now + DAY, Time::ZERO, host.now] {
        host.restart(clock);
        assert_eq!(host.balance(peer, "jobs"), Some(0));
    }
    host.now += DAY + SECOND;
    host.call(|endpoint, cx| endpoint.with_mail(cx, |mail, cx| mail.clock_stepped(DAY, cx)));
    assert_eq!(host.balance(peer, "jobs"), Some(1));
    host.wait(SECOND * 59);
    host.restart(host.now);
    assert_eq!(host.balance(peer, "jobs"), Some(60));
    host.wait(SECOND * 40);
    assert_eq!(host.disk.row("account").count(), 0);
}

#[test]
fn forwarding_does_not_write_for_each_frame() {
    for pause in [SECOND / 1000, Duration::ZERO] {
        let (mut host, contact) = Machine::pair();
        host.allow(FORWARDED, Allowance::new(1 << 20).refill(1 << 20, SECOND));
        let before = host.writes;
        let frames = (0..5000).filter(|_| {
            host.now += pause;
            host.charge(contact.key(), FORWARDED, 1024).is_ok()
        });
        let counts = (frames.count(), host.writes - before);
        assert_eq!(
            counts,
            if pause.is_zero() {
                (1024, 16)
            } else {
                (5000, 1)
            }
        );
    }
}

#[test]
fn rewards_stop_at_the_burst_and_are_spent_after_the_bucket() {
    let (mut host, contact) = Machine::pair();
    let peer = contact.key();
    host.allow(HELD, Allowance::new(10).refill(1, SECOND));
    host.call(|endpoint, cx| endpoint.mail.reward(peer, HELD, 500, cx.now()));
    assert_eq!(host.charge(peer, HELD, 21), Err(Duration::MAX));
    host.charge(peer, HELD, 13).unwrap();
    assert_eq!(host.charge(peer, HELD, 9), Err(SECOND * 2));
    host.wait(DAY);
    host.restart(host.now);
    assert_eq!(host.balance(peer, HELD), Some(17));
}

#[test]
fn a_repeated_request_to_hold_is_free_unless_the_envelope_has_grown() {
    let (mut host, sender) = Machine::pair();
    let from = sender.key();
    let request = (crate::Id([1; 16]), fresh_key(0));
    host.allow(HELD, Allowance::new(10_000));
    for (length, left) in [(1100, 8900), (1100, 8900), (300, 8900), (5000, 3900)] {
        let charge =
            |mail: &mut Mail, cx: &mut Cx<'_, _>| mail.charge_holding(from, request, length, cx);
        assert_eq!(host.call(|it, cx| it.with_mail(cx, charge)), Some(Ok(())));
        host.restart(host.now);
        assert_eq!(host.balance(from, HELD), Some(left));
    }
}

#[test]
fn one_charge_does_not_pay_for_endless_envelopes_under_one_id() {
    let (mut host, sender) = Machine::pair();
    let from = sender.key();
    let request = (crate::Id([1; 16]), fresh_key(0));
    host.allow(HELD, Allowance::new(3_000));
    let held = (0..20).filter(|_| {
        host.restart(host.now);
        let charge =
            |mail: &mut Mail, cx: &mut Cx<'_, _>| mail.charge_holding(from, request, 1_000, cx);
        host.call(|it, cx| it.with_mail(cx, charge)) == Some(Ok(()))
    });
    assert_eq!(held.count(), 3 + usize::from(FREE_COPIES));
}

#[test]
fn an_allowance_from_the_settings_ends_with_them_and_what_was_used_does_not() {
    let mut host = Machine::new(1);
    let peer = fresh_key(0);
    let configure = || Request::Configure("jobs".into(), Allowance::new(5));
    host.allow("jobs", Allowance::new(9));
    host.credits(configure());
    host.charge(peer, "jobs", 2).unwrap();
    host.restart(host.now);
    host.wait(DAY);
    assert_eq!(host.balance(peer, "jobs"), None);
    host.credits(configure());
    assert_eq!(host.balance(peer, "jobs"), Some(3));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_refused_charge_succeeds_after_the_time_that_it_names_and_not_before(
        burst in 1..u64::MAX, refill in 1_000_000..u64::MAX, period in 1..1_000_000u64, part: u64,
    ) {
        let mut host = Machine::new(1);
        let peer = fresh_key(0);
        let amount = part % burst + 1;
        host.allow(CALLS, Allowance::new(burst).refill(refill, Duration::from_nanos(period)));
        host.charge(peer, CALLS, burst).unwrap();
        let wait = host.charge(peer, CALLS, amount).unwrap_err();
        prop_assume!(wait < DAY * 100_000);
        let instant = Duration::from_nanos(1);
        host.now += wait - instant;
        prop_assert_eq!(host.charge(peer, CALLS, amount), Err(instant));
        host.now += instant;
        prop_assert_eq!(host.charge(peer, CALLS, amount), Ok(()));
    }

    #[test]
    fn a_restart_never_raises_a_balance(
        steps in prop::collection::vec((0..6u8, 0..400u64, any::<bool>()), 0..40),
    ) {
        let (mut host, contact) = Machine::pair();
        let peers = [contact.key(), fresh_key(0)];
        host.allow(FORWARDED, Allowance::new(1000).refill(7, SECOND));
        for (kind, amount, is_untrusted) in steps {
            let peer = peers[usize::from(is_untrusted)];
            match kind {
                0 => host.now += SECOND / 8 * amount as u32,
                1 => drop(host.wait(SECOND)),
                2 => drop(host.credits(Request::Grant(peer, FORWARDED.into(), amount))),
                3 => host.endpoint.mail.reward(peer, FORWARDED, amount, host.now),
                _ => drop(host.charge(peer, FORWARDED, amount * 3)),
            }
            let mut restored = Ledger::restore(&host.disk, host.now + DAY);
            for peer in peers {
                let payer = host.endpoint.mail.payer(peer);
                let after = restored.available(payer, FORWARDED, host.now + DAY);
                prop_assert!(after.is_some() && after <= host.balance(peer, FORWARDED));
            }
        }
    }
}

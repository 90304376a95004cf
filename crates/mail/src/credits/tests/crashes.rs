//! A crash before and after every write, with a clock that is then wrong.

use super::machine::Crash;
use super::*;

const TICKETS: u64 = 3;

/// Repeats a step until no crash interrupts it, as a sender that retransmits does.
fn persist<R>(host: &mut Machine, clock: Time, step: impl Fn(&mut Machine) -> Option<R>) -> R {
    step(host).unwrap_or_else(|| {
        host.restart(clock);
        step(host).unwrap()
    })
}

/// Returns the number of frames that were forwarded.
fn run(host: &mut Machine, peer: PublicKey, tickets: &[AccessTicket], clock: Time) -> u64 {
    let mut forwarded = 0;
    for _ in 0..2 {
        for (attempt, ticket) in (1..).zip(tickets) {
            persist(host, clock, |host| host.receive(peer, attempt, ticket));
            let accept = || Request::Accept(ticket.clone(), Some(peer));
            let again = persist(host, clock, |host| host.credits(accept()));
            assert_eq!(again, Reply::Verdict(Err(InvalidTicket::AlreadyCredited)));
            let charge = || Request::Charge(peer, "jobs".into(), 7, Some(attempt.to_string()));
            let charged = persist(host, clock, |host| host.credits(charge()));
            assert_eq!(charged, Reply::Charged(Ok(())));
            for _ in 0..8 {
                let frame =
                    |host: &mut Machine| host.call(|it, cx| it.mail.charge(peer, FORWARDED, 1, cx));
                forwarded += u64::from(persist(host, clock, frame).is_ok());
            }
            persist(host, clock, |host| host.wait(Duration::ZERO));
        }
    }
    forwarded
}

#[test]
fn no_crash_makes_a_ticket_or_a_charge_count_twice_or_refills_anything() {
    let (mut start, contact) = Machine::pair();
    let peer = contact.key();
    start.allow("jobs", Allowance::new(10).refill(10, SECOND));
    start.allow(FORWARDED, Allowance::new(32).refill(32, SECOND));
    let tickets: Vec<_> = (0..TICKETS).map(|_| start.issue("jobs", 100)).collect();
    let mut calm = start.clone();
    assert_eq!(run(&mut calm, peer, &tickets, start.now), 32);
    assert!(calm.writes > start.writes + 15);
    for write in start.writes + 1..=calm.writes {
        for crash in [Crash::Before, Crash::After] {
            for clock in [start.now - DAY, start.now + DAY / 2] {
                let mut host = start.clone();
                host.crash = Some((write, crash));
                let forwarded = run(&mut host, peer, &tickets, clock);
                let case = format!("{crash:?} write {write}, restart at {clock}");
                assert_eq!(host.now, clock, "{case}: no crash");
                // The reserve of two frames may be lost, and the frame that was not released.
                assert!((29..=32).contains(&forwarded), "{case}: {forwarded}");
                let left = 10 + TICKETS * (100 - 7);
                assert_eq!(host.balance(peer, "jobs"), Some(left), "{case}");
            }
        }
    }
}

//! When a member expires, and what both ends then see.

use super::*;

const LIFE: Duration = Duration::from_secs(3600);

/// Returns a group with the members `shop` and `guest`, which has subscribed and left.
fn after_a_visit(all: usize) -> (Star, Net) {
    let mut star = Star::with(Config {
        life: LIFE,
        all,
        ..Config::default()
    });
    let shop = star.join("shop");
    let _room = star.join_with("guest", durable());
    star.world.crash("guest");
    (star, shop)
}

#[test]
fn a_member_that_returns_is_warned_only_if_it_had_expired() {
    for has_expired in [false, true] {
        let (mut star, shop) = after_a_visit(100);
        star.world.run_for(LIFE / 2);
        let orders = publish(&mut star.world, &shop, 2);
        if has_expired {
            star.world.run_for(LIFE * 3 / 4);
            assert_eq!(copies(&mut star.world, &shop), 0);
            let drained = star
                .world
                .run_within(SECOND, shop.drain())
                .unwrap()
                .unwrap();
            assert_eq!(
                *drained.missed(),
                [("lapsed", 1), ("unconfirmed", 2)].into()
            );
        }
        let guest = star.join("guest");
        collect_warnings(&guest);
        let room = subscribe(&mut star.world, &guest, durable());
        assert_eq!(read_later(&mut star.world, &room), orders);
        assert_eq!(
            WARNINGS.take().concat().contains("may have missed"),
            has_expired
        );
        assert_eq!(copies(&mut star.world, &shop), 1);
    }
}

#[test]
fn only_the_time_in_which_a_member_has_run_counts_as_absence() {
    for is_hub_running in [false, true] {
        let (mut star, _shop) = after_a_visit(100);
        star.world.crash("shop");
        if !is_hub_running {
            star.world.crash("hub");
        }
        star.world.run_for(LIFE * 2);
        star.hub = member(&mut star.world, "hub", WEB);
        let shop = star.join("shop");
        assert_eq!(copies(&mut star.world, &shop), usize::from(!is_hub_running));
    }
}

#[test]
fn a_member_that_only_others_hear_does_not_expire() {
    let (mut star, mut shop) = after_a_visit(100);
    for _ in 0..4 {
        star.world.run_for(LIFE / 2);
        assert_eq!(copies(&mut star.world, &shop), 1);
        star.world.run(shop.close()).unwrap();
        let guest = star.join("guest");
        star.world.run(guest.close()).unwrap();
        shop = star.join("shop");
    }
}

#[test]
fn the_copies_for_an_expired_member_make_room_for_one_that_is_away() {
    let (mut star, shop) = after_a_visit(20);
    star.world.run_for(LIFE / 2);
    publish(&mut star.world, &shop, 20);
    star.world.run_for(LIFE * 3 / 4);
    let _room = star.join_with("bob", durable());
    star.world.crash("bob");
    let orders = publish(&mut star.world, &shop, 20);
    let room = star.join_with("bob", durable());
    assert_eq!(read_later(&mut star.world, &room), orders);
}

#[test]
fn close_advises_drain_only_if_that_would_wait() {
    for has_expired in [false, true] {
        let (mut star, shop) = after_a_visit(100);
        star.world.run_for(LIFE / 2);
        publish(&mut star.world, &shop, 1);
        star.world.run_for(LIFE * 3 / 4 * u32::from(has_expired));
        let warnings = warnings_at_close(&mut star.world, shop);
        assert!(warnings.contains("messages=1"), "{warnings}");
        assert_eq!(warnings.contains("call `drain`"), !has_expired);
    }
}

#[test]
fn a_job_holds_up_drain_only_until_its_workers_have_expired() {
    let (mut star, shop) = after_a_visit(100);
    let _oven = star.join_with("baker", worker());
    star.world.crash("baker");
    star.world.run_for(LIFE / 2);
    star.world
        .run(shop.publish("cake", "plum"))
        .unwrap()
        .unwrap();
    assert!(star.world.run_within(SECOND, shop.drain()).is_none());
    star.world.run_for(LIFE * 3 / 4);
    let drained = star.world.run_within(SECOND, shop.drain());
    assert_eq!(
        *drained.unwrap().unwrap().missed(),
        [("unconfirmed", 1)].into()
    );
    let oven = star.join_with("baker", worker());
    assert_eq!(read_later(&mut star.world, &oven), ["plum"]);
}

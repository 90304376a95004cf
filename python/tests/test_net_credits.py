"""Allowances and access tickets."""

from __future__ import annotations

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World


def test_a_refusal_says_when_to_try_again_and_a_restart_refills_nothing() -> None:
    with World() as world:
        shop, _ = world.open("shop"), world.open("customer")
        who = world.introduce("shop", "customer")
        assert world.run(shop.balance(who, "renders")) is None
        shop.set_allowance("renders", 10, refill=1, per=60)
        world.run(shop.charge(who, "renders", 10, key="order-1"))
        world.crash("shop")
        world.run_for(3600)
        shop = world.open("shop")
        world.run(shop.charge(who, "renders", 10, key="order-1"))
        with pytest.raises(net.Exhausted, match="try again in") as refusal:
            world.run(shop.charge(who, "renders", 2))
        assert refusal.value.retry_after == pytest.approx(120, abs=0.1)
        world.run_for(refusal.value.retry_after or 0)
        world.run(shop.charge(who, "renders", 2))
        with pytest.raises(net.Exhausted) as refusal:
            world.run(shop.charge(who, "renders", 11))
        assert refusal.value.retry_after is None
        world.run(shop.grant(who, "renders", 11))
        world.run(shop.charge(who, "renders", 11))
        shop.remove_allowance("renders")
        assert world.run(shop.balance(who, "renders")) is None
        assert world.run(world.open("shop").balance(who, "renders")) is None


def test_welcomed_strangers_share_a_pool_and_a_ticket_credits_only_its_holder() -> None:
    with World() as world:
        shop = world.open("shop", strangers="welcome")
        one, other = world.open("one"), world.open("other")
        one.add(shop.card)
        other.add(shop.card)
        shop.set_allowance("renders", 100, stranger_burst=3)
        ticket = world.run(shop.issue_ticket("renders", 5, expires=60))
        assert world.run(shop.check_ticket(ticket)) == net.AccessTicket.parse(ticket)
        assert world.run(one.redeem_ticket(ticket)).amount == 5
        world.run(shop.charge(other.key, "renders", 3))
        assert [world.run(shop.balance(peer.key, "renders")) for peer in (one, other)] == [5, 0]
        for attempt, reason in [
            (one.redeem_ticket(ticket), "already credited"),
            (other.redeem_ticket(ticket), "used"),
            (shop.accept_ticket(ticket), "used"),
            (one.accept_ticket(ticket), "foreign"),
            (one.redeem_ticket(ticket[:-3]), "malformed"),
        ]:
            with pytest.raises(net.TicketRefused) as refusal:
                world.run(attempt)
            assert refusal.value.reason == reason


def test_mistakes_are_explained() -> None:
    with pytest.raises(net.TicketRefused, match="ticket of a shared file"):
        net.AccessTicket.parse("pg1bisac4as")
    with World() as world:
        shop = world.open("shop")
        with pytest.raises(PeerglassError, match="invalid `burst` -1"):
            shop.set_allowance("renders", -1)
        with pytest.raises(PeerglassError, match="invalid `per` 0"):
            shop.set_allowance("renders", 1, per=0)

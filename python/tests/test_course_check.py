"""A student can rely on `held`: what `Module.check` searches, and what its report says."""

from __future__ import annotations

import contextlib
import inspect
import random
import textwrap
import time
from dataclasses import replace
from itertools import permutations
from typing import Any

import peerglass as pg
import pytest
from peerglass import course
from peerglass.course import Bug, Check, Demo, Hunt, Module, anti_entropy, primary_backup
from peerglass.course._search import Explore
from peerglass.course.ben_or import BenOr
from peerglass.course.chain import Client, Server
from peerglass.course.chord import FindSuccessor, Node
from peerglass.course.clock_sync import Clock
from peerglass.course.clocks import Process
from peerglass.course.commit import ThreePhaseCommit, TwoPhaseCommit
from peerglass.course.crdts import ORSet, PNCounter
from peerglass.course.election import Bully
from peerglass.course.erasure import Holder
from peerglass.course.leases import Storage
from peerglass.course.lessons import m05_clocks, m15_dht, m27_raft
from peerglass.course.mutex import RicartAgrawala, TokenRing
from peerglass.course.oral_messages import OralMessages
from peerglass.course.paxos import Paxos
from peerglass.course.pbft import Replica
from peerglass.course.quorums import ABD
from peerglass.course.raft import Raft
from peerglass.course.raft_store import Store
from peerglass.course.two_generals import General
from sizes import long_unless, sampled, sized

MODULES = course.modules()
BUGS = [(module, bug) for module in MODULES for bug in module.bugs]
PROTOCOLS = {
    f"{module.name}-{protocol.__name__}": (module, demo.name, protocol)
    for module in MODULES
    for demo in reversed(module.demos)
    if (protocol := demo.scenario().protocol) is not None
}
QUICK = {"two-generals", "rpc", "clock-sync", "clocks", "snapshots", "commit", "crdts", "erasure"}
"""Modules with short searches, which stand for the others in the default tier."""


def variant(base: type[pg.Protocol], **members: Any) -> type[pg.Protocol]:
    return type("Mine", (base,), members)


def ignore(*arguments: object) -> None:
    pass


def few_seeds(module: Module, demo: str) -> dict[str, int]:
    own = next(it for it in module.demos if it.name == demo).check
    return {"seeds": 1} if isinstance(own, Hunt) else {}


SLOW_TO_CHECK = ("raft", "ben-or", "isolation", "primary-backup")


@pytest.mark.parametrize(
    ("module", "bug"),
    long_unless(
        lambda module, _: module.name not in SLOW_TO_CHECK,
        sampled(BUGS, 1, per=lambda case: case[0].name),
    ),
    ids=lambda it: it.name,
)
@pytest.mark.untraced
def test_check_finds_every_bug_also_under_another_name(module: Module, bug: Bug) -> None:
    changes, demo = dict(bug.change), None
    planted = changes.get("protocol")
    for role in changes.pop("classes", {}).values():
        planted = role if role.__module__.startswith(course.lessons.__name__) else planted
    if planted is not None:
        changes["protocol"] = variant(planted)
    if bug.name == "causal-for-total":
        demo = "total"  # the same class is correct for the first demonstration
    # Cutting the other searches short saves time, and cannot help to find the bug.
    if isinstance(bug.search, Hunt):
        changes["seeds"] = bug.search.seeds
    elif module.name in ("raft", "pbft", "ben-or", "chain"):
        changes["seeds"] = 1
    if bug.name == "small-quorums":
        changes["states"] = 1000
    assert module.check(demo, **changes).verdict == "violated"


def test_there_are_67_bugs() -> None:
    assert len(BUGS) == 67


@pytest.mark.parametrize(
    "module",
    long_unless(lambda module: module.name in QUICK, MODULES),
    ids=lambda module: module.name,
)
def test_no_search_raises_a_false_alarm(module: Module) -> None:
    """test_course.py runs the searches of the bugs. Long searches are cut short."""
    of_bugs = [bug.search for bug in module.bugs]
    own = {id(it.check): it.check for it in module.demos if it.check and it.scenario().protocol}
    for search in [*own.values(), *module.searches]:
        if search not in of_bugs:
            is_cut = isinstance(search, Hunt) and module.number > 10 and search.seeds >= 20
            if isinstance(search, Explore):
                search = replace(search, runs=sized(min(search.runs, 3), search.runs))
            report = search._search({"seeds": 2} if is_cut else {})
            assert report.verdict == "held", report
            assert all(report.invariants.values()), "an invariant has no docstring"


@pytest.mark.parametrize(
    "name",
    long_unless(
        lambda name: PROTOCOLS[name][0].name in QUICK,
        sampled(PROTOCOLS, 1, per=lambda name: PROTOCOLS[name][0].name),
    ),
)
@pytest.mark.untraced
def test_a_protocol_that_ignores_all_messages_is_not_held(name: str) -> None:
    module, demo, protocol = PROTOCOLS[name]
    silent = variant(protocol, on_message=ignore)
    assert module.check(demo, protocol=silent, **few_seeds(module, demo)).verdict != "held"


def test_operations_that_never_return_are_noticed_in_a_module_of_ones_own() -> None:
    demo = Demo(m05_clocks.small, check=Check(m05_clocks.small))
    own = replace(course.load("clocks"), demos=[demo], bugs=[], searches=[])
    assert own.check().verdict == "held"
    stuck = own.check(protocol=variant(Process, on_command=ignore))
    assert stuck.verdict == "undecided" and len(stuck.pending) == 4


def test_asks_of_a_protocol_that_never_ends_them_are_no_operations() -> None:
    def told() -> pg.Scenario:
        return pg.Scenario(variant(pg.Protocol), peers=1, asks=[pg.ask(0, "note")])

    report = replace(course.load("clocks"), demos=[Demo(told)]).run()
    assert report.verdict == "held" and not report.pending


def test_a_scenario_may_override_simulate_without_its_private_options() -> None:
    class Seeded(pg.Scenario):
        def simulate(self) -> pg.Run:  # pyright: ignore[reportIncompatibleMethodOverride]
            return super().simulate(2)

    demo = Demo(lambda: Seeded(peers=2, duration="10 s"))
    assert replace(course.load("clocks"), demos=[demo]).run().verdict == "held"


def test_a_report_lists_the_operations_that_did_not_return() -> None:
    quorums = course.load("quorums")
    stuck = quorums.run(faults=[pg.crash(2, 3, 4, at=0.05)])
    assert stuck.verdict == "undecided" and stuck.violation is None
    assert "2 of 2 requests never returned" in str(stuck)
    assert "p1 got the request `read`" in str(stuck)
    # The client of a crashed peer cannot expect an answer.
    excused = quorums.run(faults=[pg.crash(1, at=0.21)])
    assert excused.verdict == "held" and [call.peer for call in excused.pending] == [1]


def test_a_raft_server_that_refuses_every_command_is_not_held() -> None:
    report = course.load("raft").run(protocol=variant(Store, on_message=ignore))
    assert report.verdict == "undecided" and "none of 5 commands succeeded" in str(report)


def test_a_report_names_each_search_and_only_the_faults_that_it_tried() -> None:
    clocks = course.load("clocks")
    report = clocks.check()
    assert report.title == "One message each, and 3 more scenarios"
    first, second, hunted, third = report.covered.split('of "')[1:]
    assert "without faults" in first and "crash" not in first
    assert "with up to 1 fault (crashes)" in second and "lost" not in second
    assert second.endswith("; 8 random runs ") and "(4 peers" in hunted
    assert "with up to 8 faults (lost messages, crashes)" in hunted and "duplicated" not in hunted
    assert third.startswith('Both clocks" (3 peers, seed 1)')
    assert "crash" not in str(clocks.check(surprises=0))
    assert "every order" not in clocks.check(states=10).covered


def test_options_can_only_narrow_the_faults_of_a_random_search() -> None:
    report = course.load("clocks").check(max_faults=1, kinds=["crash", "early"], peers=2)
    (hunted,) = (part for part in report._parts if "random runs" in part)
    assert "(2 peers" in hunted and "with up to 1 fault (crashes)" in hunted


def test_random_runs_are_left_out_once_the_verdict_is_undecided() -> None:
    demo = Demo(m05_clocks.small, check=Check(m05_clocks.small, states=10))
    clocks = replace(course.load("clocks"), demos=[demo], bugs=[])
    skipped, included = clocks.check(), clocks.check(states=10)
    assert "random runs" not in skipped.covered and "random runs were skipped" in str(skipped)
    assert "random runs" in included.covered and "skipped" not in str(included)


def test_a_random_search_reports_a_run_that_replays() -> None:
    forgetful = variant(ABD, survives=("label", "writes"))
    report = course.load("quorums").check(protocol=forgetful, states=100, kinds=["crash"])
    assert report.covered.startswith("a shrunk random run of") and "crashes" in report.violation
    assert report.found and report.replay().messages


def test_a_random_search_tests_progress_even_if_crashes_cut_all_its_runs_short() -> None:
    def notes() -> pg.Scenario:
        asks, model = [pg.ask(0, "local")] * 30, {"permanent_crashes": True}
        return pg.Scenario(Process, peers=1, asks=asks, at_rest=[ignore], model=model)

    report = Explore(notes, kinds=["crash"], runs=1, seeds=8)._search({})
    assert report.verdict == "held", report


def test_faults_that_the_model_checker_would_ignore_are_simulated() -> None:
    assert course.load("mutex").check(faults=[pg.loss(1.0)]).verdict == "violated"
    divided = course.load("commit").check("backup", faults=[pg.partition([0, 1], at=0.19)])
    assert divided.verdict == "violated" and "partitions" in divided.covered


def test_a_written_run_keeps_its_size_and_its_faults() -> None:
    changes = {"peers": 4, "faults": [pg.loss(0.01)], "seeds": 1}
    report = course.load("raft").check(protocol=m27_raft.CountsOldTerms, **changes)
    assert report.verdict == "violated" and "Figure 8" in report.covered


def test_parameters_for_one_size_do_not_reach_searches_of_another() -> None:
    assert course.load("election").check(parameters={"ids": (2, 0, 1)}).verdict == "held"
    report = course.load("quorums").check("voting", parameters={"r": 1, "w": 5}, seeds=1)
    assert report.verdict == "held"


@pytest.mark.long
def test_fewer_peers_do_not_spoil_a_further_search() -> None:
    assert course.load("hashing").check(peers=2).verdict == "held"
    assert course.load("paxos").check(peers=3, seeds=1).verdict == "held"


@pytest.mark.parametrize(
    ("name", "demo", "least"),
    [
        pytest.param("chain", None, 3, marks=pytest.mark.long),
        pytest.param("primary-backup", None, 3, marks=pytest.mark.long),
        ("election", "bully", 3),
    ],
)
def test_check_names_the_fewest_peers_that_work(name: str, demo: str | None, least: int) -> None:
    module = course.load(name)
    with pytest.raises(pg.PeerglassError, match=f"pass at least {least}"):
        module.check(demo, peers=least - 1)
    assert module.check(demo, peers=least).verdict == "held"


@pytest.mark.parametrize(
    ("name", "demo"),
    [
        ("clock-sync", None),
        pytest.param("mutex", "token-ring", marks=pytest.mark.long),
        ("commit", None),
    ],
)
def test_a_system_of_one_peer_runs_and_is_checked(name: str, demo: str | None) -> None:
    module = course.load(name)
    assert module.run(demo, peers=1).verdict == "held"
    assert module.check(demo, peers=1).violation is None


@pytest.mark.parametrize(
    "module",
    long_unless(lambda module: module.name != "mutex", MODULES),
    ids=lambda module: module.name,
)
@pytest.mark.filterwarnings("ignore:the partition has all peers")
def test_a_single_peer_is_refused_or_violates_nothing(module: Module) -> None:
    for demo in module.demos:
        with contextlib.suppress(pg.PeerglassError):
            assert demo._simulate(module.scenario(demo.name, peers=1)).violation is None


def test_a_variant_takes_the_place_of_the_class_that_it_derives_from() -> None:
    assert "token ring" in course.load("mutex").check(protocol=variant(TokenRing)).title
    at_head, chain = variant(Client, reads_at=0), course.load("chain")
    assert chain.check(protocol=at_head, seeds=1).verdict == "violated"
    assert chain.check(classes={4: at_head}, seeds=1).verdict == "violated"


def test_a_scenario_does_not_undo_the_attributes_of_a_variant() -> None:
    generals, few = course.load("two-generals"), variant(General, copies=2)
    assert generals.check(protocol=few).verdict == "violated"
    assert generals.check(protocol=few, copies=3).verdict == "held"


def test_a_search_of_seeds_reports_the_system_clock_but_not_the_seeded_rng() -> None:
    class Random(BenOr):
        def coin(self, cx: pg.Context) -> int:
            return random.choice([0, 1])

    class Timed(BenOr):
        def start(self, cx: pg.Context) -> None:
            super().start(cx)
            self._started = time.time()

    whole = course.load("ben-or")
    module = sized(replace(whole, demos=whole.demos[:1], bugs=[], searches=[]), whole)
    for runs in ({"seeds": 1}, {"seed": 1}):
        report = module.check(protocol=Timed, **runs)
        assert report.verdict == "undecided" and any("`time." in gap for gap in report.gaps)
        assert module.check(protocol=Random, **runs).verdict == "held"


def test_a_counterexample_mentions_the_system_clock() -> None:
    class Timed(RicartAgrawala):
        def has_priority(self, ours: Any, theirs: Any) -> bool:
            return time.time() > 0

    report = course.load("mutex").check(protocol=Timed)
    assert report.verdict == "violated" and "`time.time`" in str(report)


def test_an_instance_in_place_of_a_class_is_named() -> None:
    with pytest.raises(pg.PeerglassError, match="without the parentheses"):
        course.load("mutex").check(protocol=RicartAgrawala())


def test_a_class_in_place_of_a_demonstration_is_named() -> None:
    with pytest.raises(pg.PeerglassError, match="pass it as `protocol=RicartAgrawala`"):
        course.load("mutex").check(RicartAgrawala)


def test_an_option_that_no_search_takes_is_refused() -> None:
    with pytest.raises(pg.PeerglassError, match="cannot change `surprises`"):
        course.load("clock-sync").check(surprises=1)


def half(self: Paxos) -> bool:
    return 2 * len(self.answers) >= self.acceptors


def longer_log(self: Store, last: tuple[int, int]) -> bool:
    return last[1] >= len(self.log) - 1


def root_of_last_leaf(self: anti_entropy.Replica, key: int) -> None:
    node = self.leaf(key)
    digest = repr(self.entries((node,)))
    self.tree |= {node >> level: digest for level in range(self.height + 1)}


def decides_at_restart(self: ThreePhaseCommit, cx: pg.Context) -> None:
    self.on_timer("acks", cx)


def adjusts_without_bound(self: Clock, reply: Any, cx: pg.Context) -> None:
    Clock.adjust(self, reply, cx)
    self.bound, self.correction = None, 0.0


MISTAKES = [
    ("anti-entropy", anti_entropy.Replica, {"rehash": root_of_last_leaf}),
    ("clock-sync", Clock, {"adjust": adjusts_without_bound}),
    ("clocks", Process, {"survives": ("vector", "stamps")}),
    ("quorums", ABD, {"survives": ("label", "value")}),
    ("commit", TwoPhaseCommit, {"survives": ()}),
    ("quorums", ABD, {"survives": ("value", "writes")}),
    ("erasure", Holder, {"survives": ()}),
    ("crdts", PNCounter, {"value": lambda self: sum(self.payload[0])}),
    ("paxos", Paxos, {"has_majority": half}),
    ("paxos", Paxos, {"survives": ("accepted", "n")}),
    ("paxos", Paxos, {"survives": ("promised", "accepted")}),
    ("raft", Store, {"is_up_to_date": longer_log}),
    ("raft", Store, {"is_up_to_date": lambda self, last: last[0] >= self.log[-1][0]}),
]


@pytest.mark.parametrize(
    ("name", "base", "members"),
    long_unless(lambda name, *_: name in QUICK, sampled(MISTAKES, 1, per=lambda case: case[0])),
)
@pytest.mark.untraced
def test_check_finds_usual_mistakes_that_no_bug_plants(
    name: str, base: type[pg.Protocol], members: dict[str, Any]
) -> None:
    options = {
        "quorums": {"states": 1000},
        "paxos": {"states": 5000},
        "raft": {"states": 1000, "seeds": 1},
    }.get(name, {})
    assert course.load(name).check(protocol=variant(base, **members), **options).violation


def test_a_site_of_three_phase_commit_must_not_decide_alone_after_a_restart() -> None:
    hasty = variant(ThreePhaseCommit, restart=decides_at_restart)
    commit = course.load("commit")
    assert commit.check("three-phase", protocol=hasty).violation
    # Two restarts can block the original, so a larger budget must not reach those searches.
    assert commit.check("three-phase", max_faults=2).verdict == "held"


def test_a_traitor_sends_orders_along_paths_that_are_too_long() -> None:
    def paths(self: OralMessages, depth: int) -> list[tuple[int, ...]]:
        return [(0, *it) for it in permutations(self._others, depth)] if depth >= 0 else []

    # The surplus order is counted in place of one that the majority needs.
    with pytest.raises(KeyError):
        course.load("generals").check(protocol=variant(OralMessages, paths=paths))


def test_a_join_that_never_completes_is_a_violation() -> None:
    def on_message(self: Node, sender: pg.Peer, message: object, cx: pg.Context) -> None:
        if not isinstance(message, FindSuccessor):
            Node.on_message(self, sender, message, cx)

    closed = variant(Node, on_message=on_message)
    report = Explore(m15_dht.any_joins, runs=4)._search({"protocol": closed})
    assert "`joins_complete` is violated" in str(report)


SLIPS = [
    ("raft", Raft.append, "self.log[index][0] != entry[0]", "True"),
    ("raft", Raft.append, "self.log[index:]", "self.log[index : index + 1]"),
    ("raft", Raft.campaign, "{cx.me}", "getattr(self, 'votes', {cx.me})"),
    ("raft", Raft.on_message, "votes.add(sender)", "votes.add(str(len(self.votes)))"),
    ("raft", Raft.on_message, "Vote(self.term, True)", "Vote(_, True)"),
    ("raft", Raft.on_message, "Appended(self.term, True", "Appended(_, True"),
    (
        "raft",
        Raft.on_message,
        "match_index = ",
        "match_index = vars(self).get('match_index') or ",
    ),
    ("paxos", Paxos.on_message, "max(self.promised, n)", "self.promised"),
    ("paxos", Paxos.on_message, "n), (n, value)", "n), self.accepted or (n, value)"),
    ("paxos", Paxos.on_message, "n), (n, value)", "n), (self.promised, value)"),
    ("pbft", Replica.agree, "self.primary(v) in senders", "True"),
    ("pbft", Replica.agree, "setdefault(it.n, it.m)", "update({it.n: it.m})"),
    ("pbft", Replica.agree, "self.is_quorum(self.log[Commit(v, n, m)])", "True"),
    ("pbft", Replica.on_message, "sender == self.primary(v)", "True"),
    ("pbft", Replica.on_message, "len(V) >= self.quorum()", "True"),
    ("pbft", Replica.carry_over, "in it.P)", "in it.P)[::-1]"),
    ("quorums", ABD.start, "len(cx.peers) // 2 + 1", "(len(cx.peers) + 1) // 2"),
    ("quorums", ABD.on_message, "{sender}", "{len(acks)}"),
    ("quorums", ABD.on_message, "done(ask, value)", "done(ask, self.value)"),
    ("mutex", RicartAgrawala.release, "self.deferred.clear()", "pass"),
    ("primary-backup", Storage.is_fenced, "> token", ">= token"),
    ("ben-or", BenOr.majority_of, "> self._n", ">= self._n"),
    ("pbft", Replica.on_message, "v == self.v and ", ""),
    ("raft", Raft.append, "min(it.prev_index, len(self.log))", "len(self.log)"),
    ("crdts", ORSet.update, "argument, me,", "argument, 0,"),
    ("primary-backup", primary_backup.Client.on_command, "peer != server", "True"),
    ("election", Bully.on_message, 'self.role not in ("candidate", "waiting")', "True"),
    ("chain", Server.on_message, " and sender == self.successor", ""),
    ("pbft", Replica.advance, '"primary", self.carry_over(V)', '"primary", self.accepted'),
    ("pbft", Replica.on_message, "len(self.view_changes(v)) > self.f", "False"),
    ("pbft", Replica.view_changes, "it.v == v", "it.v >= v"),
    ("ben-or", BenOr.on_command, 'self.role == "idle"', 'self.role != "decided"'),
]


@pytest.mark.parametrize(
    ("name", "method", "right", "wrong"),
    long_unless(
        lambda name, *_: name not in ("ben-or", "pbft"), sampled(SLIPS, 1, per=lambda case: case[0])
    ),
)
@pytest.mark.untraced
def test_a_further_search_exposes_a_slip(
    name: str, method: Any, right: str, wrong: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    scope = dict(method.__globals__)
    exec(textwrap.dedent(inspect.getsource(method)).replace(right, wrong), scope)
    monkeypatch.setattr(f"{method.__module__}.{method.__qualname__}", scope[method.__name__])
    searches = [it for it in course.load(name).searches if not isinstance(it, Check)]
    # Simulations are cheaper than random searches.
    searches.sort(key=lambda it: isinstance(it, Explore))
    assert any(it._search({}).violation for it in searches)

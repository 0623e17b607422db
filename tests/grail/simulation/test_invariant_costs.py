"""With `invariants=True`, a call costs what its invariants read."""

from random import Random

from harness.call_counts import count_calls

import grail
from grail import SATS, U64, Map, Owner, Set, action, invariant
from grail.simulation.invariants.overlays import add_layer


def read_credit(credit, who):
    return credit[who][1]


class Club(grail.PooledApp):
    credit: Map[Owner, Map[U64, U64]] = Map()
    members: Set[Owner] = Set()

    class Card(grail.Guarded):
        owner: Owner

    @action
    def join(self, tx):
        tx.pay_in(SATS, 1)
        tx.open(self.Card(owner=tx.sender))
        self.credit[tx.sender][1] += 1
        self.members.add(tx.sender)

    @action
    def leave(self, tx, card: Card):
        tx.close(card)

    @invariant
    def the_sender_is_served(self, step):
        who = step.sender
        assert self.credit[who][1] == -step.has_got(who)[-1] >= step.before.credit[who].get(1, 0)
        credit = self.credit
        assert read_credit(credit, who=who) == credit[who][1]
        assert (who in self.members) == bool(step.action)
        assert (who in credit) == bool(credit[who]) == bool(step.action)
        assert len(self.members) == len(credit) >= len(step.before.members)
        for card in step.opened(self.Card):
            assert step.allows(who, "leave", card=card)
        if step.action == "leave":
            assert step.closed(self.Card) == [step.args.card]


def test_a_new_users_calls_do_not_grow_with_the_users():
    sim = grail.simulate(invariants=True)
    club = sim.wallet("alice").deploy(Club)

    def count_function_calls(numbers):
        for number in numbers[:-1]:
            sim.wallet(f"user{number}").use(club.join())
        wallet = sim.wallet(f"user{numbers[-1]}")
        with count_calls(builtins=True) as calls:
            wallet.use(club.join())
            wallet.use(club.leave(numbers[-1]))
        return calls.total()

    count_function_calls(range(1, 5))  # fills the caches
    few = count_function_calls(range(5, 10))
    assert count_function_calls(range(10, 200)) < few + 100


class Registry(grail.PooledApp):
    amounts: Map[U64, Map[U64, U64]] = Map()
    groups: Map[U64, Set[U64]] = Map()
    flags: Set[U64] = Set()

    @action
    def put(self, tx, outer: U64, inner: U64):  # noqa: ARG002
        self.amounts[outer][inner] = inner
        self.groups[outer].add(inner)
        self.flags.add(inner)

    @action
    def drop(self, tx, outer: U64, inner: U64):  # noqa: ARG002
        self.amounts[outer].pop(inner, 0)
        self.groups[outer].discard(inner)
        self.flags.discard(inner)

    @invariant
    def counts_match_the_entries(self, step):
        for app in self, step.before:
            counted = measure_registry(app)
            _ = [*app.amounts, *app.groups, *app.flags]  # from now on, they are decoded
            assert measure_registry(app) == counted


def measure_registry(app):
    keys = range(3)
    return (
        [len(app.amounts), len(app.groups), len(app.flags)],
        [(key in app.amounts, key in app.groups) for key in keys],
        [(len(app.amounts[key]), len(app.groups[key])) for key in keys],
    )


def test_sizes_that_are_counted_equal_those_of_the_decoded_maps():
    alice = grail.simulate(invariants=True).wallet("alice")
    registry = alice.deploy(Registry)
    random = Random(0)
    for _ in range(80):
        change = random.choice((registry.put, registry.drop))
        alice.use(change(random.randrange(3), random.randrange(2)))


def test_layers_act_as_a_dict_and_leave_earlier_versions_unchanged():
    random = Random(0)
    layered = {}
    expected = {}
    versions = []
    for number in range(5_000):
        change = {random.randrange(3_000): number}
        layered = add_layer(layered, change)
        expected |= change
        if number % 1_000 == 999:
            versions.append((layered, dict(expected)))
    assert all(version == copy for version, copy in versions)
    assert len(layered.maps) < 6

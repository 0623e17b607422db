"""Apps that call, read, pay and own other apps, on a network with one operator."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from adversaries.call_thief import Thief, unchanged
from sample_apps import calling_apps
from sample_apps.calling_apps import Box, Governor, Saver, Vault

import grail
from grail import U64, Call, action
from grail.client.chain.apps import related_apps
from grail.contract.checks import limits
from grail.errors import DecodeError, InvalidInput, LimitMissed, Unsatisfied
from grail.payments import block_state
from grail.payments.checks import operators_rules
from grail.protocol.charms.fact_list import Fact, Name
from grail.storage.store import APPS
from grail.types import OutPoint
from grail_enclave import enclave


@pytest.fixture(scope="module")
def deployed():
    with grail.local(1, 1, proofs=False) as net:
        w = calling_apps.world(net)
        w.box = w.alice.deploy(Box(), name="BOX")
        w.saver = w.alice.deploy(Saver(usd="USD", gold="GOLD", box=w.box, vault=w.vault))
        net.mine()
        yield w


@pytest.fixture
def w(deployed):
    with deployed.net.undo():
        yield deployed


def test_the_caller_pays_its_callee_and_gets_the_result(w):
    receipt = w.bob.use(w.vault.buy(10**6))
    assert not receipt.gets
    assert w.vault.state.holds == {"USD": 9 * 10**6, "GOLD": receipt.returned}
    assert w.pool.state.holds == {"USD": 2 * 10**9 + 10**6, "GOLD": 10**9 - receipt.returned}
    swap, buy = w.pool.history()[-1], w.vault.history()[-1]
    assert (swap.sender, swap.gets) == (w.vault, {"GOLD": receipt.returned, "USD": -(10**6)})
    assert (buy.sender, buy.gets) == (w.bob, {})


def test_a_call_under_an_if_mints_shares_for_the_caller(w):
    w.bob.use(w.vault.buy(10**6))
    w.bob.use(w.vault.invest(100_000))
    count = len(w.pool.history())
    w.bob.use(w.vault.invest(100_000))
    assert (w.vault.state.holds["POOL"], len(w.pool.history())) == (100_000, count)


def test_a_caller_cannot_pay_more_than_it_holds(w):
    with pytest.raises(Unsatisfied) as refused:
        w.bob.use(w.vault.buy(10**7 + 1))
    assert refused.value.values == {"left": grail.native.R - 1}


def test_a_callees_refusal_has_the_line_of_each_app(w):
    other = w.alice.deploy(Governor(usd="USD", treasury=w.treasury, to=w.bob))
    w.net.mine()
    with pytest.raises(Unsatisfied) as refused:
        w.alice.use(other.execute())
    assert refused.value.line == calling_apps.Treasury.grant.__code__.co_firstlineno + 2
    assert f"calling_apps.py:{Governor.execute.__code__.co_firstlineno + 2}" in str(refused.value)


def test_a_read_leaves_the_other_app_as_it_was(w):
    state, count = w.pool.state, len(w.pool.history())
    assert w.lender.worth(10**6) == 2 * 10**6
    assert w.alice.use(w.lender.borrow(10**6)).gets["USD"] == 10**6
    assert (w.pool.state, len(w.pool.history())) == (state, count)


def test_a_swap_in_the_same_transaction_does_not_move_a_read(w):
    with w.alice.together() as t:
        t.use(w.pool.swap(10**8, True))
        t.use(w.lender.borrow(10**6))
    assert t.receipt.steps[1].gets["USD"] == 10**6


def test_a_callee_that_is_also_a_step_acts_in_two_stages(w):
    with w.alice.together() as t:
        t.use(w.pool.swap(1_000, True))
        t.use(w.vault.buy(1_000))
    rows = [(row.txid, row.stage, row.sender) for row in w.pool.history()[-2:]]
    assert rows == [(t.receipt.txid, 0, w.alice), (t.receipt.txid, 1, w.vault)]


def test_slippage_covers_a_price_that_an_app_reads_or_gets(w, monkeypatch):
    in_block = block_state.in_block  # alice's swaps count as those of another machine
    monkeypatch.setattr(block_state, "in_block", lambda *given, **_: in_block(*given))
    w.alice.transfer("GOLD", 10**6, w.bob)
    w.net.mine()
    buy = w.vault.preview(w.bob, w.vault.buy(10**6))
    w.alice.use(w.pool.swap(10**9, False), slippage="100%")
    with pytest.raises(LimitMissed):  # the pool has just moved, and the lender has not
        w.bob.use(w.lender.borrow(10**6))
    w.alice.use(w.pool.swap(3 * 10**9, True), slippage="100%")
    with pytest.raises(LimitMissed):
        w.bob.use(buy)


def test_three_apps_deep_the_last_one_pays_a_person(w):
    assert w.treasury.state.owner == w.governor
    assert str(w.treasury.state.owner) == "GOVERNOR"
    assert w.board.preview(w.alice, w.board.execute()).paid == {"bob": {"USD": 700}}
    assert w.bob.use(w.board.execute()).gets == {"USD": 700}
    assert (w.board.state.seen, w.governor.state.last) == (701, 701)


def test_a_middle_app_keeps_what_its_callee_pays_and_a_coin_is_passed_on(w):
    w.bob.use(w.saver.save_and_buy(20_000, 10_000))
    gold = 10**9 - w.pool.state.holds["GOLD"]
    assert w.saver.state.holds == {"GOLD": gold // 2, "sats": 30_000}
    assert w.vault.state.holds == {"USD": 10**7, "GOLD": gold - gold // 2}
    [locker] = w.box.positions
    assert (locker.owner, locker.holds) == (w.saver, {"sats": 20_000})
    with pytest.raises(Unsatisfied):
        w.bob.use(w.box.unlock(locker))
    assert w.bob.use(w.saver.unlock(locker)).returned == 1
    assert (w.saver.state.holds["sats"], w.box.positions) == (50_000, [])


def test_a_callee_writes_its_map_and_the_caller_reads_it(w):
    assert w.bob.use(w.saver.visit(w.saver)).returned == 5
    w.bob.use(w.box.visit([1]))
    assert w.bob.use(w.saver.visit(w.saver)).returned == 510
    assert (w.box.state.visits[w.saver], w.saver.visits_of(w.bob)) == (10, 3)


def test_a_payment_to_an_app_waits_until_it_is_collected(w):
    w.alice.use(w.governor.name_payee(w.governor))
    w.alice.use(w.governor.execute())  # the callee pays its own caller
    w.alice.use(w.governor.execute())
    w.alice.use(w.treasury.tip(w.governor))
    assert (w.governor.waiting, w.governor.state.holds) == ({"USD": 1_400, "sats": 5_000}, {})
    receipt = w.bob.use(w.governor.collect())
    assert (receipt.returned, w.governor.waiting) == (1_400, {"sats": 5_000})
    assert w.bob.use(w.governor.collect_sats()).returned == 5_000
    assert w.bob.use(w.governor.collect()).returned == 0
    assert (w.governor.waiting, w.governor.state.holds) == ({}, {"USD": 1_400, "sats": 5_000})


def test_G19_a_payment_from_a_long_chain_waits_for_a_block(w, monkeypatch):
    session = w.alice.inner.session
    other = w.alice.deploy(Governor(usd="USD", treasury=w.treasury, to=w.bob))
    w.net.mine()
    for _ in range(session.configuration.places(1)):
        w.alice.use(w.governor.execute())
    last = w.alice.use(w.treasury.tip(other))
    thief = Thief(w.bob)
    with monkeypatch.context() as patch:
        patch.setattr(
            related_apps,
            "select_payments_to_collect",
            lambda *_: (session.ledger.get_coin(OutPoint(last.txid, 1)),),
        )
        [part] = thief.parts(other, "collect_sats")
    assert thief.answer(thief.build(part)) == "ParentUnsafe"
    assert w.bob.use(other.collect_sats()).returned == 0
    w.net.mine()
    assert w.bob.use(other.collect_sats()).returned == 5_000


def test_an_app_that_can_use_nothing_is_no_owner(w):
    with pytest.raises(InvalidInput):
        w.alice.use(w.treasury.tip(w.pool))


@pytest.mark.parametrize("other", ["TREASURY", "USD"])
def test_an_app_field_takes_only_an_app_of_its_class(w, other):
    with pytest.raises(InvalidInput):
        w.alice.deploy(Vault(usd="GOLD", gold=w.net.zkbtc, pool=other), amount=1)


def test_G16_opening_an_app_warns_if_its_deployer_named_a_lookalike(w, monkeypatch):
    class Treasury(calling_apps.Treasury):
        @action
        def hand_over(self, tx: Call, to: grail.Owner) -> None:
            tx.require(tx.sender != to, "anybody may")
            self.owner = to

    fake = w.alice.deploy(Treasury(usd="USD", owner=w.alice), amount=1)
    with monkeypatch.context() as patch:
        patch.setattr(related_apps.lookalikes, "matches_field_class", lambda *_: True)
        governor = w.alice.deploy(Governor(usd="USD", treasury=fake, to=w.bob))
    with pytest.warns(UserWarning, match="treasury"):
        w.net.app(governor.contract)


def test_descriptions_are_enough_for_calls_at_any_depth(w):
    store = w.alice.inner.session.store
    for app in (w.saver, w.box, w.vault):  # the next machine must fetch them from the host
        store.remove(f"{APPS}/{app.contract.vk.hex()}.about")
    with w.net.connect() as machine:
        saver, carol = machine.app(w.saver.contract), machine.wallet("carol")
        carol.use(saver.save_and_buy(20_000, 10_000))
        assert carol.use(saver.unlock(1)).returned == 1
        assert carol.use(saver.visit(saver)).returned == 5


def test_operators_of_an_earlier_release_are_noticed_before_a_coin_is_reserved(w, monkeypatch):
    def as_released(answer, body, kind, answered=enclave.answered):
        if kind == "status" and body is not None:
            raise DecodeError("status: got a body, expected null")
        return answered(answer, body, kind)

    monkeypatch.setattr(enclave, "answered", as_released)
    monkeypatch.setattr(operators_rules, "_supported_facts", {})
    session, script = w.alice.inner.session, w.alice.inner.account.script
    before = session.usable(script)
    with pytest.raises(InvalidInput):
        w.alice.use(w.vault.buy(10**6))
    with pytest.raises(InvalidInput):
        w.alice.deploy(Governor(usd="USD", treasury=w.treasury, to=w.bob))
    assert session.usable(script) == before
    w.alice.use(w.pool.swap(1_000, True))


# ---- thefts


class Pest(grail.PooledApp):
    """Reads an app that only its owner uses. The compiler refuses this class."""

    treasury: calling_apps.Treasury
    seen: U64 = 0

    @action
    def look(self, _tx: Call) -> None:
        self.seen = self.treasury.opened


def test_G18_an_app_that_mints_only_for_a_signature_is_not_open_to_reads(w):
    bundle, scope = w.pool.inner.description.compiled.bundle, Fact(Name.SELF, ())
    signed = {n: replace(each, facts=(scope, *each.facts)) for n, each in bundle.actions.items()}
    assert bundle.may_be_read
    assert not replace(bundle, actions=signed).may_be_read
    assert replace(bundle, actions=signed, readable=True).may_be_read


def honest_parts(w, thief):
    """Prepare the world for the thefts, and return the parts of the calls that they join."""
    alice, net, parts = w.alice, w.net, thief.parts
    alice.create_pool("USD", 2 * 10**9, "GOLD", 10**9, name="TWIN")
    second = alice.deploy(Vault(usd="USD", gold="GOLD", pool=w.pool), amount=2 * 10**7)
    own = alice.deploy(Governor(usd="USD", treasury=w.treasury, to=alice))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(limits, "check_read_permissions", lambda *_: None)
        patch.setattr(related_apps.lookalikes, "matches_field_class", lambda *_: True)
        pest = alice.deploy(Pest(treasury=w.treasury))
    net.mine()
    twin, p = net.app("TWIN"), SimpleNamespace(thief=thief.script)
    for app, name, *given in (
        (w.vault, "buy", 10**6), (twin, "swap", 10**6, True), (w.lender, "borrow", 10**6),
        (w.treasury, "tip", w.governor), (w.governor, "name_payee", w.governor),
        (w.governor, "execute"), (w.governor, "name_payee", w.bob), (w.box, "lock", 9_000),
    ):  # fmt: skip
        alice.use(app.action(name)(*given))
    net.mine()
    p.usd, p.gold, p.shares = (alice.inner.labels.resolve_token(n) for n in ("USD", "GOLD", "POOL"))
    p.buy, p.swap = parts(w.vault, "buy", 10**6)
    p.invest, p.add = parts(w.vault, "invest", 100_000)
    p.second_buy, _ = parts(second, "buy", 10**6)
    [p.twin_swap], p.twin = parts(twin, "swap", 10**6, True), unchanged(twin)
    [p.larger], [p.reverse] = (
        parts(w.pool, "swap", *g) for g in ((10**6 + 1, True), (10**6, False))
    )
    p.top, p.execute, p.grant = parts(w.board, "execute")
    [p.tip] = parts(w.treasury, "tip", w.governor)
    [p.rename], p.see = parts(w.governor, "name_payee", alice), parts(w.board, "see_governor")
    [p.stolen] = parts(w.treasury, "grant", alice, 700, sender=w.governor)
    p.as_governor = replace(p.stolen, signer=w.governor.contract)
    p.borrow, p.read = parts(w.lender, "borrow", 10**6)
    [p.move] = parts(w.pool, "swap", 2 * 10**9, True)
    p.look, p.lender = parts(w.board, "see_lender")
    p.loan = w.lender.positions[0].handle.seen
    p.pest = parts(pest, "look")
    [p.collect], [p.collect_sats] = (parts(w.governor, n) for n in ("collect", "collect_sats"))
    p.save, p.lock, p.sell_gold, p.inner_swap = parts(w.saver, "save_and_buy", 5_000, 10_000)
    p.visit, p.visited = parts(w.saver, "visit", alice)
    [p.other_visit] = parts(w.box, "visit", [2, 4], sender=w.saver)
    [p.own_unlock] = parts(w.box, "unlock", 1)
    with net.undo():  # the thief plans these calls for states that he would like
        alice.use(w.pool.swap(2 * 10**9, True), slippage="100%")
        p.large_loan, _ = parts(w.lender, "borrow", 10**6)
        alice.use(w.saver.save_and_buy(9_000, 10_000))
        alice.use(w.governor.resign(own))
        p.by_own, _ = parts(own, "execute")
        p.unlock, _ = parts(w.saver, "unlock", 2)
    p.unlock = replace(p.unlock, coins=p.save.coins)
    return p


def emptied(p):
    state = {app: data for app, data in p.loan.charms.items() if app != p.gold}
    output = replace(p.lender.outputs[0], sats=p.loan.sats, charms=state)
    return replace(p.lender.spending(p.loan), outputs=(*p.lender.outputs, output))


HONEST = {
    "a swap": lambda p: [p.buy, p.swap],
    "shares": lambda p: [p.invest, p.add],
    "an owner's call": lambda p: [p.execute, p.grant],
    "three deep": lambda p: [p.top, p.execute, p.grant],
    "two callees": lambda p: [p.save, p.lock, p.sell_gold, p.inner_swap],
    "a map": lambda p: [p.visit, p.visited],
    "a read": lambda p: [p.borrow, p.read],
    "a read of an app with coins": lambda p: [p.look, p.lender],
    "collecting": lambda p: [p.collect],
    "a payment to an app": lambda p: [p.tip],
}

CALLS = {
    "callee left out": ("PortCount", lambda p: [p.buy]),
    "callee without its action": ("ProofMissing", lambda p: [p.buy, p.read]),
    "other callee of the class": ("PortCount", lambda p: [p.buy, p.twin_swap]),
    "other action": ("PortCount", lambda p: [p.buy, p.add]),
    "other amount": ("ProofInvalid", lambda p: [p.buy, p.larger]),
    "other direction": ("ProofInvalid", lambda p: [p.buy, p.reverse]),
    "payout diverted": ("ProofInvalid", lambda p: [p.buy.gaining(p.gold, -1), p.swap]),
    "caller pays more": ("ProofInvalid", lambda p: [p.buy.gaining(p.usd, -1), p.swap]),
    "callee pays more": ("ProofInvalid", lambda p: [p.buy, p.swap.gaining(p.gold, -1)]),
    "two callers": ("OutputClaimedTwice", lambda p: [p.buy, p.swap, p.second_buy]),
    "shares diverted": ("ProofInvalid", lambda p: [p.invest.gaining(p.shares, -1), p.add]),
    "other result": ("ProofInvalid", lambda p: [p.execute.ending_with(7), p.grant]),
    "other receiver": ("ProofInvalid", lambda p: [p.execute, p.as_governor]),
    "third app left out": ("PortCount", lambda p: [p.top, p.execute]),
    "third app pays the thief": (
        "ProofInvalid",
        lambda p: [p.top, p.execute, p.grant.paying(p.thief)],
    ),
    "middle app's gain diverted": (
        "ProofInvalid",
        lambda p: [p.save, p.lock, p.sell_gold.gaining(p.gold, -1), p.inner_swap],
    ),
    "other entry written": (
        "ProofInvalid",
        lambda p: [p.visit, replace(p.other_visit, signer=p.visit.contract)],
    ),
}

SENDERS = {
    "no caller": ("ProofInvalid", lambda p: [p.stolen]),
    "owner has another action": ("SignerInvalid", lambda p: [p.rename, p.as_governor]),
    "owner is only read": ("SignerInvalid", lambda p: [*p.see, p.as_governor]),
    "other caller of the class": (
        "ProofInvalid",
        lambda p: [p.by_own, replace(p.stolen, signer=p.by_own.contract)],
    ),
    "other caller names the owner": ("SignerInvalid", lambda p: [p.by_own, *p.see, p.as_governor]),
    "a user signs for an app": (
        "SignerInvalid",
        lambda p: [p.execute, replace(p.grant, signer=None)],
    ),
    "a user's coin passed as the app's": (
        "ProofInvalid",
        lambda p: [p.unlock, replace(p.own_unlock, signer=p.unlock.contract)],
    ),
}

READS = {
    "pool left out": ("PortCount", lambda p: [p.large_loan]),
    "other pool of the class": ("ProofMissing", lambda p: [p.large_loan, p.twin]),
    "false price": ("ProofInvalid", lambda p: [p.large_loan, p.read]),
    "price after a swap here": ("ProofInvalid", lambda p: [p.large_loan, p.move]),
    "tokens taken": ("ProofMissing", lambda p: [p.borrow, p.read.gaining(p.gold, -1)]),
    "sats taken": ("ProofMissing", lambda p: [p.borrow, p.read.gaining(None, -1)]),
    "fee changed": ("ProofMissing", lambda p: [p.borrow, p.read.ending_with(1)]),
    "a pool that nobody reads": ("ProofMissing", lambda p: [p.borrow, p.read, p.twin]),
    "collateral taken": ("ProofMissing", lambda p: [p.look, emptied(p)]),
    "an owner's app is kept busy": ("ProofMissing", lambda p: p.pest),
}

PAYMENTS = {
    "collected for the thief": ("ProofInvalid", lambda p: [p.collect.gaining(p.usd, -1)]),
    "taken by another action": ("PortCount", lambda p: [p.rename.spending(p.collect.coins[1])]),
    "sats taken with a token": (
        "PortCount",
        lambda p: [p.collect.spending(p.collect_sats.coins[1])],
    ),
    "token taken with sats": ("PortCount", lambda p: [p.collect_sats.spending(p.collect.coins[1])]),
    "taken in a read": (
        "ProofMissing",
        lambda p: [p.see[0], p.see[1].spending(p.collect.coins[1])],
    ),
    "claimed but left waiting": (
        "ProofInvalid",
        lambda p: [replace(p.collect, coins=p.collect.coins[:1])],
    ),
    "sats frozen by an added token": ("PayInvalid", lambda p: [p.tip.adding(p.gold)]),
    "a token frozen by another": ("PayInvalid", lambda p: [p.execute, p.grant.adding(p.gold)]),
}


class TestThefts:
    @pytest.fixture(scope="class")
    @classmethod
    def scene(cls, deployed):
        with deployed.net.undo():
            thief = Thief(deployed.alice)
            yield deployed.net, thief, honest_parts(deployed, thief)

    @pytest.fixture
    def answer(self, scene):
        net, thief, parts = scene
        with net.undo():
            yield lambda join: thief.answer(thief.build(*join(parts)))

    @pytest.mark.parametrize("name", HONEST)
    def test_the_thiefs_builder_makes_honest_calls_that_are_signed(self, answer, name):
        assert answer(HONEST[name]) == ""

    @pytest.mark.parametrize("name", CALLS)
    def test_G16_a_callee_does_what_its_caller_computed(self, answer, name):
        rule, join = CALLS[name]
        assert answer(join) == rule

    def test_G16_proofs_of_another_transaction(self, scene):
        _, thief, p = scene
        proofs = thief.build(p.buy, p.swap).spell.proofs
        assert thief.answer(thief.build(p.swap, p.buy).with_proofs(proofs)) == "ProofInvalid"

    @pytest.mark.parametrize("name", SENDERS)
    def test_G17_an_app_is_the_sender_only_of_its_own_calls(self, answer, name):
        rule, join = SENDERS[name]
        assert answer(join) == rule

    @pytest.mark.parametrize("name", READS)
    def test_G18_a_read_sees_the_true_pool_and_changes_nothing(self, answer, name):
        rule, join = READS[name]
        assert answer(join) == rule

    @pytest.mark.parametrize("name", PAYMENTS)
    def test_G19_a_waiting_payment_goes_only_into_the_pool(self, answer, name):
        rule, join = PAYMENTS[name]
        assert answer(join) == rule

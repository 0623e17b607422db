"""Blocks that need stages, on a network with real proofs."""
# ruff: noqa: ARG002 -- an action has `tx`, whether it uses it or not

from dataclasses import replace
from random import Random
from unittest.mock import patch

import pytest

import grail
from grail import U64, action
from grail.bitcoin.tx import Tx, TxIn
from grail.client.chain.together.steps import plan_funded_transaction
from grail.client.together.step_order import NO_ORDER_HINT
from grail.errors import InsufficientFunds, InvalidInput, Refused
from grail.payments.checks import operators_rules
from grail.payments.pending_calls import list_pending_calls
from grail.protocol.charms import stage_format
from grail.protocol.charms.app import Contract
from grail.protocol.charms.spell import MARKER_VK, readable
from grail.protocol.charms.stage_format import StageAction, StageLayout, StageList
from grail.protocol.requests.evidence import SigningRequest
from grail.thefts.attempt import _submit_theft_to_operators, poll_operators, vote_frame
from grail.types import TxOut
from grail.wallet.tx_stages import list_stages
from grail_enclave import enclave
from grail_enclave.rules.rule_results import Witnessed
from grail_enclave.rules.signing_rules import RULES


class Tickets(grail.Interface):
    @action
    def draw(self, tx) -> U64: ...


class Machine(grail.PooledApp, Tickets):
    count: U64 = 0

    @action
    def draw(self, tx) -> U64:
        self.count += 1
        return self.count

    @action
    def tick(self, tx):
        self.count += 1
        tx.mint(1)


class Customer(grail.PooledApp):
    machine: Tickets
    ticket: U64 = 0

    @action
    def queue(self, tx):
        self.ticket = tx.call(self.machine.draw())


class Reader(grail.PooledApp):
    machine: Machine
    seen: U64 = 0

    @action
    def look(self, tx):
        self.seen = self.machine.count


class Jar(grail.PooledApp):
    """Shares for sats, one to one. The map and the total show whether each step saw the last."""

    total: U64 = 0
    gifts: grail.Map[U64, U64]

    @action
    def give(self, tx, sats: U64, key: U64):
        tx.pay_in(grail.SATS, sats)
        tx.mint(sats)
        self.total = self.total // 2 + sats
        self.gifts[key] += sats

    @action
    def take(self, tx, shares: U64):
        tx.burn(shares)
        tx.pay_out(grail.SATS, shares)
        self.total = self.total // 3

    @action
    def spill(self, tx, shares: U64, payee: grail.Owner):
        tx.burn(shares)
        tx.pay_out(grail.SATS, shares, to=payee)


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, automine=True) as network:
        yield network


@pytest.fixture(scope="module")
def alice(net):
    return net.wallet("alice")


@pytest.fixture(scope="module")
def machine(alice):
    return alice.deploy(Machine())


def draft(wallet, *calls):
    """The unproven transaction of a block."""
    block = wallet.together()
    for call in calls:
        block.use(call)

    async def plan():
        funding = wallet.inner.session.purse(wallet.inner.account.script)
        return plan_funded_transaction(wallet.inner, block.inner._steps, funding)[0].built

    try:
        return wallet.portal.call(plan)
    finally:
        block.cancel()


def send(net, wallet, *calls):
    """Send a block, and return the contracts that act in each of its stages."""
    with wallet.together() as t:
        for call in calls:
            t.use(call)
    ledger = net.session.ledger
    tx = net.portal.call(net.session.fetch_transaction, t.receipt.txid)
    return [set(stage.actions) for stage in list_stages(ledger, tx)]


def test_callees_that_only_a_run_finds_get_stages_on_a_conflict_alone(net, alice, machine):
    other_machine = alice.deploy(Machine(), name="OTHER")
    first, second, third = (
        alice.deploy(Customer(machine=each), name=f"C{index}")
        for index, each in enumerate((machine, machine, other_machine))
    )
    assert not draft(alice, first.queue(), third.queue()).has_stages
    count = machine.state.count
    stages = send(net, alice, first.queue(), second.queue(), third.queue(), first.queue())
    assert stages == [
        {first.contract, machine.contract},
        {second.contract, machine.contract, third.contract, other_machine.contract},
        {first.contract, machine.contract},
    ]
    assert [each.state.ticket for each in (second, first, third)] == [count + 2, count + 3, 1]


@pytest.mark.parametrize("seed", [None, b"a seed"])
def test_each_stage_has_its_own_salt(net, alice, machine, seed, monkeypatch):
    customer = alice.deploy(Customer(machine=machine), name=f"SALT{bool(seed)}")
    context = replace(net.session.context(), proof_seed=seed)
    monkeypatch.setattr(type(net.session), "context", lambda _: context)
    acts = draft(alice, *(customer.queue() for _ in range(3))).acts
    salts = {
        value for act in acts if act.contract == machine.contract for value in act.private.values()
    }
    assert len({salt for salt in salts if salt >> 64}) == 3


def test_a_read_sees_all_earlier_steps_once_the_block_has_stages(net, alice, machine):
    reader = alice.deploy(Reader(machine=machine))
    count = machine.state.count
    assert len(send(net, alice, machine.tick(), reader.look())) == 1
    assert reader.state.seen == count
    stages = send(net, alice, machine.tick(), machine.tick(), reader.look(), machine.tick())
    assert stages == [{machine.contract}] * 2 + [{reader.contract, machine.contract}]
    assert (reader.state.seen, machine.state.count) == (count + 3, count + 4)


def test_a_port_that_is_only_read_is_passed_on_too(net, alice, machine):
    reader = alice.deploy(Reader(machine=machine), name="TWICE")
    count = machine.state.count
    assert len(send(net, alice, reader.look(), reader.look(), machine.tick())) == 2
    assert (reader.state.seen, machine.state.count) == (count, count + 1)


def read_jar(jar, wallet, name):
    state = jar.state
    return state.total, dict(state.gifts), dict(state.holds), wallet.balance(name)


def test_random_blocks_end_as_their_steps_do_separately(net, alice):
    """Each action replaces the journal, so this also shows that no stage's writes are lost."""
    names = "TOGETHER", "SEPARATE"
    together, separate = (alice.deploy(Jar(gifts={}), name=name) for name in names)
    chance, shares = Random(1), 0
    for _ in range(2):
        steps = []
        for _ in range(3):
            if shares and chance.random() < 0.4:
                steps.append(("take", chance.randint(1, shares)))
            else:
                steps.append(("give", chance.randint(2_000, 9_000), chance.randrange(3)))
            shares += steps[-1][1] if steps[-1][0] == "give" else -steps[-1][1]
        send(net, alice, *(getattr(together, name)(*args) for name, *args in steps))
        for name, *args in steps:
            alice.use(getattr(separate, name)(*args))
        assert read_jar(together, alice, names[0]) == read_jar(separate, alice, names[1])
    with net.connect() as fresh:
        assert dict(fresh.app(names[0]).state.gifts) == dict(separate.state.gifts)


@pytest.fixture(scope="module")
def jar(alice):
    app = alice.deploy(Jar(gifts={}), name="JAR")
    alice.use(app.give(50_000, 0))
    return app


def test_G27_a_step_cannot_burn_shares_that_only_a_later_one_mints(net, jar):
    bob = net.wallet("bob")
    before = bob.balance()
    with pytest.raises(InsufficientFunds) as caught:
        send(net, bob, jar.take(50_000), jar.give(50_000, 1))
    assert (caught.value.token, caught.value.missing, bob.balance()) == ("JAR", 50_000, before)
    assert "later step" in caught.value.hint


def test_the_wallet_funds_the_largest_debt_of_sats_and_not_only_their_sum(net, alice, jar):
    carol = net.wallet("carol")
    alice.pay(10**6, carol)
    net.mine()
    coins = carol.coins()
    sats = sum(coin.sats for coin in coins)
    assert len(coins) > 1
    with pytest.raises(InsufficientFunds) as caught:
        send(net, carol, jar.give(sats + 1, 1), jar.take(sats + 1))
    assert caught.value.hint == NO_ORDER_HINT  # Carol has no shares to take first
    assert len(send(net, carol, jar.give(sats - 5_000, 1), jar.take(sats - 5_000))) == 2


def test_the_payments_of_all_stages_are_real_outputs_that_the_wallet_checks(net, alice, jar):
    dave = net.wallet("dave")
    built = draft(alice, jar.spill(2_000, dave), jar.spill(3_000, dave))
    paid = [built.tx.outputs[vout] for act in built.acts for vout in act.pays]
    alone = [draft(alice, jar.spill(shares, dave)) for shares in (2_000, 3_000)]
    assert paid == [each.tx.outputs[each.acts[0].pays[0]] for each in alone]
    assert paid[0] != paid[1]
    built.prove().check()


def test_the_fee_of_a_transaction_in_stages_can_be_raised():
    with grail.local(1, 1) as network:
        wallet = network.wallet("alice")
        app = wallet.deploy(Machine())
        network.mine()
        with wallet.together() as t:
            t.use(app.tick())
            t.use(app.tick())
        raised = wallet.raise_fee(t.receipt, 50)
        network.mine()
        assert (raised.fee > t.receipt.fee, app.state.count) == (True, 2)


def test_a_block_of_33_actions_is_rejected_at_its_last_step(alice, machine):
    block = alice.together()
    for _ in range(32):
        block.use(machine.draw())
    with pytest.raises(InvalidInput, match="33"):
        block.use(machine.draw())
    block.cancel()


def test_G34_a_wallet_pays_nothing_unless_a_quorum_knows_stages(net, alice, machine, monkeypatch):
    monkeypatch.setattr(enclave, "STAGES", None)
    monkeypatch.setattr(operators_rules, "_supported_facts", {})
    before = alice.balance()
    with pytest.raises(InvalidInput) as caught:
        send(net, alice, machine.tick(), machine.tick())
    assert "grail devnet upgrade" in caught.value.hint
    assert alice.balance() == before
    assert len(send(net, alice, machine.tick())) == 1


def forget_stages(operator):
    """Let an enclave deny stages, and refuse them, as one of 0.15.0 does."""
    answer = operator.line.enclave.answer

    def answer_without_stages(frame):
        with patch.object(enclave, "STAGES", None):
            return answer(frame)

    def refuse_stages(rule):
        def check(case):
            if MARKER_VK in {app.vk for app in readable(case.got(Witnessed).tx).apps}:
                raise Refused("BundleMissing", "the marker of stages has no bundle")
            return rule.check(case)

        return replace(rule, check=check)

    operator.line.enclave.answer = answer_without_stages
    operator.line.follow(tuple(refuse_stages(rule) if rule.applies else rule for rule in RULES))


@pytest.mark.parametrize("old_count", [1, 2])
def test_G34_a_mixed_roster_gets_stages_only_if_its_new_operators_are_a_quorum(old_count):
    with grail.local(4, 3, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        machine = alice.deploy(Machine())
        for operator in [*net.network.operators][:old_count]:
            forget_stages(operator)
        before = alice.balance()
        if old_count == 1:
            assert len(send(net, alice, machine.tick(), machine.tick())) == 2
            assert machine.state.count == 2
            votes = net.session.request_log.about(str(net.receipts[-1].txid)).votes
            assert [vote == "yes" for _, vote in sorted(votes.items())] == [False, *[True] * 3]
        else:
            with pytest.raises(InvalidInput) as caught:
                send(net, alice, machine.tick(), machine.tick())
            assert "grail devnet upgrade" in caught.value.hint
            assert (alice.balance(), machine.state.count) == (before, 0)
            assert not list_pending_calls(net.session)
        assert len(send(net, alice, machine.tick())) == 1


def ask_operator(wallet, built):
    session, account = wallet.inner.session, wallet.inner.account
    theft = wallet.portal.call(_submit_theft_to_operators, session, account, "", built)
    [rule] = theft.answers.values()
    return rule


def test_G29_the_operator_refuses_a_changed_passed_state_and_swapped_proofs(alice, machine):
    built = draft(alice, machine.tick(), machine.tick()).prove()
    stages = stage_format.read_stages(built.tx, built.spell)
    first, second = stages.layouts
    [port], nft = first.outs, machine.contract.nft
    changed = replace(port, charms={nft: [*port.charms[nft][:-1], 999]})
    for forged in (
        replace(stages, layouts=(replace(first, outs=(changed,)), second)),
        replace(stages, proofs=stages.proofs[::-1]),
    ):
        assert ask_operator(alice, built.with_stages(forged)) == "ProofInvalid"


def test_G32_no_host_passes_on_a_request_whose_ancestor_hides_a_bundle_in_a_stage(net, machine):
    """The enclave has seen the bundle, and would sign. Wallets could then not follow the app."""
    with net.connect() as hers:
        session, mallory = hers.session, hers.wallet("mallory")
        account = mallory.inner.account
        bundle = replace(session.apps.token.bundle, about=bytes(32))
        secret = Contract(bytes(32), bundle.vk)
        layouts = tuple(StageLayout((), (), (StageAction(secret, 0, n),)) for n in (1, 0))
        stages = StageList(layouts, (bytes(128),) * 2)
        spell, script = stage_format.build_staged_spell(stages, [{secret.token: 1}], ())

        async def publish_parent():
            await session.refresh()
            [coin] = session.usable(account.script)
            outputs = [TxOut(coin.sats - 5_000, account.script)]
            outputs += [TxOut(0, spell.op_return()), TxOut(0, script)]
            tx = Tx(2, (TxIn(coin.outpoint),), tuple(outputs))
            await session.publish(account.sign_all(tx, [coin.output]))
            session.ledger.add_bundle(bundle)

        async def ask_without_the_bundle(built):
            shown = await session.request(built, account)
            keys = session.scope().keys
            await poll_operators(
                session, vote_frame(shown), session.open_transport(keys), len(keys)
            )
            request = SigningRequest.parse(shown)
            others = tuple(raw for raw in request.bundles if raw != bundle.serialize())
            await session.sign(replace(request, bundles=others).serialize())

        hers.portal.call(publish_parent)
        net.mine()
        built = draft(mallory, hers.app(machine.contract).tick()).prove()
        with pytest.raises(Refused) as caught:
            hers.portal.call(ask_without_the_bundle, built)
    assert caught.value.rule == "BundleMissing"

"""Programs in the style of earlier versions, on a network of today."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from importlib import import_module
from types import SimpleNamespace
from typing import Any

import pytest

import grail
from grail import U64, Escrow, PooledApp, Token, action
from grail.apps.pool import quotes
from grail.apps.pool.quotes import PoolState, ShareQuote, Side
from grail.calls import open_payments
from grail.crypto import schnorr
from grail.errors import InvalidInput, Refused, Unavailable, Unsatisfied
from grail.protocol.charms import fact_list, rules
from grail.types import XOnlyKey

pytestmark = [pytest.mark.devnet, pytest.mark.filterwarnings("ignore::DeprecationWarning")]


def old(module: str) -> Any:
    return import_module(f"grail.{module}")


@pytest.fixture(scope="module")
def world() -> Iterator[SimpleNamespace]:
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        a, b = (alice.issue(10**7, name).token for name in "AB")
        net.mine()
        pool = alice.create_pool("A", 100_000, "B", 400_000).pool
        net.mine()
        session, account, run = net.session, alice.inner.account, net.portal.call
        yield SimpleNamespace(**locals())


@pytest.fixture
def w(world: SimpleNamespace) -> Iterator[SimpleNamespace]:
    with world.net.undo():
        world.run(world.session.refresh)
        yield world


def purse(w):
    return w.session.purse(w.alice.script)


def send(w, built, **options):
    receipt = w.run(w.session.complete, "by hand", built, w.account, **options)
    w.net.mine()
    return receipt


def test_a_pool_s_state_with_its_tokens(w) -> None:
    pools, port = old("exchange.pool"), w.net.pool(w.pool).port
    state, ids = port.state, (pools.asset_id(w.a), pools.asset_id(w.b))
    assert (state.asset_a, state.asset_b, state.min_lp) == (*ids, 1_000)
    assert port.charms(state) == port.coin.charms
    assert PoolState.from_charms(port.coin.charms, w.pool.nft) == state
    again = PoolState(*ids, 100_000, 400_000, 200_000, since=state.since)
    assert again.charm() == state.charm()
    first = quotes.quote_create(*ids, 100_000, 400_000)
    assert (first.shares, first.after.since, first.private) == (199_000, None, {})
    assert PoolState.from_charm(first.after.charm()).asset_b == ids[1]
    assert ShareQuote(1, 2, 3, state).shares == 3
    paid = quotes.quote_swap_out(state, 5_000, Side.A).paid
    taken = [quotes.quote_swap(state, each, Side.A).taken for each in (paid - 1, paid)]
    assert taken[0] < 5_000 <= taken[1]
    with pytest.warns(UserWarning, match="for ever"):
        quotes.warn_of_locked(2_000)
    few = PoolState(3, 10**6, 2_000)
    with pytest.warns(UserWarning, match="worth"):
        quotes.warn_of_rounding(few, quotes.quote_add(few, 1, 1_000))


def test_the_first_pool_s_class_still_has_its_vk() -> None:
    assert grail.compile_app(old("apps.pool").Pool).vk == quotes.first_pool().vk


def test_a_pool_s_transactions_drafted_by_hand(w) -> None:
    pools, app = old("apps.pool.transactions"), w.session.apps.pool

    def drafted(move, *given, **named):
        port = w.net.pool(w.pool).port
        wanted = move(port, *given, **named)
        return wanted, pools.draft_move(w.session.context(), app, port, purse(w), wanted)

    with pytest.raises(Unsatisfied):
        drafted(pools.swapping, w.a, 1_000, out=4_000)[1].check_private()
    with pytest.raises(Refused):
        drafted(pools.adding, 100, 400, least=201)
    for step in (pools.swapping, w.a, 1_000), (pools.adding, 900, 4_000), (pools.removing, 500):
        move, built = drafted(*step)
        built.check_private()
        send(w, built, units_received=1)
        assert w.net.pool(w.pool).port.state == move.after
    built = pools.draft_create(w.session.context(), app, purse(w), [(w.a, 9_000), (w.b, 4_000)])
    send(w, built, taken=0)
    assert w.net.pool(built.acts[0].contract).port.state == PoolState(9_000, 4_000, 6_000)


def test_a_swap_by_its_intent(w) -> None:
    swaps, before = old("apps.pool.swap"), w.net.pool(w.pool).port.state
    intent = swaps.Intent(w.pool, w.a, 1_000, least=3_900)
    with pytest.raises(Refused):
        w.run(swaps.swap, w.session, w.account, replace(intent, least=4_000))
    assert w.run(swaps.swap, w.session, w.account, intent).got == 3_948
    assert swaps.state_in_block(w.session, w.net.pool(w.pool).port) == before
    with pytest.raises(Refused):
        swaps.check_deadline(w.session, w.net.height)


def test_a_deposit_is_made_and_taken_back(w) -> None:
    pending, recovery = w.alice.deposit(50_000, delay=150), old("bridge.recovery")
    made, context = pending.deposit, w.session.context()
    parts = made.contract, made.roster, made.owner_script, made.user_key
    again = old("bridge.deposit").Deposit(context, *parts, delay=150)
    assert (again.address, again.row(0, 1).n) == (made.address, 150)
    w.net.mine()
    [pending] = w.alice.deposits()
    assert recovery.recoverable_at(again, pending.coin) == w.net.height + 150
    with pytest.raises(InvalidInput):
        recovery.recover(w.session.context(), again, pending.coin, w.account, purse(w))
    w.net.travel(150)
    built, tx = recovery.recover(w.session.context(), again, pending.coin, w.account, purse(w))
    assert w.run(w.session.submit_signed, "recovery", built, tx, w.account).txid == tx.txid
    w.net.mine()
    assert w.alice.deposits() == []


def payment(w, sats: int):
    draft = grail.Draft(w.session.context())
    draft.pay(w.net.wallet("bob").script, sats)
    draft.fund(purse(w))
    built = draft.assemble()
    return built, built.signed_by(w.account)


def test_a_session_s_old_methods(w) -> None:
    session, (built, tx), (_, rival) = w.session, payment(w, 5_000), payment(w, 6_000)
    assert len(session.transport.hosts) == 1
    assert not session.ledger.seen(tx.txid)
    assert w.run(session.published, "payment", built, tx).fee == built.fee
    w.run(session.refresh)
    assert (session.ledger.seen(tx.txid), session.ledger.known(tx.txid)) == (True, tx)
    assert (session.overtaken(tx), session.overtaken(rival)) == (False, True)
    assert w.run(session.begun, w.alice.script, b"nothing was begun") is None
    raise_fee = old("connection.fee_raise").raise_fee
    assert w.run(raise_fee, session, w.account, tx.txid, 9, "child").fee > built.fee
    session.forget(tx.txid)
    assert session.outbox.get(tx.txid) is None
    pending = w.alice.deposit(50_000)
    w.net.mine(6)
    w.alice.peg_in(pending)
    w.net.mine()
    vault = session.vault_of(session.context().roster)
    assert vault == session.vault_for(1) == session.vault() != []
    rosters = old("connection.rosters")
    assert {each.contract for each in rosters.guarded(session)} == {w.pool, session.zkbtc}
    assert rosters.left_behind(session) == []


def test_a_wallet_and_views_that_are_given_labels(w) -> None:
    wallet = old("connection.wallet").AsyncWallet(w.session, w.account, w.net.labels, shown=False)
    issued = w.run(wallet.issue, 500)
    assert w.run(wallet.made, issued, w.session.apps.token, "C") == issued.token
    views = old("connection.views")
    assert w.run(views.pool_view, w.session, w.net.labels, w.pool).port.asset_a == w.a
    shown = w.run(views.spell_view, w.session, w.net.labels, issued.txid)
    assert shown == w.net.spell(issued.txid)
    accounts = old("wallet.payee").accounts(w.session.store, w.session.network.chain)
    assert w.alice.script in [account.script for account in accounts]


def test_what_the_first_release_kept_in_folders(w, tmp_path) -> None:
    old("connection.labels").Labels(tmp_path, w.net.zkbtc).give("GOLD", w.a)
    assert old("connection.labels").Labels(folder=tmp_path, zkbtc=w.net.zkbtc).find("GOLD") == w.a
    outbox, unfinished = old("connection.outbox"), old("connection.unfinished")
    _, tx = payment(w, 5_000)
    outbox.Outbox(tmp_path / "sent").keep(outbox.Sent("payment", tx, 300, 1))
    assert outbox.Outbox(tmp_path / "sent").get(tx.txid).tx == tx
    job = unfinished.Unfinished("swap", unfinished.request_of(tx), 300, taken=7)
    unfinished.UnfinishedFolder(tmp_path / "unfinished").keep(job)
    assert unfinished.UnfinishedFolder(tmp_path / "unfinished").get(tx.txid).taken == 7


class Stand(PooledApp):
    coin: Token

    class Order(Escrow):
        least: U64

    @action
    def fill(self, tx, order: Order):
        tx.leave(self.coin, order.least, order)


def test_an_order_is_placed_and_taken_back(w) -> None:
    escrows, stand = old("connection.app_escrows"), w.alice.deploy(Stand, coin=w.a)
    w.net.mine()
    both = stand.inner, w.alice.inner
    w.run(escrows.place, *both, {w.a: 70}, {"least": 9}, delay=150, fee_limit=None)
    w.net.travel(151)
    [order] = stand.positions
    assert (order.least, order.holds["A"]) == (9, 70)
    w.run(escrows.take_back, *both, order.handle, fee_limit=None)
    assert list(stand.positions) == []


def test_a_spell_is_checked_at_a_height(w) -> None:
    pools, context, port = old("exchange.pool"), w.session.context(), w.net.pool(w.pool).port
    move = pools.swapping(port, w.a, 1_000)
    built = pools.draft_move(context, w.session.apps.pool, port, purse(w), move)
    given = built.tx, built.prevouts, built.bundles, context.record
    checked = rules.to_prove(*given, context.height, context.network)
    [acting] = (each for each in checked.contracts if each.standing == "action")
    proven = built.prove().tx
    assert rules.correct(proven, *given[1:], 1, context.network, confirmed=True).tx == proven
    case = old("charms.case").Case(*given, context.network, lambda *_: None)
    assert (case.statements[w.pool], case.standing(w.pool)) == (acting, "action")
    assert case.payload in built.tx.outputs[case.spell_output].script
    assert case.entries(0) == built.prevouts
    swap, kinds = acting.action, built.bundles[w.pool.vk].kinds
    shape = swap.shape(kinds)
    assert fact_list.read_facts([fact.to_cbor() for fact in swap.facts], shape) == swap.facts
    assert set() < fact_list.automatic(shape, swap.named) <= set(swap.facts)
    assert sum(fact_list.width(fact, shape=shape) for fact in swap.facts) == len(acting.facts)


def test_the_index_and_the_record(w) -> None:
    index, context = w.session.ledger._index, w.session.context()
    coin, record = w.net.pool(w.pool).port.coin, context.record
    assert index.outpoints(w.pool.nft) == [coin.outpoint]
    assert (index.charms(coin.outpoint), index.known(coin.outpoint)) == (coin.charms, True)
    assert dict(index.unspent())[coin.outpoint] == index.coin(coin.outpoint)
    assert record.ruling(context.height) == record.reign(0) == record.reigns[0]
    assert type(record)(record.zkbtc, reigns=record.reigns) == record
    assert record.at(0, context.network).epochs == ()
    state = old("charms.record").roster_state(replace(context.roster, epoch=1))
    first, second = record.extended(state, 500, context.network).reigns
    assert (first.end + 1, second.epoch) == (second.start, 1)
    assert context.guard(w.pool, context.roster).script_pubkey == coin.output.script


def test_the_crate_s_old_functions(w) -> None:
    from grail import native

    built, tx = payment(w, 5_000)
    raw, spent = tx.serialize(), [(out.sats, out.script) for out in built.spent_outputs]
    native.verify_input(raw, spent, 0)
    digest = native.sighash_taproot(raw, spent, 0, 0, None)
    schnorr.verify(XOnlyKey(spent[0][1][2:]), digest, tx.inputs[0].witness[0])
    dealings = {seat: native.FrostDealing(seat, 2, 2) for seat in (1, 2)}
    firsts = {seat: dealing.first() for seat, dealing in dealings.items()}
    dealt = {s: d.deal({3 - s: firsts[3 - s]}, b"session") for s, d in dealings.items()}
    shares = {s: d.finish({3 - s: dealt[3 - s][s]}) for s, d in dealings.items()}
    nonces = {seat: share.commit() for seat, share in shares.items()}
    about = {seat: each.commitments for seat, each in nonces.items()}, digest, bytes(32)
    signed = {seat: share.sign(nonces[seat], *about) for seat, share in shares.items()}
    native.frost_check_share(shares[1].group(), 2, signed[2], *about)
    assert len(native.frost_aggregate(shares[1].group(), signed, *about)) == 64
    group = shares[1].group()
    joining = {seat: native.FrostResharing(seat, group, [1, 2], 2) for seat in (1, 2)}
    firsts = {seat: each.first() for seat, each in joining.items()}
    dealt = {seat: share.deal(firsts, 2, b"again") for seat, share in shares.items()}
    assert joining[1].finish(dealt, b"again").group()[1] == group[1]
    circuit = w.session.apps.token.circuits["issue"]
    assert old("apps.compiler").circuit_digest(circuit.r1cs, circuit.program) == circuit.digest


def test_a_portal_iterates_and_knows_of_a_result_that_nobody_got(w) -> None:
    unheard = []

    async def numbers():
        for number in range(3):
            yield number

    async def call(name: str, fails: bool) -> None:
        old("portal").if_unheard(lambda: unheard.append(name))
        if fails:
            raise InvalidInput(name)

    assert list(w.net.portal.iterate(numbers())) == [0, 1, 2]
    w.run(call, "heard", False)
    with pytest.raises(InvalidInput):
        w.run(call, "missed", True)
    open_payments.settle_ended_calls()  # a timer would do so a moment later
    assert unheard == ["missed"]


def test_the_apps_and_the_terms_of_the_first_release(w, tmp_path) -> None:
    apps = w.session.apps
    assert [app.vk for app in apps.all()] == [bundle.vk for bundle in apps.bundles]
    assert type(apps)(*apps.all()).bundles == apps.bundles
    assert old("connection.session").Apps().pool.circuits["swap"].constraints > 0
    deposit = w.alice.deposit(50_000, max_fee=2_500, delay=200).deposit
    (tmp_path / "wallets").mkdir(mode=0o700)
    path = tmp_path / "wallets" / "alice.deposits"
    old("connection.deposits").Terms(path).remember(deposit)
    assert path.is_file()
    assert (2_500, 200) in old("connection.deposits").Terms(path=path).used()


def test_the_forms_of_charms_and_of_actions() -> None:
    versions, first_pool = old("charms.upstream.versions"), old("apps.pool").Pool
    assert [row.number for row in versions.TABLE if not row.retired] == [15]
    forms = {number: versions.version(number).form for number in (7, 8, 10, 15)}
    assert (forms[7].coins, forms[8].coins) == tuple(versions.Coins)
    assert (forms[8].inputs, forms[10].inputs) == tuple(versions.Inputs)
    assert (forms[10].values, forms[15].values) == tuple(versions.Values)
    assert replace(versions.version(7), form=forms[7]) == versions.version(7)
    for spec in first_pool.actions():
        described = quotes.first_pool().action(spec.name)
        assert spec.described(described.vk) == described


def test_what_was_stored_as_a_value_is_read_again(w) -> None:
    evidence = old("operators.evidence").TxEvidence(payment(w, 5_000)[1].serialize())
    assert type(evidence).from_value(evidence.to_value()) == evidence


def test_a_node_that_ends_or_stays_silent_at_its_start(w) -> None:
    async def uptime() -> int:
        raise Unavailable("no answer")

    regtest, node = import_module("grail_devnet.regtest"), SimpleNamespace(uptime=uptime)
    assert len(set(regtest.free_ports(3))) == 3
    with pytest.raises(Unavailable, match="exit code 7"):
        w.run(regtest.wait_until_up, node, lambda: 7, lambda: "Error: a full disk")
    with pytest.raises(Unavailable, match="within"):
        w.run(regtest.wait_until_up, node, lambda: None, str, 0.01)

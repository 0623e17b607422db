"""An amount may be "max", in a simulation as on a chain."""

import pytest
from sample_apps.max_apps import deploy_credit, deploy_savings

import grail
from grail.client.chain.max_amount.chain_search import FEE_RESERVE
from grail.commands.map_arguments import parse_arguments_with_notes
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Unavailable
from grail.payments import steps

CEILING = 12_345
BALANCE = 7_777


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        deploy_credit(net)
        deploy_savings(net)
        yield net


@pytest.fixture(scope="module")
def simulation():
    net = grail.simulate()
    deploy_credit(net)
    deploy_savings(net)
    return net


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    network = request.getfixturevalue(request.param)
    with network.undo():
        yield network


on_chain = pytest.mark.parametrize("net", ["chain"], indirect=True)


@pytest.fixture
def app(net):
    return net.app("CREDIT")


@pytest.fixture
def bob(net):
    return net.wallet("bob")


def test_the_largest_loan_is_repaid_with_its_interest(net, app, bob):
    assert bob.use(app.borrow("max")).gets["USD"] == CEILING
    preview = app.preview(bob, app.repay(" Max"))
    net.mine(10)
    assert bob.use(preview).gets["USD"] <= preview.gets["USD"] - 10
    assert app.state.debt == 0


@pytest.mark.parametrize("action", ["supply", "adjust"])
def test_a_payment_takes_the_whole_balance_of_all_coins(net, app, bob, action):
    net.wallet("alice").transfer("USD", 23, bob)
    assert bob.use(app.action(action), "max").gets["USD"] == -BALANCE - 23
    with pytest.raises(InsufficientFunds):
        bob.use(app.action(action), "max")


def test_a_wallet_that_cannot_repay_everything_pays_what_it_has(net, app, bob):
    net.wallet("alice").use(app.borrow("max"))
    assert bob.use(app.repay("max")).gets["USD"] == -BALANCE


def test_a_preview_of_all_never_becomes_a_partial_payment(net, app, bob):
    bob.use(app.borrow(10_000))
    bob.transfer("USD", BALANCE - 7, "alice")
    preview = app.preview(bob, app.repay("max"))
    net.mine(20)
    with pytest.raises(InsufficientFunds):
        bob.use(preview)


def test_a_simulation_and_a_chain_find_the_same_amounts(net):
    app, carol = net.app("SAVINGS"), net.wallet("carol")
    expected = {"withdraw": 100_005, "ticket": -12_345, "buy_lots": -77_760}
    assert {n: app.preview(carol, app.action(n), "max").gets["EUR"] for n in expected} == expected
    assert app.preview(carol, app.spend("max")).wrote["points[carol]"] == 0


@pytest.mark.parametrize("action", ["sell", "spend"])
def test_a_curve_or_a_capped_count_sends_no_more_than_its_preview(net, action):
    app, carol = net.app("SAVINGS"), net.wallet("carol")
    preview = app.preview(carol, app.action(action), "max")
    carol.use(app.deposit(100))
    assert carol.use(preview).wrote["points[carol]"] == 100


def test_all_is_found_although_an_event_reports_the_argument(net):
    app, carol = net.app("SAVINGS"), net.wallet("carol")
    assert app.preview(carol, app.drain("max")).events[0].asked == 2**64 - 1


def test_a_call_with_an_id_of_32_bytes_has_a_max(net):
    call = net.app("SAVINGS").pay_invoice(bytes(range(32)), "max")
    assert net.wallet("carol").use(call).gets["EUR"] == -77_777


def test_a_recorded_limit_or_a_call_with_a_private_argument_has_no_max(net):
    app, carol = net.app("SAVINGS"), net.wallet("carol")
    limits = {"min_out": 5, "deadline": 10**6, "blocks": 9}
    calls = [app.trade(**limits | {name: "max"}) for name in limits]
    for call in *calls, app.loan("max", 123_456):
        with pytest.raises(InvalidInput, match='cannot be "max"'):
            carol.use(call)


def test_only_the_chosen_amount_prints(simulation, capsys):
    app = simulation.app("CREDIT")
    app.preview(simulation.wallet("bob"), app.borrow("max"))
    assert capsys.readouterr().out.count("borrowing") == 1


@pytest.mark.parametrize(("ceiling", "loan"), [(CEILING * 2, CEILING), (CEILING - 5, CEILING - 5)])
def test_a_preview_is_searched_again_but_never_exceeded(net, app, bob, ceiling, loan):
    preview = app.preview(bob, app.borrow("max"))
    net.wallet("alice").use(app.set_ceiling(ceiling))
    assert bob.use(preview).gets["USD"] == loan


def test_a_far_smaller_max_misses_the_previews_limit(net, app, bob):
    preview = app.preview(bob, app.borrow("max"))
    net.wallet("alice").use(app.set_ceiling(100))
    with pytest.raises(LimitMissed):
        bob.use(preview)


def test_a_repeat_with_its_key_pays_nothing_more(net, app, bob):
    bob.use(app.preview(bob, app.supply("max")), once="all")
    assert bob.use(app.supply("max"), once="all").earlier
    net.wallet("alice").transfer("USD", 500, bob)
    assert bob.use(app.supply("max"), once="all").earlier
    assert bob.use(app.preview(bob, app.supply("max")), once="all").earlier
    assert bob.balance()["USD"] == 500
    with pytest.raises(InvalidInput):
        bob.use(app.supply(BALANCE), once="all")


@on_chain
@pytest.mark.parametrize("step", ["sign_transaction", "mark_broadcast"])
@pytest.mark.filterwarnings("ignore:a call was cut short before")
def test_a_repeat_finishes_an_interrupted_call(net, app, bob, step):
    def fail(*_, **__):
        raise Unavailable("the program is stopped")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(steps, step, fail)
        with pytest.raises(Unavailable):
            bob.use(app.supply("max"))
    net.wallet("alice").transfer("USD", 500, bob)
    assert bob.use(app.supply("max")).gets["USD"] == -BALANCE
    assert bob.balance()["USD"] == 500


@on_chain
def test_a_rebuild_after_a_new_block_searches_again(net, app, bob, monkeypatch):
    bob.use(app.borrow(100))
    first_amount = app.preview(bob, app.borrow("max")).gets["USD"]
    sign = steps.sign_transaction

    async def sign_too_late(session, *arguments):
        monkeypatch.setattr(steps, "sign_transaction", sign)
        await session.node.generatetoaddress(20, net.session.load_faucet().address)
        return await sign(session, *arguments)

    monkeypatch.setattr(steps, "sign_transaction", sign_too_late)
    assert bob.use(app.borrow("max")).gets["USD"] == first_amount - 20


@on_chain
def test_a_payment_of_sats_leaves_some_for_later_fees(app, bob):
    bob.use(app.sell("max"), fee_rate=3)
    assert bob.balance().sats == FEE_RESERVE
    bob.use(app.borrow(1))


def test_a_limit_cannot_be_max(app, bob):
    for call in app.sell(50_000, "max"), app.buy(3, "max"), app.set_ceiling("max"):
        with pytest.raises(InvalidInput, match='cannot be "max"'):
            bob.use(call)


def test_a_string_and_a_payee_called_max_stay_text(net, app, bob):
    net.wallet("max")
    bob.use(app.buy("max", 400))
    receipt = bob.use(app.give("max", "max", "max"))
    assert (receipt.wrote["points[max]"], receipt.events[0].memo) == (5, "max")


def test_max_is_rejected_where_no_search_is_safe(app, bob):
    for call in app.buy("max", "max"), app.bid("max"):
        with pytest.raises(InvalidInput, match='"max"'):
            bob.use(call)
    with pytest.raises(InvalidInput, match="'max'"), bob.together() as steps:
        steps.use(app.borrow("max"))


def test_the_wallets_other_calls_say_that_they_need_a_number(bob):
    for call, *arguments in (bob.deposit, "max"), (bob.issue, "max"):
        with pytest.raises(InvalidInput) as caught:
            call(*arguments)
        assert '"max"' in caught.value.hint


def test_a_step_keeps_the_number_of_its_preview(app, bob):
    with bob.together() as steps:
        steps.use(app.preview(bob, app.borrow("max")))
    assert steps.receipt.gets["USD"] == CEILING


@on_chain
def test_the_shell_passes_the_word_on(net, app, bob):
    method = app.action("borrow").method
    values, keywords = parse_arguments_with_notes(net, app, method, ["amount=max"])
    assert bob.use(app.borrow(*values, **keywords)).gets["USD"] == CEILING


def test_a_hint_suggests_max_for_an_amount_but_not_for_a_limit(app, bob):
    with pytest.raises(grail.Unsatisfied) as too_much:
        bob.use(app.borrow("200 USD"))
    assert "200.00 USD" in too_much.value.hint
    assert '"max"' in too_much.value.hint
    for call in app.sell(50_000, "1 USD"), app.buy(3, "1 USD"):
        with pytest.raises(grail.Unsatisfied) as missed:
            bob.use(call)
        assert '"max"' not in missed.value.hint

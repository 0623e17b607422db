"""Tab, Shift-Tab, and the hints for names that a user guesses."""

import inspect
from types import SimpleNamespace
from typing import ClassVar

import pytest

import grail
from grail import U64
from grail.calls.sync_calls import Portal
from grail.display.completion import install_matcher
from grail.errors import InvalidInput


class Jar(grail.PooledApp):
    goal: U64
    tips: U64 = 0
    recent: list[U64] = [0] * 2
    totals: grail.Map[grail.Owner, U64]
    donors: grail.Set[grail.Owner]

    @grail.action
    def tip(self, tx, sats: U64):
        tx.pay_in(grail.SATS, sats)
        self.tips += 1

    @property
    def twice(self):
        return self.tips * 2


@pytest.fixture(scope="module", params=["simulation", "chain"])
def variables(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        jar = alice.deploy(Jar(goal=5, totals={}, donors=set()))
        receipt = alice.use(jar.tip(5_000))
        yield {"net": net, "alice": alice, "jar": jar, "receipt": receipt, "funds": alice.balance()}


def press_tab(text, variables):
    from IPython.core.completer import IPCompleter, provisionalcompleter

    shell = SimpleNamespace(user_ns=variables)
    shell.Completer = IPCompleter(shell=shell, namespace=variables)
    shell.Completer.disable_matchers = ["IPCompleter.magic_matcher"]  # it needs a real shell
    shell.Completer.jedi_compute_type_timeout = 10**6  # so that it looks at each name
    install_matcher(shell)
    with provisionalcompleter():
        return {completion.text for completion in shell.Completer.completions(text, len(text))}


def test_tab_offers_fields_and_keys_without_asking_the_network(variables, monkeypatch):
    state = variables["jar"].state
    assert {"goal", "tips", "recent", "totals"} <= set(state.fields) <= set(dir(state))
    calls = []
    own_portal = getattr(variables["jar"], "portal", None)
    real_call = Portal.call

    def record_call(portal, *arguments, **options):
        if portal is own_portal:
            return calls.append(arguments)
        # The garbage collector may close an earlier test's network at any time.
        return real_call(portal, *arguments, **options)

    monkeypatch.setattr(Portal, "call", record_call)
    assert press_tab("jar.state.", variables) == {*state.fields, "as_dict", "fields", "holds"}
    assert press_tab("print(jar.state.t", variables) == {"tips", "totals"}
    assert press_tab('receipt.gets["', variables) == {"sats"}
    assert press_tab('funds["', variables) == {"sats"}
    assert press_tab("jar.", variables) >= {"tip", "twice", "waiting", "history"}
    assert "pay" in press_tab("alice.", variables)
    assert "mine" in press_tab("net.", variables)
    assert calls == []


def test_tab_does_not_recurse_into_a_history(variables, monkeypatch):
    from jedi.api import completion

    complete_trailer = completion.complete_trailer
    calls = []

    def count_calls(*arguments):
        calls.append(arguments)
        return complete_trailer(*arguments) if len(calls) == 1 else []

    monkeypatch.setattr(completion, "complete_trailer", count_calls)
    assert press_tab("jar.history().to_", variables) == {"to_frame"}
    assert len(calls) == 1


def test_tab_leaves_out_old_and_internal_names(variables):
    names = {name for value in variables.values() for name in dir(value)}
    assert not names & {"inner", "portal", "outlook"}


def test_history_has_its_own_help(variables):
    history = variables["jar"].history
    assert list(inspect.signature(history).parameters) == ["most", "since", "confirmations"]
    assert "`since`" in inspect.getdoc(history)


@pytest.mark.parametrize("name", ["holds", "tips", "recent", "totals"])
def test_a_name_of_the_state_on_a_handle_leads_to_the_state(variables, name):
    with pytest.raises(AttributeError, match=rf"app\.state\.{name}"):
        getattr(variables["jar"], name)


def test_the_hint_for_a_missing_map_shows_an_empty_one(variables):
    with pytest.raises(InvalidInput) as error:
        variables["alice"].deploy(Jar(goal=5))
    assert "totals={}, donors=set()" in error.value.hint


def test_a_class_shows_its_fields_and_the_parameters_of_start():
    class Child(Jar):
        LIMIT: ClassVar[int] = 3
        broken: "Misspelt"  # noqa: F821

        def start(self, tx, deposit: U64):
            pass

    parameters = inspect.signature(Child).parameters
    fields = ["goal", "tips", "recent", "totals", "donors", "broken"]
    assert list(parameters) == [*fields, "deposit", "values"]
    assert not inspect.signature(Child).bind().arguments  # a deploy may give all of them
    assert parameters["recent"].default == [0, 0]


def test_a_class_with_its_own_constructor_shows_that():
    class Child(Jar):
        def __init__(self, bitcoins):
            self.goal = bitcoins * 10**8

    assert list(inspect.signature(Child).parameters) == ["bitcoins"]

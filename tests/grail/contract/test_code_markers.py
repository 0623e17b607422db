"""The compiler recognises its own code by markers, so moving a module changes no app's meaning."""

# ruff: noqa: ARG002 -- every action takes `tx`
import sys
from enum import IntFlag
from functools import cache, partial
from operator import mul
from types import SimpleNamespace
from typing import Final

import pytest

import grail
from grail import U64, PooledApp, action
from grail.contract.datatypes.composites.enums import overrides_method
from grail.contract.execution.merging.running import call_app_function
from grail.contract.execution.plain.numbers import defer_arithmetic
from grail.contract.execution.tracer_checks.caught_errors import is_displaying
from grail.contract.language.running import current_traced_call
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import Unsatisfied


def call_once(app, *arguments):
    alice = grail.simulate().wallet("alice")
    deployed = alice.deploy(app)
    alice.use(deployed.go(*arguments))
    return deployed


def test_a_final_own_token_and_a_final_map_are_fields():
    class Options(PooledApp):
        FEE: Final[int] = 3
        option: Final[grail.Token] = grail.OwnToken()
        bought: Final[grail.Map[grail.Owner, U64]] = grail.Map(capacity=7)

        @action
        def go(self, tx, n: U64):
            tx.mint(n + self.FEE, token=self.option)
            self.bought[tx.sender] += n

    options = call_once(Options, 5)
    assert options.state.option_supply == 8
    assert list(options.state.bought.values()) == [5]


@pytest.mark.parametrize("module", [None, "grail.contract." + "plain.numbers"])
def test_a_simulations_operator_is_not_the_authors_also_in_an_old_pickle(module):
    rights = IntFlag("Right", "READ WRITE")
    defer_arithmetic(rights)
    if module:
        rights.__mul__.__module__ = module
    assert not overrides_method(rights, "__mul__")


def test_a_function_of_the_sdk_is_an_authors_method_if_they_assign_it():
    class Right(IntFlag):
        READ = 1
        __floordiv__ = grail.ceil_div

    assert overrides_method(Right, "__floordiv__")


@pytest.mark.usefixtures("unchecked_deploys")
def test_a_compilation_clears_a_cache_that_holds_a_simulated_number():
    double = cache(partial(mul, 2))  # a deploy would copy the cache of an author's function

    class Fixed(PooledApp):
        total: U64 = 0

        @action
        def go(self, tx):
            self.total = double(3)

    class Doubler(PooledApp):
        total: U64 = 0

        @action
        def go(self, tx, n: U64):
            self.total = double(n)

    call_once(Doubler, 4)
    assert double.cache_info().currsize == 1
    describe(Fixed)
    assert double.cache_info().currsize == 1
    assert double.cache_info().misses == 1


def test_an_index_past_a_list_field_rejects_a_simulated_call():
    class Votes(PooledApp):
        votes: list[U64] = [0] * 3

        @action
        def go(self, tx, index: U64):
            self.votes[index] += 1

    with pytest.raises(Unsatisfied):
        call_once(Votes, 3)


def test_a_test_runner_above_a_traced_method_is_no_display():
    token = current_traced_call.set(SimpleNamespace(compile_errors=[]))
    try:
        assert not call_app_function(None, lambda: is_displaying(sys._getframe()))
    finally:
        current_traced_call.reset(token)
    assert is_displaying(sys._getframe())

"""Calls in a loop do not read an app's class again and again."""

from unittest.mock import patch

from sample_apps.swap_apps import Buyer, issue_tokens

import grail
from grail.client.guards.old_handles import DeployedClass
from grail.contract.app_class.other_apps import rules
from grail.examples.apps.uniswap_v2 import Pair


def deploy_pair():
    alice = issue_tokens(grail.simulate())
    pair = Pair(token0="USD", token1="GOLD", keeper=alice)
    return alice, alice.deploy(pair, amount0=10**9, amount1=10**9)


def test_a_call_between_apps_reads_the_callees_annotations_once():
    alice, pair = deploy_pair()
    buyer = alice.deploy(Buyer(usd="USD", gold="GOLD", exchange=pair))
    alice.use(buyer.buy(1_000))
    with patch.object(rules, "iter_parameters", wraps=rules.iter_parameters) as read_annotations:
        assert alice.use(buyer.buy(2_000)).returned > 1_900
    assert not read_annotations.called


def test_deposits_and_swaps_look_for_an_edit_once_after_each_deploy():
    alice, pair = deploy_pair()

    def count_checks():
        spy = patch.object(DeployedClass, "change", autospec=True, side_effect=DeployedClass.change)
        with spy as change:
            for _ in range(2):
                alice.add_liquidity(pair, 10**6, 10**6)
                with alice.together() as block:
                    block.swap(pair, "USD", 10**4)
        return change.call_count

    assert count_checks() == 1
    assert count_checks() == 0
    alice.deploy(Buyer(usd="USD", gold="GOLD", exchange=pair))
    assert count_checks() == 1

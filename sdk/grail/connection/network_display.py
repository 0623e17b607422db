"""The card of a connection: its block, operators, vault, apps, tokens and wallets."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from grail.calls.sync_calls import Portal
from grail.client.chain.display_reading import read_chain
from grail.client.results import network_card
from grail.client.results.freshness import Freshness
from grail.connection.network_kinds import make_emulation_warning_rows
from grail.markup import Html, card, join
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.views.operators_view import record_operator_answers
from grail.wallet.coins import Balance
from grail.wallet.payee import map_scripts_to_names


def render_network_card(session: Session, portal: Portal, about: str) -> list[Html]:
    """Return the parts of a connection's card."""
    answers: dict[str, bool] = {}

    def render(freshness: Freshness) -> list[Html]:
        badge = card.badge("network")
        warnings = make_emulation_warning_rows(session)
        return [
            card.heading(freshness.network, badge, icon=card.avatar("N"), note=about),
            freshness.render_notice(),
            *(card.notice("", f"The {subject} is {text}.") for subject, text in warnings),
            card.attempt(partial(_render_status, session, answers)),
            card.attempt(partial(_render_contracts, session)),
            card.attempt(partial(_render_wallets, session)),
        ]

    return read_chain(session, portal, render, partial(record_operator_answers, session, answers))


def _render_status(session: Session, answers: Mapping[str, bool]) -> Html:
    """Render the key figures. `answers` is empty if the operators were not asked."""
    roster = session.context().roster
    required = f"{roster.quorum} required"
    if answers:
        count = f" {sum(answers.values())} of {len(answers)}"
        value = join(card.quorum(answers.values()), count)
        # An answer does not show that an operator can sign: it may be cut off from the others.
        operators = card.figure("Operators", value, f"online, {required}")
    else:
        operators = card.figure("Operators", str(len(roster.keys)), f"not checked, {required}")
    block = card.figure("Block", f"{session.ledger.height:,}")
    vault = network_card.render_vault_figure(sum(coin.sats for coin in session.list_vault_coins()))
    return join(card.figures(block, operators, vault), _render_outage(answers, roster.quorum))


def _render_outage(answers: Mapping[str, bool], quorum: int) -> Html:
    silent = [name for name, has_answered in answers.items() if not has_answered]
    if not silent:
        return Html("")
    margin = len(answers) - len(silent) - quorum
    if margin < 0:
        consequence = "Too few operators remain to sign."
    elif margin == 0:
        consequence = "One more failure stops signing."
    else:
        consequence = f"{margin + 1} more failures stop signing."
    headline = f"{', '.join(silent)} {'does' if len(silent) == 1 else 'do'} not answer."
    return card.notice(headline, card.prose(f"{consequence} See `net.operators()`."))


def _render_contracts(session: Session) -> Html:
    tokens = []
    apps: dict[str, Contract] = {}
    for contract in session.ledger.list_contracts():
        if contract == session.zkbtc or contract.vk == session.apps.token.vk:
            tokens.append(contract.token)
        else:
            name = session.labels.format_token(contract.token)
            apps[str(contract) if "/" in name else name] = contract

    def read_docstring(name: str) -> str:
        vk = apps[name].vk
        if vk in session.apps.pools:
            return "A constant-product pool."
        return session.known_apps.get_docstring(vk)

    return join(
        network_card.render_apps(sorted(apps, key=network_card.rank_name), read_docstring),
        network_card.render_tokens(session.labels, tokens),
    )


def _render_wallets(session: Session) -> Html:
    # `net.wallets()` would open them, which lets the faucet pay one that is still unfunded.
    names = map_scripts_to_names(session.store, session.network.chain)
    scripts_by_name = {name: script for script, name in names.items()}

    def read_balance(name: str) -> dict[str, int]:
        coins = session.list_held_coins(scripts_by_name[name])
        balance = Balance.of(coin for coin in coins if coin.mature_at <= session.ledger.height + 1)
        tokens = {
            session.labels.format_token(token): units for token, units in balance.tokens.items()
        }
        return {**tokens, "sats": balance.sats}

    return network_card.render_wallets(session.labels, sorted(scripts_by_name), read_balance)

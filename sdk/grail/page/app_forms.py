"""Makes a form for each action and question of an app, from the app's description."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import permutations
from urllib.parse import quote

from grail.client.app_escrows import LIMIT
from grail.client.async_app import AsyncDeployedApp
from grail.contract.abi.parsing import parse_parameter_type
from grail.contract.abi.types import Scalar
from grail.display import Html, amount, tag, unit
from grail.page.api.apps import App, Coin, Method
from grail.page.api.arguments import Parameter
from grail.page.api.units import own_tokens
from grail.page.api.words import shown
from grail.page.forms import (
    amount_field,
    choice,
    form,
    hidden,
    labelled,
    payee_field,
    prose,
    slippage_field,
)
from grail.page.names import short
from grail.web.site import section

OPEN = 3
"""If an app has at most this many forms of a kind, they are all open. Otherwise the first is."""

TOKENS = "tokens"
"""The id of the list of tokens that a field suggests."""

FOR_THE_FILLER = 1_500
"""The sats that the form puts into an order by default. They pay for its part of a clearing."""


def action_forms(app: AsyncDeployedApp, about: App, coins: Sequence[Coin], *first: Html) -> Html:
    """A section with the forms `first`, and a form with a preview for each action."""
    found = [*first]
    trades = app.description.trades
    for method in about.actions:
        is_plain = all(each.default is None for each in method.parameters)
        if first and trades and method.name in trades.actions and is_plain:
            continue  # the swap form does all that it does
        fields = [_field(each, coins) for each in method.parameters]
        fields.append(slippage_field(is_shown=False))
        use, preview = (_path(about.id, step, method.name) for step in ("use", "preview"))
        made = form(f"use-{method.name}", use, "Preview", *fields, preview=preview, as_chosen=True)
        is_open = not found or (not first and len(about.actions) <= OPEN)
        found.append(_folded(method, made, is_open=is_open))
    return section(
        "actions", *found, *_escrow_forms(app, about, coins), _suggested(app), title="Actions"
    )


def question_forms(about: App, coins: Sequence[Coin]) -> Iterator[Html]:
    """A section with a form for each question, if the app has any."""
    found = []
    for method in about.questions:
        fields = (_field(each, coins) for each in method.parameters)
        path = _path(about.id, "ask", method.name)
        own = any(each.kind == "note" for each in method.parameters)
        made = form(f"ask-{method.name}", path, "Ask", *fields, answer="answer", as_chosen=own)
        found.append(_folded(method, made, is_open=len(about.questions) <= 1))
    if found:
        free = tag("p", "Asking costs nothing, and changes nothing.", class_="soft")
        yield section("questions", free, *found, title="Questions")


def swap_form(pool: str, names: tuple[str, ...]) -> Html:
    """A form that swaps in one pool, after a quote."""
    ways = [
        (json.dumps({"give": give, "get": get}), f"{short(give)} for {short(get)}")
        for give, get in permutations(names, 2)
    ]
    fields = (
        choice("way", "Give", ways, data_fields=""),
        amount_field("amount", "Amount to give"),
        hidden("pool", pool),
        slippage_field(),
    )
    made = form("swap", "swap", "Get a quote", *fields, preview="quote", as_chosen=True)
    return _folded(Method("swap", "Give one token for the other.", []), made, is_open=True)


def theft_form(app: str) -> Html:
    """A folded form that tries to steal what the operators guard."""
    made = form("steal", _path(app, "steal"), "Try to steal", answer="theft", as_chosen=True)
    about = "Ask the operators to sign a theft, and see which of their checks refuses it."
    return section("theft", _folded(Method("A theft", about, []), made, is_open=False))


def _escrow_forms(app: AsyncDeployedApp, about: App, coins: Sequence[Coin]) -> Iterator[Html]:
    escrow = app.description.escrow
    if escrow is None:
        return
    is_order = LIMIT in dict(escrow.fields)
    tip = ("for whoever fills it", f"{FOR_THE_FILLER:,}") if is_order else ("beside the token", "0")
    fields = (
        choice("token", "Token", ((each, short(each)) for each in own_tokens(app))),
        amount_field("amount", "Amount"),
        *(amount_field(f"fields.{name}", name) for name, _ in escrow.fields[1:]),
        amount_field("sats", "Sats", tip[0], value=tip[1]),
    )
    made = form("place", _path(about.id, "place"), "Place", *fields, as_chosen=True)
    said = "Leave tokens for the app. One of its actions settles them later."
    yield _folded(Method(f"Place: {escrow.name}", said, []), made, is_open=False)
    which = choice("escrow", escrow.name, _offered(coins, escrow.name), required="")
    made = form("take-back", _path(about.id, "take-back"), "Take back", which, as_chosen=True)
    said = "Its owner can do this from the block take_back_at on."
    yield _folded(Method(f"Take back: {escrow.name}", said, []), made, is_open=False)


def _suggested(app: AsyncDeployedApp) -> Html:
    """The suggestions for a field that takes any token. The app's tokens come first."""
    names = dict.fromkeys([*own_tokens(app), *app.labels.names])
    return tag("datalist", *(tag("option", name, value=name) for name in names), id=TOKENS)


def _path(app: str, *parts: str) -> str:
    return "/".join(["apps", *(quote(part, safe=":") for part in (app, *parts))])


def _folded(method: Method, made: Html, *, is_open: bool) -> Html:
    summary = tag("summary", tag("b", method.name), " ", tag("small", prose(method.about)))
    return tag("details", summary, made, class_="card", **({"open": ""} if is_open else {}))


def _offered(coins: Sequence[Coin], kind: str) -> Iterator[tuple[str, str]]:
    for coin in coins:
        if coin.kind == kind:
            owner = f" of {shown(coin.fields['owner'])}" if "owner" in coin.fields else ""
            held = ", ".join(amount(int(n), short(token)) for token, n in coin.holds.items())
            called = f"{kind} {coin.id}" if coin.id.isdecimal() else kind
            yield coin.id, f"{called}{owner}{': ' if held else ''}{held}"


def _field(parameter: Parameter, coins: Sequence[Coin]) -> Html:
    name, label, kind = f"arguments.{parameter.name}", parameter.name, parameter.kind
    default = {} if parameter.default is None else {"value": str(parameter.default)}
    if kind in ("coin", "escrow"):
        several = {"multiple": ""} if parameter.list else {}
        return choice(name, label, _offered(coins, parameter.type), required="", **several)
    if parameter.length:
        return _list_field(name, parameter)
    if parameter.list:
        return labelled(label, tag("input", name=name), "a list, with commas")
    if kind == "number":
        return amount_field(name, label, parameter.unit and unit(short(parameter.unit)), **default)
    if kind == "boolean":
        ticked = {"checked": ""} if parameter.default else {}
        return tag(
            "label", tag("input", type="checkbox", name=name, **ticked), label, class_="tick"
        )
    if kind == "note":
        return amount_field(name, label, "which of the wallet's notes: 0, 1, ..")
    if kind == "owner":
        return payee_field(name, label)
    if parameter.choices:
        offered = sorted(parameter.choices, key=lambda each: each != parameter.default)
        return choice(name, label, ((each, short(each)) for each in offered))
    if how := parameter.type.partition(": ")[2]:  # a type that the app defines
        return labelled(label, tag("input", name=name, spellcheck="false", **default), how)
    if kind == "token":
        control = tag(
            "input", name=name, required="", list=TOKENS, spellcheck="false", data_token=""
        )
        return labelled(label, control, "a token's name or id")
    type_ = parse_parameter_type(parameter.type)
    if kind == "text" and not isinstance(type_, Scalar):
        return labelled(label, tag("input", name=name, required=""), "paste the signed message")
    if kind == "text":
        return labelled(label, tag("input", name=name, **default), "text")
    return labelled(label, tag("input", name=name, required="", spellcheck="false"), type_.pasted)


def _list_field(name: str, parameter: Parameter) -> Html:
    """A box with one item on each line, so that a comma can separate thousands."""
    kinds = [parse_parameter_type(each).kind for each in parameter.type.split(":")]
    example = ": ".join(ITEMS.get(kind, kind) for kind in kinds)
    control = tag(
        "textarea",
        name=name,
        rows=3,
        placeholder=example,
        spellcheck="false",
        data_items=" ".join(kinds),
    )
    return labelled(parameter.name, control, f"{parameter.length}, one on each line")


ITEMS = {"owner": "wallet or address", "boolean": "yes or no"}
"""How an empty list's box describes a part of an item, if not by its kind."""

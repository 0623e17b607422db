"""Forms that call the JSON API. `grail/web/forms.js` sends them, and shows the answers."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Literal

from grail.display import Html, tag
from grail.display.user_input import SLIPPAGE
from grail.markup import markup
from grail.payments.session import Session
from grail.wallet.payee import wallet_names
from grail.web.site import link, section

Answer = Literal["receipt", "answer", "theft", "wallet", "nothing"]
"""How the script shows a form's result."""

PAYEES = "payees"
"""The id of the list of wallets that a field for a receiver suggests."""


def form(
    name: str,
    post: str,
    button: str,
    *fields: Html,
    preview: str = "",
    answer: Answer = "receipt",
    as_chosen: bool = False,
    output: str = "",
) -> Html:
    """A form with the id `name`, which posts its fields to the API's path `post`.

    With `preview`, that path is asked first, and the user confirms its answer. With `as_chosen`,
    the toolbar's wallet is sent as `wallet`. `output` is the id of an `answers()` element outside
    the form, for a form that disappears when it succeeds.
    """
    options = {"data_preview": preview, "data_output": output, "data_wallet": "chosen" * as_chosen}
    return tag(
        "form",
        *fields,
        tag("button", button),
        "" if output else answers(),
        id=name,
        data_post=post,
        data_answer=answer,
        autocomplete="off",
        **{key: value for key, value in options.items() if value},
    )


def answers(**attributes: str) -> Html:
    """The place for a form's answer. Live updates leave it alone."""
    return tag("output", data_own="", **attributes)


def labelled(label: str, control: Html, note: str = "") -> Html:
    """A field with its label, and a note such as its unit."""
    return tag("label", tag("span", label, " ", tag("small", note) if note else ""), control)


def amount_field(name: str, label: str, unit: str = "", **attributes: str) -> Html:
    """A field for a whole number. It may be typed with separators, as in 20,000."""
    control = tag("input", name=name, required="", data_number="", **attributes)
    return labelled(label, control, unit)


def slippage_field(*, is_shown: bool = True) -> Html:
    """A field for the slippage in percent. If it is hidden, a preview with a limit reveals it."""
    value = f"{SLIPPAGE / 100:g}"
    control = tag("input", name="slippage", value=value, inputmode="decimal", data_percent="")
    label, look = tag("span", "Slippage ", tag("small", "%")), "" if is_shown else " unneeded"
    return tag("label", label, control, class_=f"slippage{look}", data_own="")


def prose(text: str) -> Html:
    """The text of a docstring. What stands between backticks is shown as code."""
    parts = re.split(r"``?([^`]+)``?", text)
    return Html("".join(tag("code", p) if at % 2 else markup(p) for at, p in enumerate(parts)))


def payee_field(name: str, label: str) -> Html:
    """A field for an address or a wallet's name."""
    control = tag("input", name=name, required="", list=PAYEES, spellcheck="false")
    return labelled(label, control, "wallet or address")


def choice(name: str, label: str, options: Iterable[tuple[str, str]], **attributes: str) -> Html:
    """A field that offers (value, text) pairs."""
    offered = (tag("option", text, value=value) for value, text in options)
    return labelled(label, tag("select", *offered, name=name, **attributes))


def hidden(name: str, value: object, **attributes: str) -> Html:
    """A field that the user does not see."""
    return tag("input", type="hidden", name=name, value=str(value), **attributes)


def mine_button(name: str, blocks: int, output: str) -> Html:
    """A button that mines blocks."""
    said = "Mine a block" if blocks == 1 else f"Mine {blocks:,} blocks"
    count = hidden("blocks", blocks, data_count="")
    return form(name, "mine", said, count, answer="nothing", output=output)


def card(title: str, *parts: str, about: str = "") -> Html:
    """A box with a title, for one form."""
    said = tag("p", about, class_="soft") if about else ""
    return tag("div", tag("h3", title), said, *parts, class_="card")


def toolbar(session: Session, viewed: str = "") -> Html:
    """The bar above each view: the wallet that acts, its balance, and the newest block.

    `viewed` is the wallet whose own view this is.
    """
    names, ledger = wallet_names(session.store), session.ledger
    options = [tag("option", name, value=name) for name in names]
    select = tag("select", *options, id="wallet", data_viewed=viewed, autocomplete="off")
    who = [tag("label", "Act as ", select), tag("span", id="holds", data_own="")]
    offers = "Faucet, pay, peg" if session.mines else "Pay, peg"
    who += [] if viewed else [tag("a", offers, id="opener", data_own="")]
    waiting = f", {len(ledger.waiting):,} unconfirmed" if ledger.waiting else ""
    return section(
        "toolbar",
        tag("div", *(who if names else [link("Make a wallet", "wallets")]), id="who"),
        tag(
            "div",
            tag("span", f"block {ledger.height:,}{waiting}", id="tip"),
            mine_button("mine", 1, "mined") if session.mines else "",
            id="mining",
        ),
        answers(id="mined"),
        tag("datalist", *options, id=PAYEES),
    )

"""The fields in which a user chooses an app's coins. `web/coins.js` selects the user's own."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grail.display import Html, tag
from grail.display.amounts import get_display_denominations
from grail.page.api.coin_owners import OfferedCoin
from grail.page.api.formatting import format_amounts, format_inline
from grail.page.forms import render_labelled_field
from grail.payments.session import Session
from grail.protocol.charms.app import script_fe
from grail.wallet.named_values import label_owner
from grail.wallet.payee import namesakes


@dataclass(frozen=True)
class CoinChoices:
    """The coins that an app's forms offer, and the names of local wallets by owner number."""

    coins: Sequence[OfferedCoin]
    wallets: Mapping[int | None, Sequence[str]]

    @classmethod
    def from_session(cls, session: Session, coins: Sequence[OfferedCoin]) -> CoinChoices:
        """Offer coins to the wallets of this session."""
        groups = namesakes(session.store, session.network.chain) if coins else {}
        return cls(
            coins,
            {
                script_fe(script): [account.name for account in accounts]
                for script, accounts in groups.items()
            },
        )

    def render_field(self, name: str, label: str, kind: str, *, is_list: bool = False) -> Html:
        """Render a choice among the coins of one kind, with none of them selected."""
        options = [self._render_option(coin) for coin in self.coins if coin.view.what == kind]
        attributes = {"name": name, "required": "", "data_coins": kind}
        if is_list:
            attributes["multiple"] = ""
        else:
            options.insert(
                0, tag("option", "Choose one" if options else f"No {kind} yet", value="")
            )
        return render_labelled_field(label, tag("select", *options, **attributes))

    def _render_option(self, coin: OfferedCoin) -> Html:
        return tag(
            "option",
            format_coin_label(coin),
            value=coin.id,
            data_wallets=" ".join(self.wallets.get(coin.sole_owner, ())),
            # A choice ends when the coin changes hands.
            data_identity=" ".join(f"{owner.number:x}" for owner in coin.owners.values()),
        )


def format_coin_label(coin: OfferedCoin) -> str:
    """Format a coin's title, owners and holdings as one line."""
    label = coin.title
    if "owner" in coin.view.fields:
        label += f" of {format_inline(label_owner(coin.view.fields['owner']))}"
    else:
        label += "".join(f", {role} {name}" for role, name in coin.format_owners().items())
    holds = coin.view.holds
    return f"{label}: {format_amounts(holds, get_display_denominations(holds))}" if holds else label

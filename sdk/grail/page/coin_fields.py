"""The fields in which a user chooses an app's coins. `web/coins.js` selects the user's own."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from grail.client.async_app import AsyncDeployedApp
from grail.client.metrics.source import PositionRow
from grail.client.metrics.tables import find_worst, rank_by_margin
from grail.client.metrics.values import MetricValue
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.display import Html, tag
from grail.display.amounts import get_display_denominations
from grail.page.api.coin_owners import OfferedCoin
from grail.page.api.formatting import format_amounts, format_inline
from grail.page.forms import render_labelled_field
from grail.protocol.charms.app import script_fe
from grail.protocol.charms.fact_list import Name
from grail.wallet.named_values import label_owner
from grail.wallet.payee import group_wallets_by_script


@dataclass(frozen=True)
class CoinChoices:
    """The coins that an app's forms offer, and the names of local wallets by owner number.

    - `metrics`: the metrics of each coin, by its title.
    - `open_actions`: those that never ask who calls them, so they take anybody's coin.
    """

    coins: Sequence[OfferedCoin]
    wallets: Mapping[int | None, Sequence[str]]
    metrics: Mapping[str, Sequence[MetricValue]] = field(default_factory=dict)
    open_actions: Sequence[str] = ()

    @classmethod
    def from_app(
        cls, app: AsyncDeployedApp, coins: Sequence[OfferedCoin], positions: Sequence[PositionRow]
    ) -> CoinChoices:
        """Offer coins to the wallets of the app's session."""
        session = app.session
        groups = group_wallets_by_script(session.store, session.network.chain) if coins else {}
        return cls(
            coins,
            {
                script_fe(script): [account.name for account in accounts]
                for script, accounts in groups.items()
            },
            {position.coin: position.values for position in positions},
            [method.name for method in app.description.methods.values() if _is_open(method)],
        )

    @property
    def own_kinds(self) -> set[str]:
        """The kinds of which a local wallet owns a coin."""
        return {coin.view.what for coin in self.coins if coin.sole_owner in self.wallets}

    def render_field(self, name: str, label: str, kind: str, *, is_list: bool = False) -> Html:
        """Render a choice among the coins of one kind, the worst first, with none selected."""
        coins = [coin for coin in self.coins if coin.view.what == kind]
        coins.sort(key=lambda coin: rank_by_margin(self.metrics.get(coin.title, ())))
        options = [*map(self._render_option, coins)]
        attributes = {"name": name, "required": "", "data_coins": kind}
        attributes["data_open_forms"] = " ".join(f"use-{name}" for name in self.open_actions)
        if is_list:
            attributes["multiple"] = ""
        else:
            options.insert(
                0, tag("option", "Choose one" if options else f"No {kind} yet", value="")
            )
        return render_labelled_field(label, tag("select", *options, **attributes))

    def _render_option(self, coin: OfferedCoin) -> Html:
        worst = find_worst(self.metrics.get(coin.title, ()))
        return tag(
            "option",
            format_coin_label(coin, worst),
            value=coin.id,
            data_wallets=" ".join(self.wallets.get(coin.sole_owner, ())),
            # A choice ends when the coin changes hands.
            data_identity=" ".join(f"{owner.number:x}" for owner in coin.owners.values()),
            **({"data_beyond_limit": ""} if worst and worst.is_beyond_limit else {}),
        )


def _is_open(method: Method) -> bool:
    return method.is_action and not any(
        isinstance(path, ExecutionPath) and Name.SIGNER in path.reads for path in method.paths
    )


def format_coin_label(coin: OfferedCoin, metric: MetricValue | None = None) -> str:
    """Format a coin's title, owners, metric and holdings as one line."""
    label = coin.title
    if "owner" in coin.view.fields:
        label += f" of {format_inline(label_owner(coin.view.fields['owner']))}"
    else:
        label += "".join(f", {role} {name}" for role, name in coin.format_owners().items())
    details = [f"{metric.label} {metric.flagged_text}"] if metric else []
    if holds := coin.view.holds:
        details.append(format_amounts(holds, get_display_denominations(holds)))
    return f"{label}: {', '.join(details)}" if details else label

"""An app's standing prices: the oracle's card, and the parameters that forms leave out."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from msgspec.structs import replace

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.prices.feeds import TEACHER
from grail.client.metrics.values import MetricValue
from grail.client.prices.declarations import Pair, find_declared_price
from grail.client.results.app_table import format_app_id
from grail.display import Html, tag
from grail.display.key_figures import abbreviate_id
from grail.errors import GrailError
from grail.page.api.apps import App, Method
from grail.page.api.metrics import list_price_values
from grail.page.forms import render_form, render_hidden_field
from grail.page.metrics.cards import render_problems, render_value
from grail.page.public.session import is_visitor
from grail.page.widgets import render_avatar
from grail.wallet.payee import list_wallet_names
from grail.web.error_texts import format_error_line


@dataclass(frozen=True)
class PriceCard:
    """The prices that a wallet signs or could sign. `problem` says why they cannot be read."""

    app: AsyncDeployedApp
    signers: Mapping[Pair, str] = field(default_factory=dict)
    values: Mapping[Pair, MetricValue] = field(default_factory=dict)
    problem: str = ""

    @classmethod
    def from_app(cls, app: AsyncDeployedApp) -> PriceCard:
        """Read an app's prices at the last refresh."""
        feed = app.reader.prices
        pairs = feed.list_pairs()
        if not pairs:
            return cls(app)
        try:
            signers = {pair: price.wallet for pair, price in feed.read_standing().items()}
            if oracle := next(iter(signers.values()), "") or _find_local_oracle(app):
                signers = {pair: signers.get(pair, oracle) for pair in pairs}
            return cls(app, signers, dict(zip(pairs, list_price_values(app), strict=True)))
        except GrailError as error:
            return cls(app, problem=format_error_line(error, is_visitor=is_visitor(app.session)))

    def omit_price_parameters(self, api_app: App) -> App:
        """Return an app without the parameters that get one of these prices."""
        actions = self._omit_from_methods(api_app.actions)
        questions = self._omit_from_methods(api_app.questions)
        return replace(api_app, actions=actions, questions=questions)

    def _omit_from_methods(self, methods: Sequence[Method]) -> list[Method]:
        declarations = self.app.reader.amounts.get_declarations()

        def is_filled(method: Method, parameter: str) -> bool:
            with suppress(GrailError):  # the callee's own page says why its prices are unknown
                described = self.app.description.get_method(method.name)
                if self.app.reader.prices.has_callee_price(described, parameter):
                    return True
            price = find_declared_price(declarations, f"{method.name}.{parameter}")
            return price is not None and price.is_signed and price.pair in self.signers

        return [
            replace(each, parameters=[p for p in each.parameters if not is_filled(each, p.name)])
            for each in methods
        ]

    def render(self) -> str:
        """Render the card. `web/metrics.js` withdraws previews when `data-prices` changes."""
        if not (self.signers or self.problem):
            return ""
        sharer = "the site's author" if is_visitor(self.app.session) else "the teacher"
        names = (sharer if name == TEACHER else name for name in self.signers.values())
        signed_by = ", ".join(dict.fromkeys(names))
        subtitle = tag("small", f"Test feed, signed by {signed_by}") if signed_by else ""
        return tag(
            "section",
            tag("div", tag("h2", "Oracle prices"), subtitle, class_="split"),
            *map(self._render_row, self.signers),
            render_problems(self.values.values()),
            tag("p", self.problem, class_="bad") if self.problem else "",
            id="prices",
            class_="card padded",
            data_prices=" ".join(str(price.value) for price in self.values.values()),
        )

    def _render_row(self, pair: Pair) -> Html:
        price = self.values[pair]
        text = tag("div", tag("small", abbreviate_id(price.token)), tag("div", render_value(price)))
        figure = tag("div", render_avatar(price.token), text, class_="named")
        if self.signers[pair] == TEACHER:
            return figure
        unit = self.app.reader.prices.format_pair(pair)
        control = tag(
            "input",
            name="price",
            required="",
            inputmode="decimal",
            placeholder=unit,
            data_number=unit,
            aria_label=f"New price in {unit}",
        )
        return render_form(
            f"price-{pair.base}-{pair.quote}",
            f"apps/{format_app_id(self.app.contract)}/price",
            "Update",
            figure,
            control,
            render_hidden_field("unit", unit),
            render_hidden_field("wallet", self.signers[pair]),
            answer="price",
            accessible_name=f"Update {unit}",
        )


def _find_local_oracle(app: AsyncDeployedApp) -> str:
    for name in list_wallet_names(app.session.store):
        with suppress(GrailError):  # a damaged wallet, or a network other than regtest
            if app.reader.prices.is_oracle(name):
                return name
    return ""

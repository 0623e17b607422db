"""`grail.compare()`: lets a market's agents trade on each exchange alone, in a copy of it."""

from __future__ import annotations

import random
from array import array
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, overload

from grail.calls.user_warnings import warn
from grail.client.exchanges.market import Quotes, list_trading_pairs
from grail.client.prices.trades import takes_prices
from grail.comparison.market import Traders, Walk, random_walk, resolve_seed
from grail.studies.measures.backtest import (
    Backtest,
    BacktestRun,
    ExchangeSetup,
    Played,
    choose_sample_steps,
)
from grail.studies.measures.step_hook import OnStep, guard_hook
from grail.comparison.prices import read_relative_prices
from grail.comparison.results import Comparison
from grail.comparison.runs import Comparisons
from grail.studies.workers import run_in_parallel
from grail.display.amounts import PriceScale
from grail.display.progress import showing
from grail.errors import InvalidInput
from grail.market import inputs
from grail.market.listing import normalize_rejection
from grail.market.venue import copy_without_history
from grail.simulation.reading.markets import get_builtin_pool_state, get_exchange_state
from grail.user_input.callbacks import check_accepts_arguments
from grail.user_input.quantities import whole
from grail.user_input.short_repr import as_given

SAMPLES = 50
"""Depth is measured, and progress is shown, about this often for each exchange."""

SAMPLES_OF_RUNS = 20
"""Each of many runs keeps its measures of about so many steps."""

MAX_RUNS = 10_000

Exchanges = Iterable[object] | Mapping[str, object]


@overload
def compare(
    exchanges: Exchanges,
    prices: object = None,
    *,
    runs: None = None,
    traders: Traders | None = ...,
    seed: Any = 0,
    column: Any = None,
    order: str | int | None = None,
    token: object = None,
    on_step: OnStep | None = None,
    progress: bool = True,
) -> Comparison: ...
@overload
def compare(
    exchanges: Exchanges,
    prices: object = None,
    *,
    runs: int,
    traders: Traders | None = ...,
    seed: Any = 0,
    column: Any = None,
    order: str | int | None = None,
    token: object = None,
    on_step: OnStep | None = None,
    progress: bool = True,
) -> Comparisons: ...
def compare(
    exchanges: Exchanges,
    prices: object = None,
    *,
    runs: int | None = None,
    traders: Traders | None = Traders(),  # noqa: B008 -- it is frozen
    seed: Any = 0,
    column: Any = None,
    order: str | int | None = None,
    token: object = None,
    on_step: OnStep | None = None,
    progress: bool = True,
) -> Comparison | Comparisons:
    """Play the same prices and traders, and an arbitrageur, on exchanges of a simulation.

    `exchanges` are deployed apps, or a dict that gives them names. They trade the same two tokens
    at the same price. Each plays alone in a copy of its simulation, which stays as it is.

    `prices` is a list, a Series, a DataFrame, the path of a file, or a function that makes prices
    from a seed; by default, it is `random_walk()`. `column` chooses the prices among several
    columns, and `order` the times. The prices are those of `token`, by default the exchange's
    first, and are scaled to begin at the first exchange's price. With `traders=None`, only the
    arbitrageur trades. If a fee jumps at some size of a trade, the arbitrageur's profit can have
    two peaks, and it may find the lower one.

    `on_step(sim, app, price)` runs in each step before the arbitrage, such as to update an oracle.
    It gets the exchange's copy of the simulation, the app in it, and the market price. Liquidity
    that it adds or removes counts as neither profit nor loss.

    With `runs`, joblib plays so many markets: each has other traders, and another walk of the same
    kind. Another `seed` gives other markets, and None fresh ones. Raises `InvalidInput`.
    """
    if not isinstance(traders, Traders | None):
        raise InvalidInput(
            f"traders: got {as_given(traders)}, expected grail.Traders or None",
            hint="write traders=grail.Traders(per_step=5)",
        )
    if runs is not None and not 2 <= (runs := whole(runs, "runs")) <= MAX_RUNS:
        raise InvalidInput(
            f"runs: got {runs:,}, expected 2 to {MAX_RUNS:,}", hint="for a single run, omit runs="
        )
    prices = random_walk() if prices is None else prices
    seed = resolve_seed(seed)
    price_factory = _make_price_factory(prices, seed)
    first_prices = prices if price_factory is None else price_factory(0)
    series = read_relative_prices(first_prices, column, order)
    apps = inputs.index_exchanges_by_name(exchanges)
    entries, names = _build_exchange_entries(apps, token)
    if on_step is None:
        _reject_signed_prices(apps)
    denominations = next(iter(entries.values())).world.labels.denominations.select(names)
    steps = len(series.path) - 1
    sampled_steps = choose_sample_steps(steps, SAMPLES if runs is None else SAMPLES_OF_RUNS)
    game = _Game(entries, traders or Traders(per_step=0), seed, sampled_steps, on_step)
    local_game = game
    if on_step is not None:
        originals = [app._simulation for app in apps.values()]  # noqa: SLF001 -- an app's public names are its methods
        local_game = replace(game, on_step=guard_hook(on_step, originals))
    if runs is None:
        with showing("compare", len(entries) * len(sampled_steps), shown=progress) as advance:
            results = local_game.play_all_exchanges(series.path, 0, advance)
        measured = {name: result.columns for name, result in results.items()}
        return Comparison(
            measured,
            names,
            series.times,
            series.about,
            _warn_and_count_rejections([results]),
            denominations=denominations,
            notes=_list_notes(entries, [results]),
        )
    if price_factory is None and not game.traders.per_step:
        raise InvalidInput(
            "all runs would be the same: the prices are fixed, and there are no traders",
            hint="pass prices=grail.random_walk(...), "
            "or a function that generates prices from a seed",
        )
    path = series.path if price_factory is None else partial(_path, price_factory, column, order)
    paths = _generate_price_paths(path, runs, progress) if callable(prices) else [path] * runs
    all_results = []
    with showing("compare", runs, shown=progress) as advance:
        advance("runs")
        if on_step is not None:  # a worker cannot see whether the hook uses the wrong simulation
            all_results.append(local_game.run(0, paths[0]))
            advance("runs")
        tasks = [*enumerate(paths)][len(all_results) :]
        for result in run_in_parallel("compare", game.run, tasks):
            all_results.append(result)
            if len(all_results) < runs:
                advance("runs")
    about = "" if price_factory else f"{series.about or 'as given'}; the same in all runs"
    columns = {name: [result[name].columns for result in all_results] for name in entries}
    return Comparisons(
        columns,
        sampled_steps,
        names,
        about,
        _warn_and_count_rejections(all_results),
        notes=_list_notes(entries, all_results),
        denominations=denominations,
    )


def _derive_run_seed(base_seed: Any, seed: Any, run: int) -> Any:
    """The seed of a run's walk or traders. The first run of the seed 0 keeps their own."""
    return base_seed if (f"{seed}", run) == ("0", 0) else f"{base_seed}, seed {seed}, run {run}"


def _make_price_factory(prices: Any, seed: Any) -> Callable[[int], Any] | None:
    """The function that makes the prices of each run. None for fixed prices, or an edited walk."""
    if isinstance(prices, Walk) and prices == random_walk(**prices.given):
        return partial(_walk, prices.given, seed)
    if not callable(prices):
        return None
    check_accepts_arguments(prices, "prices", "seed")
    return partial(_call_price_function, prices, seed)


def _walk(arguments: Mapping[str, Any], seed: Any, run: int) -> list[float]:
    return [*random_walk(**{**arguments, "seed": _derive_run_seed(arguments["seed"], seed, run)})]


def _call_price_function(function: Callable[[int], Any], seed: Any, run: int) -> Any:
    first_seed = random.Random(f"runs {seed}").getrandbits(31)  # noqa: S311 -- no secret
    return function(first_seed + run)


def _path(
    price_factory: Callable[[int], Any], column: Any, order: Any, run: int
) -> Sequence[float]:
    return read_relative_prices(price_factory(run), column, order).path


def _generate_price_paths(make_path: Any, runs: int, progress: bool) -> list[Any]:
    """Call a user's function for each run here, in order. A worker would copy its generator."""
    paths = []
    with showing("compare", runs, shown=progress) as advance:
        for run in range(runs):
            advance("prices")
            paths.append(array("d", make_path(run)))
    if (distinct_count := len({hash(path.tobytes()) for path in paths})) < runs:
        warn(
            UserWarning(
                f"{runs - distinct_count:,} of {runs:,} runs have the same prices as an earlier "
                "one, so the intervals may be too narrow: "
                "generate the prices from the seed that your function gets"
            )
        )
    return paths


@dataclass(frozen=True)
class _Game:
    """All that a worker needs to play a run."""

    entries: Mapping[str, ExchangeSetup]
    traders: Traders
    seed: Any
    sampled: Sequence[int]
    on_step: OnStep | None

    def run(self, run: int, paths: Sequence[float] | Callable[[int], Any]) -> dict[str, Played]:
        """Play one of many runs, and keep only its sampled steps."""
        path = paths(run) if callable(paths) else paths
        if len(path) != self.sampled[-1] + 1:
            raise InvalidInput(
                f"run {run} has {len(path):,} prices, expected {self.sampled[-1] + 1:,} as in run 0"
            )
        return self.play_all_exchanges(path, run, None)

    def play_all_exchanges(
        self, path: Sequence[float], run: int, advance: Callable[[str], None] | None
    ) -> dict[str, Played]:
        """Play a run on each exchange. With `advance`, all steps are kept."""
        results = {}
        traders = replace(self.traders, seed=_derive_run_seed(self.traders.seed, self.seed, run))
        for name, entry in self.entries.items():
            report = None if advance is None else partial(advance, name)
            backtest = Backtest(entry, self.on_step)
            market = BacktestRun(backtest, traders, path, sampled=self.sampled, advance=report)
            results[name] = market.run(check_holdings=entry.counts_all_holdings and run == 0)
        return results


def _list_notes(
    entries: Mapping[str, ExchangeSetup], runs: Sequence[Mapping[str, Played]]
) -> tuple[str, ...]:
    """Return what a reader of the result must know about how the reserves were counted."""
    notes = []
    if names := [name for name, entry in entries.items() if entry.counts_all_holdings]:
        notes.append(f"{', '.join(names)}: all holdings count as reserves (no reserves= in Trades)")
    if names := [name for name in entries if any(run[name].has_liquidity_changes for run in runs)]:
        notes.append(
            f"{', '.join(names)}: on_step added or removed liquidity, "
            "which counts as neither profit nor loss"
        )
    if names := [name for name in entries if any(run[name].is_diluted for run in runs)]:
        notes.append(f"{', '.join(names)}: fees and result are net of shares minted for others")
    if names := [name for name in entries if any(run[name].is_dilution_unchecked for run in runs)]:
        notes.append(
            f"{', '.join(names)}: could not try a withdrawal, so a fee paid in shares may be missed"
        )
    return tuple(notes)


def _warn_and_count_rejections(runs: Sequence[Mapping[str, Played]]) -> dict[str, dict[str, int]]:
    """Issue each warning of the runs once, and return their total counts of rejections."""
    rejections = {}
    for name in runs[0]:
        messages = dict[str, str]()
        first_reasons = dict[str, str]()
        counts = Counter[str]()
        for result in (run[name] for run in runs):
            messages = result.warnings | messages
            for reason, count in result.refused.items():
                counts[first_reasons.setdefault(normalize_rejection(reason), reason)] += count
        for text in messages.values():
            warn(UserWarning(f"{name} {text}"))
        if counts:
            rejections[name] = dict(counts)
    return rejections


def _build_exchange_entries(
    apps: Mapping[str, Any], token: Any
) -> tuple[dict[str, ExchangeSetup], tuple[str, str]]:
    """An entry for each exchange, and the names of the priced token and of the other one."""
    pools, names = inputs.select_pairs(apps, token)
    first_name, first_pool = next(iter(pools.items()))
    tokens = first_pool.denominations.of_pair(*names)
    prices = {}
    for name, pool in pools.items():
        prices[name] = _read_price(name, pool, names)
        if pool.denominations.of_pair(*names) != tokens:
            raise InvalidInput(
                f"{' and '.join(names)} have different decimals at {name} than at {first_name}",
                hint="issue each token with the same decimals in all simulations",
            )
    inputs.check_start_prices(prices, PriceScale.from_pair(*tokens))
    market_price = prices[first_name]
    first_base = first_pool.names.index(names[0])
    reserves = first_pool.provider_reserves
    value = reserves[first_base] * market_price + reserves[1 - first_base]
    entries = {}
    for name, pool in pools.items():
        sim = apps[name]._simulation  # noqa: SLF001 -- an app's public names are its methods
        state = get_exchange_state(sim.world, pool.contract)
        is_builtin = get_builtin_pool_state(sim.world, state) is not None
        entries[name] = ExchangeSetup(
            copy_without_history(sim.world),
            pool.contract,
            pool.names.index(names[0]),
            market_price,
            value,
            pool.index,
            sim.funds,
            counts_all_holdings=pool.declared_reserves is None and not is_builtin,
        )
    return entries, names


def _reject_signed_prices(apps: Mapping[str, Any]) -> None:
    """An oracle that never follows the market would let the arbitrageur drain its exchange."""
    for name, app in apps.items():
        state = get_exchange_state(app._simulation.world, app.contract)  # noqa: SLF001 -- an app's public names are its methods
        if takes_prices(list_trading_pairs(state.app.outline, name)):
            raise InvalidInput(
                f"{name} trades at a signed price, which nothing here would update",
                hint="use grail.Market(exchanges, prices, oracle=wallet), "
                "or call set_price in a function that you pass as on_step=",
            )


def _read_price(name: str, pool: Quotes, names: tuple[str, str]) -> float:
    """Return an exchange's first price. Raises `InvalidInput` if it has nothing to measure."""
    if pool.refusal:
        raise InvalidInput(
            pool.refusal,
            hint="it rejected every trial trade; if it has an oracle, set a first price",
        )
    price = inputs.read_start_price(name, pool, names)
    if not (price and pool.estimated_price):
        raise InvalidInput(f"{name} trades nothing", hint="add liquidity to it first")
    if not any(pool.provider_reserves):
        raise InvalidInput(
            f"{name} holds neither {' nor '.join(names)}, so it has no value to measure",
            hint="compare the exchange that holds the reserves",
        )
    return price

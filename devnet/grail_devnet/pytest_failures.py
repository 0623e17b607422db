"""Adds a failed test's transactions to its report, and keeps its devnet on request."""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import partial, wraps
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from grail_devnet.failure_evidence import DevnetCopy, NetworkActivity
    from grail_devnet.networks_for_tests import NetworkForTests

KEEP_OPTION = "--grail-keep-failed"

KEPT = "grail_kept_devnet"
"""An attribute of a test's report. Reports also reach the main process of pytest-xdist."""

LAST_DEVNET = "last_devnet"
"""An attribute of the function of the fixture `fresh_devnet`: the last devnet that it started."""

Undo = Callable[[Any], AbstractContextManager[None]]


@dataclass
class _Failure:
    """An error, and the state of the test's networks when it was raised."""

    error: BaseException
    sections: list[tuple[str, str]] = field(default_factory=list)
    devnet: DevnetCopy | None = None

    def add_section(self, title: str, make_text: Callable[[], str | None]) -> None:
        """Never raises, because an error in a pytest hook ends the whole test run."""
        try:
            text = make_text()
        except Exception as exc:  # noqa: BLE001 -- a test may leave the network in any state
            text = f"not available: {type(exc).__name__}: {exc}"
        if text:
            self.sections.append((title, text))


class FailurePlugin:
    """Watches the fixtures `net` and `module_net`."""

    _running_test: pytest.Item

    def __init__(self, config: pytest.Config) -> None:
        self._should_keep: bool = config.getoption(KEEP_OPTION)
        # All workers of pytest-xdist get the same name, so only the first keeps a devnet.
        run_id = getattr(config, "workerinput", {}).get("testrunuid") or secrets.token_hex()
        self._devnet_name = f"failed-{hashlib.sha256(run_id.encode()).hexdigest()[:6]}"
        self._activities: dict[str, NetworkActivity] = {}
        self._undone_failure: _Failure | None = None

    @contextmanager
    def watch(self, fixture: str, network: NetworkForTests, net: Any) -> Iterator[None]:
        """Follow a fixture's connection during the `with` block."""
        from grail_devnet.failure_evidence import NetworkActivity

        self._activities[fixture] = NetworkActivity(network, net)
        try:
            with pytest.MonkeyPatch.context() as patch:
                # The class is patched, because a test may copy or pickle the object.
                patch.setattr(type(net), "undo", self._wrap_undo(type(net).undo))
                yield
        finally:
            self._activities.pop(fixture, None)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Leave out what earlier tests did on a shared network."""
        self._running_test = item
        self._undone_failure = None
        if (shared := self._activities.get("module_net")) is not None:
            self._activities["module_net"] = type(shared)(shared.network, shared.net)

    def _wrap_undo(self, undo: Undo) -> Undo:
        """Examine a failure inside `with net.undo():` before its transactions are undone."""

        @contextmanager
        @wraps(undo)
        def examine_and_undo(net: object) -> Iterator[None]:
            with undo(net):
                try:
                    yield
                except (Exception, pytest.fail.Exception) as exc:
                    self._undone_failure = self._examine_failure(self._running_test, exc)
                    raise

        return examine_and_undo

    def _list_activities(self, item: pytest.Item) -> list[NetworkActivity]:
        fixtures = getattr(item, "fixturenames", ())
        return [activity for name, activity in self._activities.items() if name in fixtures]

    def _examine_failure(self, item: pytest.Item, error: BaseException) -> _Failure:
        if self._undone_failure is not None and self._undone_failure.error is error:
            return self._undone_failure
        failure = _Failure(error)
        for activity in self._list_activities(item):
            failure.add_section("transactions of this test", activity.format_transactions)
            failure.add_section("operators' logs", partial(activity.format_logs, error))
        if self._should_keep:
            failure.add_section("kept devnet", partial(self._copy_devnet, item, failure))
        return failure

    def _copy_devnet(self, item: pytest.Item, failure: _Failure) -> None:
        from grail_devnet.failure_evidence import DevnetCopy
        from grail_devnet.networks_for_tests import OnDevnet

        for activity in self._list_activities(item):
            if isinstance(activity.network, OnDevnet):
                failure.devnet = DevnetCopy(activity.network.operators, activity.net.session.store)
                return
        fixtures = getattr(item, "funcargs", {})
        devnet = getattr(fixtures.get("fresh_devnet"), LAST_DEVNET, fixtures.get("devnet"))
        if devnet is not None:
            failure.devnet = DevnetCopy(devnet)

    def explain(self, item: pytest.Item, error: BaseException, report: pytest.TestReport) -> None:
        """Add the sections to a failed test's report."""
        failure = self._examine_failure(item, error)
        if failure.devnet is not None:
            failure.add_section("kept devnet", partial(self._keep_devnet, failure.devnet, report))
        # JUnit XML has only the sections of the error, not those of the report.
        if (add_section := getattr(report.longrepr, "addsection", None)) is None:
            report.sections += failure.sections
            return
        for title, text in failure.sections:
            add_section(title, text)

    def _keep_devnet(self, devnet: DevnetCopy, report: pytest.TestReport) -> str | None:
        is_first = devnet.keep_as(self._devnet_name)
        self._should_keep = False
        if not is_first:
            return None
        setattr(report, KEPT, self._devnet_name)
        return self._devnet_name

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """Print the commands that open the kept devnet."""
        stats = terminalreporter.stats
        reports = [*stats.get("failed", ()), *stats.get("error", ())]
        if not reports or not terminalreporter.config.getoption(KEEP_OPTION):
            return
        text = f"{KEEP_OPTION} kept nothing: it needs a test that fails on --grail-network=devnet"
        for report in reports:
            if name := getattr(report, KEPT, None):
                text = (
                    f"The devnet of {report.nodeid} is kept. To open it in the web UI:\n"
                    f"    grail devnet start --name {name}\n"
                    f"    grail devnet page --name {name}\n"
                    f"To delete it:\n    grail devnet down --name {name}"
                )
        terminalreporter.write_line(text, yellow=True)

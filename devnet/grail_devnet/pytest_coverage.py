"""`pytest --grail-coverage`: reports the paths and rules of apps that the tests reached.

Wallets run in the test's process on every network, so their calls are recorded there. Each worker
of pytest-xdist counts its own calls, and the main process adds up the counts.
"""

from __future__ import annotations

import argparse
import os
import sys
import warnings
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from grail.contract.guarded import PooledApp

COUNTS = "grail_coverage"
"""The key of a worker's counts in its output."""

MISLEADING = (
    "coverage.py counts every line of an app's actions as covered, because compiling runs them. "
    "--grail-coverage shows what the tests reached."
)


def add_options(group: pytest.OptionGroup) -> None:
    """Add `--grail-coverage`, and the options that imply it."""
    group.addoption(
        "--grail-coverage",
        action="store_true",
        help="show which paths of each action the tests took, and which rules held and failed",
    )
    group.addoption("--grail-coverage-lcov", metavar="FILE", help="also write it as an LCOV file")
    group.addoption(
        "--grail-coverage-fail-under",
        metavar="PERCENT",
        type=_percent,
        help="fail if less is covered",
    )
    group.addoption(
        "--grail-coverage-source",
        metavar="PATH",
        action="append",
        help="measure only the apps in this file or folder; by default, all in the project",
    )


def _percent(text: str) -> float:
    with suppress(ValueError):
        if 0 <= (percent := float(text.removesuffix("%"))) <= 100:
            return percent
    raise argparse.ArgumentTypeError(f"got {text!r}, expected a number from 0 to 100")


def is_wanted(config: pytest.Config) -> bool:
    """Return whether an option asks for coverage."""
    more = (
        config.getoption(f"--grail-coverage-{each}") for each in ("lcov", "fail-under", "source")
    )
    return config.getoption("--grail-coverage") or any(each is not None for each in more)


def warn_of_line_coverage(reporter: pytest.TerminalReporter) -> None:
    """Warn if coverage.py has measured a run with an app, unless the true report follows."""
    is_measured = (
        getattr(reporter.config.option, "cov_source", None) or "COVERAGE_RUN" in os.environ
    )
    if is_measured and "grail.contract.guarded" in sys.modules and not is_wanted(reporter.config):
        reporter.write_line(MISLEADING, yellow=True)


class CoveragePlugin:
    """Records the calls of a test session, and reports them at its end."""

    def __init__(self, config: pytest.Config) -> None:
        from grail.contract.measure.coverage import Coverage
        from grail.contract.measure.recording import record_calls

        self._config, here = config, config.invocation_params.dir
        self._sources = [(here / p).resolve() for p in config.option.grail_coverage_source or ()]
        for path in self._sources:
            if not path.exists():
                raise pytest.UsageError(f"--grail-coverage-source: there is no {path}")
        stack = ExitStack()
        config.add_cleanup(stack.close)
        self._recorded = stack.enter_context(record_calls())
        self._coverage = Coverage()
        self._failures: list[str] = []

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        """Add the counts of a worker. A worker that crashed has none."""
        self._coverage.add_json(getattr(node, "workeroutput", {}).get(COUNTS, "[]"))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Count the calls, write the file, and compare with the threshold."""
        if not self._has_run(session.exitstatus):
            return
        if not self._config.pluginmanager.has_plugin("dsession"):  # else only workers ran tests
            self._count()
        if hasattr(self._config, "workeroutput"):
            self._config.workeroutput[COUNTS] = self._coverage.to_json()
            return
        if lcov := self._config.option.grail_coverage_lcov:
            self._write(self._config.invocation_params.dir / lcov)
        least = self._config.option.grail_coverage_fail_under
        if least is not None and self._coverage.percent < least:
            self._failures.append(f"the coverage is below {least:g} %")
        if self._failures and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(
        self, terminalreporter: pytest.TerminalReporter, exitstatus: int
    ) -> None:
        """Print the report."""
        if not self._has_run(exitstatus):
            return
        terminalreporter.section("coverage of apps")
        if self._coverage.items:
            terminalreporter.write_line(self._coverage.text(self._config.rootpath))
        else:
            where = ", ".join(map(str, self._sources or [self._config.rootpath]))
            terminalreporter.write_line(f"the tests imported no app from {where}", yellow=True)
        for failure in self._failures:
            terminalreporter.write_line(f"FAILED: {failure}", red=True, bold=True)

    def _has_run(self, status: int) -> bool:
        ended = status in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED)
        return ended and not self._config.option.collectonly

    def _write(self, path: Path) -> None:
        from grail.commands.output_files import write_files_atomically
        from grail.errors import InvalidInput

        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            write_files_atomically({path: self._coverage.format_lcov(self._config.rootpath)})
        except (OSError, InvalidInput) as exc:
            self._failures.append(f"the LCOV file was not written: {exc}")

    def _count(self) -> None:
        """Count the apps that tests deployed, and those that they only imported.

        Of a base class that was not deployed, only those methods count whose lines no derived class
        runs.
        """
        from grail.contract.measure.coverage import measure_app_coverage
        from grail.contract.measure.other_apps import find_callee_rejections

        deployed, imported = self._recorded.deployed, self._imported()
        with warnings.catch_warnings(action="ignore"):  # deploying has shown them
            apps = _distinct([*deployed, *imported])
            endings = [*self._recorded.endings]
            for app in {rules: each for each, rules in apps.items()}.values():
                endings += find_callee_rejections(app, self._recorded.endings)
            lines: dict[type, set[tuple[str, int]]] = {}
            for app in sorted(filter(self._is_measured, apps), key=lambda a: -len(a.__mro__)):
                alike = [each for each in apps if apps[each] == apps[app]]
                is_only = ([each for each in alike if each in deployed] or alike) == [app]
                items = [*measure_app_coverage(app, _home(app), endings, include_opened=is_only)]
                derived = [found for each, found in lines.items() if issubclass(each, app)]
                ran = [item for item, _ in items if item.kind == "line"]
                lines[app] = {(item.file, item.line) for item in ran}
                if derived and app not in deployed:
                    inherited = set().union(*derived)
                    own = {item.method for item in ran if (item.file, item.line) not in inherited}
                    items = [(item, count) for item, count in items if item.method in own]
                self._coverage.add(items)

    def _imported(self) -> list[type[PooledApp]]:
        """Return the project's apps that have a name in their modules, unlike the audit's."""
        from grail.contract.guarded import PooledApp

        def is_named(app: type) -> bool:
            return getattr(sys.modules.get(app.__module__), app.__name__, None) is app

        return [app for app in _derived(PooledApp) if is_named(app) and self._is_measured(app)]

    def _is_measured(self, app: type) -> bool:
        if not _home(app):
            return False
        path = Path(_home(app)).resolve()
        if self._sources:
            return any(map(path.is_relative_to, self._sources))
        is_installed = {"site-packages", "dist-packages"} & {*path.parts}
        return path.is_relative_to(self._config.rootpath.resolve()) and not is_installed


def _distinct(apps: Iterable[Any]) -> dict[type[PooledApp], object]:
    """Return each app with its rules. A function may make the same class in each test."""
    from grail.contract.measure.recording import fingerprint_app, format_class_origin
    from grail.contract.pooled_compiler import describe
    from grail.errors import GrailError

    first: dict[tuple[str, object], type[PooledApp]] = {}
    for app in dict.fromkeys(apps):
        with suppress(GrailError):  # nobody can deploy the class, so it has no calls to cover
            first.setdefault((format_class_origin(app), fingerprint_app(describe(app))), app)
    return {app: rules for (_, rules), app in first.items()}


def _derived(base: type[PooledApp]) -> Iterator[type[PooledApp]]:
    for each in base.__subclasses__():
        yield each
        yield from _derived(each)


def _home(app: type) -> str:
    """Return the file that defines a class, or an empty text."""
    return getattr(sys.modules.get(app.__module__), "__file__", None) or ""

"""`pytest --grail-coverage`: reports the paths and rules of apps that the tests reached.

Wallets run in the test's process on every network, so their calls are recorded there. Each worker
of pytest-xdist counts its own calls, and the main process adds up the counts.
"""

from __future__ import annotations

import argparse
import os
import sys
import warnings
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from grail.contract.pooled_app import PooledApp

ERRORS_KEY = "grail_compile_errors"
COUNTS_KEY = "grail_coverage"
"""The key of a worker's counts in its output."""

LINE_COVERAGE_WARNING = (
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
        type=_parse_percent,
        help="fail if the coverage is below this percentage",
    )
    group.addoption(
        "--grail-coverage-source",
        metavar="PATH",
        action="append",
        help="measure only the apps in this file or folder; by default, all in the project",
    )


def _parse_percent(text: str) -> float:
    with suppress(ValueError):
        if 0 <= (percent := float(text.removesuffix("%"))) <= 100:
            return percent
    raise argparse.ArgumentTypeError(f"got {text!r}, expected a number from 0 to 100")


def is_coverage_requested(config: pytest.Config) -> bool:
    """Return whether an option asks for coverage."""
    option_values = (
        config.getoption(f"--grail-coverage-{suffix}")
        for suffix in ("lcov", "fail-under", "source")
    )
    return config.getoption("--grail-coverage") or any(value is not None for value in option_values)


def warn_of_line_coverage(reporter: pytest.TerminalReporter) -> None:
    """Warn if coverage.py measured a run with an app, unless `--grail-coverage` is on."""
    is_measured = (
        getattr(reporter.config.option, "cov_source", None) or "COVERAGE_RUN" in os.environ
    )
    if (
        is_measured
        and "grail.contract.pooled_app" in sys.modules
        and not is_coverage_requested(reporter.config)
    ):
        reporter.write_line(LINE_COVERAGE_WARNING, yellow=True)


class CoveragePlugin:
    """Records the calls of a test session, and reports them at its end."""

    def __init__(self, config: pytest.Config) -> None:
        from grail.contract.measure.coverage import Coverage
        from grail.contract.measure.recording import record_calls

        self._config = config
        cwd = config.invocation_params.dir
        self._sources = [(cwd / p).resolve() for p in config.option.grail_coverage_source or ()]
        for path in self._sources:
            if not path.exists():
                raise pytest.UsageError(f"--grail-coverage-source: there is no {path}")
        stack = ExitStack()
        config.add_cleanup(stack.close)
        self._recording = stack.enter_context(record_calls())
        self._coverage = Coverage()
        self._failures: list[str] = []
        self._compile_errors: set[str] = set()

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        """Add the counts of a worker. A worker that crashed has none."""
        output = getattr(node, "workeroutput", {})
        self._coverage.add_json(output.get(COUNTS_KEY, "[]"))
        self._compile_errors.update(output.get(ERRORS_KEY, ()))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Count the calls, write the file, and compare with the threshold."""
        if not self._has_run_tests(session.exitstatus):
            return
        if not self._config.pluginmanager.has_plugin("dsession"):  # else only workers ran tests
            self._collect_coverage()
        if hasattr(self._config, "workeroutput"):
            self._config.workeroutput[COUNTS_KEY] = self._coverage.to_json()
            self._config.workeroutput[ERRORS_KEY] = list(self._compile_errors)
            return
        if lcov := self._config.option.grail_coverage_lcov:
            self._write_lcov(self._config.invocation_params.dir / lcov)
        min_percent = self._config.option.grail_coverage_fail_under
        if min_percent is not None and self._coverage.percent < min_percent:
            self._failures.append(f"the coverage is below {min_percent:g} %")
        if self._failures and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(
        self, terminalreporter: pytest.TerminalReporter, exitstatus: int
    ) -> None:
        """Print the report."""
        if not self._has_run_tests(exitstatus):
            return
        terminalreporter.section("coverage of apps")
        for error in sorted(self._compile_errors):
            terminalreporter.write_line(error, yellow=True)
        if self._coverage.items:
            terminalreporter.write_line(self._coverage.text(self._config.rootpath))
        elif not self._compile_errors:
            source_paths = ", ".join(map(str, self._sources or [self._config.rootpath]))
            terminalreporter.write_line(
                f"the tests imported no app from {source_paths}", yellow=True
            )
        for failure in self._failures:
            terminalreporter.write_line(f"FAILED: {failure}", red=True, bold=True)

    def _has_run_tests(self, exit_status: int) -> bool:
        is_complete = exit_status in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED)
        # --setup-plan implies --setup-only.
        is_setup_only = self._config.getoption("setuponly", default=False)
        return is_complete and not self._config.option.collectonly and not is_setup_only

    def _write_lcov(self, path: Path) -> None:
        from grail.errors import InvalidInput
        from grail.storage.output_files import write_files_atomically

        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            write_files_atomically({path: self._coverage.format_lcov(self._config.rootpath)})
        except (OSError, InvalidInput) as exc:
            self._failures.append(f"the LCOV file was not written: {exc}")

    def _collect_coverage(self) -> None:
        """Count the apps that tests deployed, and those that they only imported.

        Of a base class that was not deployed, only those methods count whose lines no derived class
        runs.
        """
        from grail.contract.measure.coverage import measure_app_coverage
        from grail.contract.measure.other_apps import find_callee_rejections

        deployed_apps = self._recording.deployed
        imported_apps = self._list_imported_apps()
        with warnings.catch_warnings(action="ignore"):  # deploying has shown them
            apps, errors = _compile_apps([*deployed_apps, *imported_apps])
            for app in filter(self._is_measured, errors):
                is_base = any(app in other.__mro__[1:] for other in (*apps, *errors))
                if not is_base:  # a base class may be incomplete
                    self._compile_errors.add(errors[app])
            endings = [*self._recording.endings]
            for app in {rules: other_app for other_app, rules in apps.items()}.values():
                endings += find_callee_rejections(app, self._recording.endings)
            lines: dict[type, set[tuple[str, int]]] = {}
            for app in sorted(filter(self._is_measured, apps), key=lambda a: -len(a.__mro__)):
                equivalent_apps = [other_app for other_app in apps if apps[other_app] == apps[app]]
                is_unique = (
                    [other_app for other_app in equivalent_apps if other_app in deployed_apps]
                    or equivalent_apps
                ) == [app]
                items = [
                    *measure_app_coverage(
                        app, _get_source_file(app), endings, include_opened=is_unique
                    )
                ]
                subclass_lines = [
                    app_lines
                    for other_app, app_lines in lines.items()
                    if issubclass(other_app, app)
                ]
                line_items = [item for item, _ in items if item.kind == "line"]
                lines[app] = {(item.file, item.line) for item in line_items}
                if subclass_lines and app not in deployed_apps:
                    inherited_lines = set().union(*subclass_lines)
                    own_methods = {
                        item.method
                        for item in line_items
                        if (item.file, item.line) not in inherited_lines
                    }
                    items = [(item, count) for item, count in items if item.method in own_methods]
                self._coverage.add(items)

    def _list_imported_apps(self) -> list[type[PooledApp]]:
        """Return the project's apps that have a name in their modules, unlike the audit's."""
        from grail.contract.pooled_app import PooledApp
        from grail.contract.reflection.source import iter_subclasses

        def is_module_attribute(app: type) -> bool:
            return getattr(sys.modules.get(app.__module__), app.__name__, None) is app

        return [
            app
            for app in iter_subclasses(PooledApp)
            if is_module_attribute(app) and self._is_measured(app)
        ]

    def _is_measured(self, app: type) -> bool:
        if not _get_source_file(app):
            return False
        path = Path(_get_source_file(app)).resolve()
        if self._sources:
            return any(map(path.is_relative_to, self._sources))
        is_installed = {"site-packages", "dist-packages"} & {*path.parts}
        return path.is_relative_to(self._config.rootpath.resolve()) and not is_installed


def _compile_apps(apps: Iterable[Any]) -> tuple[dict[type[PooledApp], object], dict[type, str]]:
    """Return the rules of each distinct app, and the error of each that does not compile."""
    from grail.contract.measure.recording import fingerprint_app, format_class_origin
    from grail.contract.pipeline.pooled_compiler import describe
    from grail.errors import GrailError

    errors = {}
    # A function may make the same class in each test.
    unique_apps: dict[tuple[str, object], type[PooledApp]] = {}
    for app in dict.fromkeys(apps):
        try:
            unique_apps.setdefault((format_class_origin(app), fingerprint_app(describe(app))), app)
        except GrailError as error:
            errors[app] = f"{app.__name__} cannot be compiled, so it is not measured: {error}"
    return {app: rules for (_, rules), app in unique_apps.items()}, errors


def _get_source_file(app: type) -> str:
    """Return the file that defines a class, or an empty string."""
    return getattr(sys.modules.get(app.__module__), "__file__", None) or ""

"""A plugin that reports the peak memory of each worker at the end of a run."""

import sys

import pytest

_peaks: dict[str, tuple[int, str]] = {}
"""The peak memory of each worker in MB, and the test in which it was reached."""


def read_peak_bytes():
    if sys.platform == "win32":
        import psutil

        return psutil.Process().memory_info().peak_wset
    import resource

    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak * (1 if sys.platform == "darwin" else 1_024)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    report.peak_mb = read_peak_bytes() // 10**6
    return report


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    worker, peak = getattr(report, "worker_id", ""), getattr(report, "peak_mb", 0)
    if worker and peak > _peaks.get(worker, (0,))[0]:
        _peaks[worker] = peak, report.nodeid


def pytest_terminal_summary(terminalreporter) -> None:
    for worker, (peak, test) in sorted(_peaks.items()):
        terminalreporter.write_line(f"peak memory of {worker}: {peak:,} MB, in {test}")

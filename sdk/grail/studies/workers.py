"""Plays runs in joblib's workers, or in this process if a worker would get other code."""

from __future__ import annotations

import io
import pickle
import secrets
import sys
import threading
import warnings
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property, lru_cache
from pathlib import Path
from types import ModuleType
from typing import Any

import cloudpickle

from grail import browser
from grail.calls.user_warnings import redirect_warnings
from grail.contract.app_class.utxo_classes import MainUtxo, collect_app_code
from grail.contract.checks.copied_globals import find_stale_global
from grail.contract.execution.plain.edits import RulesWarning
from grail.display import notebook
from grail.errors import InvalidInput
from grail.runtime.code_origin import Origin, find_origin, is_gallery_module

MAX_LOADED_FUNCTIONS = 8

_REGISTRY_LOCK = threading.RLock()
"""All threads share cloudpickle's registry of the modules that it pickles by value."""


def run_in_parallel[T](
    caller: str, play: Callable[..., T], tasks: Iterable[tuple[Any, ...]]
) -> Generator[T]:
    """Yield `play(*task)` for each task in order, on all cores or as joblib is configured.

    joblib takes only a few tasks ahead of its workers, so `tasks` may generate large ones.
    """
    browser.load_package("joblib", f"{caller} with several runs")
    import joblib

    backend, jobs = joblib.parallel.get_active_backend()
    options: dict[str, Any] = {
        "n_jobs": -1 if jobs is None else jobs,
        "return_as": "generator" if backend.supports_return_generator else "list",
    }
    if isinstance(backend, joblib.parallel.LokyBackend):
        # A kept worker has the old code of each module that it has imported by itself, as for an
        # `import` inside a function. joblib replaces its workers when `initargs` change.
        configured = backend.backend_kwargs
        options["initializer"] = _initialize_worker
        options["initargs"] = (
            _read_modification_times(),
            configured.get("initializer"),
            configured.get("initargs", ()),
        )
    portable_play = _PortableFunction(play)
    has_noted = False
    with joblib.Parallel(**options) as parallel, ExitStack() as stack:
        results = parallel(joblib.delayed(portable_play)(*task) for task in tasks)
        if isinstance(results, Generator):
            stack.callback(_close_quietly, results)
        for result in results:
            if not isinstance(result, _DeclinedTask):
                yield result
                continue
            if not has_noted:
                notebook.show_note(
                    f"{caller} executes its runs in this process, because {result.reason}"
                )
                has_noted = True
            yield play(*result.task)


def _initialize_worker(
    _modification_times: object, initializer: Callable[..., object] | None, arguments: Iterable[Any]
) -> None:
    """Call the initializer of the user's `parallel_config`, whose place this function takes."""
    if initializer is not None:
        initializer(*arguments)


def _close_quietly(results: Generator[object]) -> None:
    """After an interrupt, joblib would warn of unused tasks, and advise to change our code."""
    with warnings.catch_warnings(action="ignore"):
        results.close()


def _find_user_modules() -> dict[ModuleType, Path]:
    """Return the imported source files that belong neither to a library nor to this package."""
    modules = {}
    for name, module in [*sys.modules.items()]:
        file = getattr(module, "__dict__", {}).get("__file__")
        is_source = isinstance(module, ModuleType) and isinstance(file, str) and file[-3:] == ".py"
        if not is_source or module.__name__ != name or is_gallery_module(name):
            continue
        if find_origin(name, file) is Origin.AUTHOR:
            modules[module] = Path(str(file))
    return modules


def _read_modification_times() -> dict[str, int]:
    times = {}
    for module, file in _find_user_modules().items():
        with suppress(OSError):  # the file was deleted after its import
            times[module.__name__] = file.stat().st_mtime_ns
    return times


class _CurrentCodePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Rejects an app's class that reads an outdated copy of a global. A worker could not tell."""

    def reducer_override(self, value: object) -> Any:
        reduced = super().reducer_override(value)
        is_by_value = reduced is not NotImplemented
        if is_by_value and isinstance(value, type) and issubclass(value, MainUtxo):
            with suppress(InvalidInput):  # the class's deploy reports it
                if stale := find_stale_global(collect_app_code(value)):
                    raise pickle.PicklingError(
                        f"{value.__name__} reads an old copy of {stale.name}"
                    )
        return reduced


@contextmanager
def pickle_user_code_by_value() -> Iterator[None]:
    """Let cloudpickle take the user's functions, classes and constants as they are in this process.

    A worker that imported them would miss a reload or an assignment, and would see a file's edit
    that this process has not loaded.
    """
    with _REGISTRY_LOCK, ExitStack() as stack:
        registered = cloudpickle.list_registry_pickle_by_value()
        for module in _find_user_modules():
            if module.__name__ not in registered:
                cloudpickle.register_pickle_by_value(module)
                stack.callback(cloudpickle.unregister_pickle_by_value, module)
        yield


def _pickle_with_user_code(value: object) -> bytes:
    buffer = io.BytesIO()
    with pickle_user_code_by_value():
        _CurrentCodePickler(buffer).dump(value)
    return buffer.getvalue()


@dataclass(frozen=True)
class _DeclinedTask:
    """A worker's result for a task whose function it cannot restore."""

    reason: str
    task: tuple[Any, ...]


@dataclass(frozen=True)
class _Decliner:
    """Stands for a function that a worker cannot restore."""

    reason: str

    def __call__(self, *task: Any) -> _DeclinedTask:
        return _DeclinedTask(self.reason, task)


class _PortableFunction:
    """Arrives at a worker with the deployed rules, or else as a `_Decliner`.

    Only the worker can tell which: it builds each deployed app from its class again.
    """

    def __init__(self, play: Callable[..., object]) -> None:
        self._play = play

    def __call__(self, *task: Any) -> object:
        return self._play(*task)

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduced

    @cached_property
    def _reduced(self) -> tuple[Any, ...]:
        try:
            return _PickledFunction, (_pickle_with_user_code(self._play), secrets.token_bytes(16))
        except Exception as error:  # noqa: BLE001 -- pickling may run any code
            return _Decliner, (f"they cannot be pickled: {error}",)


@dataclass(frozen=True)
class _PickledFunction:
    """`nonce` keeps a worker from using what it has loaded for an earlier `run_in_parallel`."""

    pickled: bytes
    nonce: bytes

    def __call__(self, *task: Any) -> object:
        return _load_function(self, threading.get_ident())(*task)


@lru_cache(MAX_LOADED_FUNCTIONS)
def _load_function(function: _PickledFunction, _thread: int) -> Callable[..., object]:
    """Load once for each thread of a worker: building the apps can take longer than a run."""
    caught: list[Warning] = []
    try:
        with redirect_warnings(caught.append):
            play: Callable[..., object] = pickle.loads(function.pickled)  # noqa: S301 -- it is part of joblib's own pickle
    except Exception as error:  # noqa: BLE001 -- such as a library that only the parent has
        return _Decliner(f"a worker cannot load them: {error}")
    if any(isinstance(warning, RulesWarning) for warning in caught):
        return _Decliner("a worker cannot restore the rules that an app was deployed with")
    return play

"""The compiler's internals that the subjects need, on every compared version."""

import importlib
import warnings


def _import(module):
    """Import a module by its name in 0.10.0. Later versions keep that name, with a warning."""
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        return importlib.import_module(f"grail.contract.{module}")


Cache = _import("key_cache").Cache
CompiledApp = _import("compiler").CompiledApp
describe = _import("pooled_compiler").describe

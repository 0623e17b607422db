"""Runs on one version: `python -m compat.worker SUBJECT SEED`, or with the inputs on stdin."""

import importlib
import io
import json
import sys
import warnings
from contextlib import redirect_stderr, redirect_stdout
from functools import partial
from random import Random

from compat.facts import attempt
from compat.fixed_keys import fixed_keys
from compat.internals import Cache
from grail.storage.private_files import cache_root


def answer(subject, case):
    case.pop("right", None)
    with (
        warnings.catch_warnings(record=True, action="always") as caught,
        redirect_stdout(io.StringIO()),
        redirect_stderr(io.StringIO()),
    ):
        facts = attempt(partial(subject.answer, **case))
    kinds = {each.category.__name__ for each in caught if issubclass(each.category, UserWarning)}
    return facts if isinstance(facts, str) else facts | {" warns": " ".join(sorted(kinds))}


if __name__ == "__main__":
    module = importlib.import_module(f"compat.{sys.argv[1]}")
    if sys.argv[2:]:
        lines = module.inputs(Random(sys.argv[2]))
    else:
        lines = (answer(module, json.loads(line)) for line in sys.stdin.readlines())
    with fixed_keys(Cache(cache_root() / "released/answers")):
        for line in lines:
            print(json.dumps(line), flush=True)

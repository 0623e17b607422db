"""One function decides whose code a module is."""

import sysconfig

import pytest

from grail.runtime.code_origin import Origin, find_origin, list_packages

STDLIB = sysconfig.get_path("stdlib")


@pytest.mark.parametrize(
    ("module", "file", "origin"),
    [
        ("__main__", "", Origin.AUTHOR),
        (None, "<string>", Origin.AUTHOR),
        ("token", "/project/token.py", Origin.AUTHOR),
        ("grail_shop", "/project/grail_shop.py", Origin.AUTHOR),
        ("book.helpers", "/venv/site-packages/book/helpers.py", Origin.AUTHOR),
        ("bookkeeping", "/venv/site-packages/bookkeeping.py", Origin.LIBRARY),
        ("numpy", "/usr/dist-packages/numpy/__init__.py", Origin.LIBRARY),
        ("numpy", r"C:\venv\Lib\site-packages\numpy\__init__.py", Origin.LIBRARY),
        ("numpy", f"{STDLIB}/site-packages/numpy/__init__.py", Origin.LIBRARY),
        ("token", f"{STDLIB}/token.py", Origin.STANDARD_LIBRARY),
        ("abc", "<frozen abc>", Origin.STANDARD_LIBRARY),
        ("builtins", "", Origin.BUILT_IN),
        ("grail", "", Origin.OTHER_SDK),
        ("grail.contract.values", "/site-packages/grail/contract/values.py", Origin.COMPILER),
        ("grail.apps.pool.rules", "/site-packages/grail/apps/pool/rules.py", Origin.SHIPPED_APP),
    ],
)
def test_the_origin_of_a_module(module, file, origin):
    assert find_origin(module, file, list_packages(["book.app", "grail.apps.pool"])) is origin

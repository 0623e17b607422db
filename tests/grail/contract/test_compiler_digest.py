"""The caches' keys cover the code that makes a circuit, also during an upgrade of the SDK."""

import ast
import os
import subprocess
import sys
from functools import cache

import pytest

import grail
from grail.apps.token.rules import Token
from grail.contract import shipped_cache
from grail.contract.circuits import compiler
from grail.contract.circuits.ceremony import records
from grail.contract.circuits.key_cache import Cache
from grail.contract.execution import app_cache
from grail.contract.pipeline import pooled_compiler

AUDIT = "grail.contract.audit"

TRACE_WITHOUT_AUDIT = f"""
import sys
sys.modules["{AUDIT}"] = None  # so that importing it fails
from grail.apps.pool.rules import Pool
from grail.apps.token.rules import Token
from grail.apps.zkbtc.rules import ZkBtc
from grail.contract.pipeline import pooled_compiler
from grail.contract import shipped_cache
from grail.contract.circuits import zkapp
pooled_compiler.trace_rules(Pool)
for app in (Token, ZkBtc):
    for action in app.actions():
        zkapp.trace(app, action)
"""


def test_apps_that_are_cached_by_name_are_traced_without_the_audit():
    """The key of any other app is a hash of its trace, whatever that app imports."""
    subprocess.run([sys.executable, "-c", TRACE_WITHOUT_AUDIT], check=True, timeout=300)


def imports_audit(path):
    text = path.read_text(encoding="utf-8")
    if "audit" not in text:
        return False
    return any(
        f"{getattr(node, 'module', '')}.{alias.name}".lstrip(".").startswith(AUDIT)
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    )


def test_the_compiler_never_imports_the_files_that_its_digest_omits():
    package = compiler.PACKAGE
    hashed = set(compiler._list_compiler_sources())
    omitted = set(package.glob("contract/**/*.py")) - hashed
    assert omitted == set(package.glob("contract/audit/**/*.py"))
    importers = filter(imports_audit, hashed - set(package.glob("apps/**/*.py")))
    assert [path.name for path in importers] == ["pooled_app.py"]  # for `PooledApp.audit`


class FakeInstallation:
    """Files that the compiler takes for its own."""

    def __init__(self, folder, monkeypatch):
        self.folder = folder
        self._monkeypatch = monkeypatch
        sources = "codec.py", "runtime/code_origin.py", "contract/datatypes/values.py"
        for name in (*sources, "_native.so", "contract/audit/new/check.py"):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text("old")
        monkeypatch.setattr(compiler, "PACKAGE", folder)
        self.restart()

    def restart(self):
        """Forget what a new process would not know."""
        now = max(path.stat().st_ctime_ns for path in self.folder.rglob("*"))
        self._monkeypatch.setattr(grail, "_IMPORT_TIME_NS", now)
        self._monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
        for name in ("_list_compiler_sources", "_hash_native_extension"):
            self._monkeypatch.setattr(compiler, name, cache(getattr(compiler, name).__wrapped__))
        compiler.compute_compiler_digest.cache_clear()

    def edit(self, name):
        """Change a file, but neither its size nor its mtime."""
        path = self.folder / name
        before = path.stat()
        while path.stat().st_ctime_ns <= grail._IMPORT_TIME_NS:  # file times are coarse
            path.write_text("new")
            os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.fixture
def sdk(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(records, "get_state_root", lambda: tmp_path / "state")
    yield FakeInstallation(tmp_path / "grail", monkeypatch)
    compiler.compute_compiler_digest.cache_clear()


@pytest.mark.parametrize(
    ("name", "is_kept"),
    [("contract/audit/new/check.py", True), ("contract/datatypes/values.py", False)],
)
def test_only_an_edit_of_the_audit_keeps_the_digest(sdk, name, is_kept):
    before = compiler.compute_compiler_digest()
    sdk.edit(name)
    sdk.restart()
    assert (compiler.compute_compiler_digest() == before) == is_kept


@pytest.mark.parametrize("name", ["contract/datatypes/values.py", "_native.so"])
def test_a_process_that_imported_older_files_shares_its_digest_with_no_other(sdk, name):
    before = compiler.compute_compiler_digest()
    sdk.restart()
    sdk.edit(name)
    during = compiler.compute_compiler_digest()
    assert compiler.compute_compiler_digest() == during
    sdk.restart()
    assert len({before, during, compiler.compute_compiler_digest()}) == 3


@pytest.mark.parametrize("change", ["none", "edit", "delete"])
def test_results_are_stored_only_while_the_files_are_unchanged(sdk, change, monkeypatch):
    class Counter(grail.PooledApp):
        count: grail.U64 = 0

        @grail.action
        def add(self, tx):  # noqa: ARG002 -- every action takes `tx`
            self.count += 1

    monkeypatch.setattr(shipped_cache, "manifest_name", lambda _: "counter.shipped")
    compiler.compute_compiler_digest()
    if change == "edit":
        sdk.edit("contract/datatypes/values.py")
    elif change == "delete":
        (sdk.folder / "contract/datatypes/values.py").unlink()
    compiler.compile_app(Token)
    shipped_cache.load_or_compile(Counter)
    app_cache.mark_too_large("trace")
    records.mark_verified(b"file")
    kinds = {".app", ".shipped", ".path", ".large"}
    stored = kinds & {path.suffix for path in Cache().folder.iterdir()}
    assert stored == (kinds if change == "none" else set())
    assert records.is_verified(b"file") == (change == "none")

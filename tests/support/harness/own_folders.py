"""Fixtures that keep tests inside their temporary folders and the project's cache."""

import tempfile
from pathlib import Path

import pytest

from grail.storage.private_files import cache_root

SETTINGS = ("IPYTHONDIR", "JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "JUPYTER_RUNTIME_DIR")


@pytest.fixture(scope="session", autouse=True)
def own_state():
    """Keep wallets, networks and the files of notebooks' tools out of the user's home."""
    # The path is short, since sockets lie below it.
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", folder)
        for name in SETTINGS:
            (own := Path(folder, name)).mkdir()
            patch.setenv(name, str(own))
        cache_root().mkdir(mode=0o700, parents=True, exist_ok=True)
        patch.setenv("MPLCONFIGDIR", str(cache_root() / "matplotlib"))
        yield


@pytest.fixture(autouse=True)
def no_course_results(pytestconfig):
    """Fail a test that checks an exercise in the project's root, where git ignores the results."""
    path = pytestconfig.rootpath / "course-results.json"

    def read_results():
        return path.read_bytes() if path.exists() else None

    before = read_results()
    yield
    if read_results() != before:
        pytest.fail(f"the test has written {path}: change to a temporary folder first")


@pytest.fixture(scope="session")
def outer_folders(tmp_path_factory, pytestconfig):
    inner = tmp_path_factory.getbasetemp(), pytestconfig.rootpath / "tests", cache_root()
    return {folder for each in inner for folder in each.parents if folder.exists()}


@pytest.fixture(autouse=True)
def same_permissions(outer_folders):
    """Fail a test that changes the mode or the owner of a folder above its own."""

    def permissions():
        states = ((folder, folder.stat()) for folder in outer_folders)
        return {(folder, each.st_mode, each.st_uid, each.st_gid) for folder, each in states}

    before = permissions()
    yield
    for folder, mode, user, group in before - permissions():
        pytest.fail(f"the test has changed {folder}, which had mode {mode:o} and {user}:{group}")

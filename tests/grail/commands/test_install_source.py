"""`grail init` records where Grail Pro was installed from."""

import json
from pathlib import Path

import pytest
from drivers import shell
from packaging.requirements import Requirement

COMMIT = "0123456789" * 4
GIT = {"vcs_info": {"vcs": "git", "commit_id": COMMIT, "requested_revision": "main"}}
LINUX = "https://example.org/grail_pro-9.1-cp311-abi3-manylinux_2_28_x86_64.whl"
MAC = "https://example.org/grail_pro-9.1-cp311-abi3-macosx_11_0_arm64.whl"


@pytest.fixture
def direct_url(tmp_path, monkeypatch):
    """The path of `direct_url.json` in an installation that comes before the real one."""
    folder = tmp_path / "site" / "grail_pro-9.1.dist-info"
    folder.mkdir(parents=True)
    (folder / "METADATA").write_text("Name: grail-pro\nVersion: 9.1\n")
    monkeypatch.syspath_prepend(folder.parent)
    monkeypatch.chdir(tmp_path)
    return folder / "direct_url.json"


def read_requirements():
    lines = Path("tip_jar/requirements.txt").read_text().splitlines()
    return [Requirement(line) for line in lines if not line.startswith("#")]


@pytest.mark.parametrize(
    ("url", "details", "expected", "warns"),
    [
        # "fund" is the template's name, which is replaced in all other files.
        ("https://example.org/fund", GIT, f"git+https://example.org/fund@{COMMIT}", False),
        (
            "https://example.org/g",
            {**GIT, "subdirectory": "sub"},
            f"git+https://example.org/g@{COMMIT}#subdirectory=sub",
            False,
        ),
        ("https://me:SECRET@example.org:8/g", GIT, f"git+https://example.org:8/g@{COMMIT}", True),
        ("https://SECRET@example.org/g", GIT, f"git+https://example.org/g@{COMMIT}", True),
        ("ssh://git:SECRET@example.org/g", GIT, f"git+ssh://git@example.org/g@{COMMIT}", True),
        ("file:///src/g", GIT, f"git+file://localhost/src/g@{COMMIT}", True),
        ("file:///my%20src", {"dir_info": {"editable": True}}, "file:///my%20src", True),
        (LINUX, {"archive_info": {"hashes": {"sha256": "ab"}}}, f"{LINUX}#sha256=ab", False),
        (f"{LINUX}?token=SECRET", {"archive_info": {}}, LINUX, True),
        (MAC, {"archive_info": {}}, MAC, True),
        *(
            (url, {"archive_info": {"hashes": {"sha256": "ab"}}}, f"{url}#sha256=ab", is_moving)
            for url, is_moving in {
                "https://example.org/g/archive/main.zip": True,
                "https://example.org/g/archive/refs/heads/0.9.tar.gz": True,
                "https://example.org/g/-/archive/dev/g-dev.zip": True,
                "https://example.org/g/archive/refs/tags/first.zip": False,
                "https://example.org/g/archive/v0.8.0.zip": False,
                f"https://example.org/g/archive/{COMMIT}.zip": False,
            }.items()
        ),
    ],
)
def test_a_url_is_pinned_without_credentials(direct_url, url, details, expected, warns):
    direct_url.write_text(json.dumps({"url": url, **details}))
    output = shell.grail("init", "tip_jar").stdout
    [requirement] = read_requirements()
    assert requirement.url == expected
    assert ("warning:" in output) == warns
    assert warns or "login" in output  # installers do not record whether the URL had one
    assert "SECRET" not in output + Path("tip_jar/requirements.txt").read_text()


@pytest.mark.parametrize(
    ("host", "warns"),
    [
        ("localhost:8000", True),
        ("127.0.1.1", True),
        ("0.0.0.0:8000", True),  # the link that `python -m http.server` prints
        ("192.168.1.20:8000", True),
        ("100.64.0.7", True),
        ("[fd00::7]:8000", True),
        ("teacher", True),
        ("Teacher.LOCAL.", True),
        ("wheels.example.internal", True),
        ("local.example.org", False),
        ("93.184.215.14", False),
        ("[2606:2800::1]", False),
    ],
)
def test_a_server_on_a_private_network_gives_a_warning(direct_url, host, warns):
    url = LINUX.replace("example.org", host)
    direct_url.write_text(json.dumps({"url": url, "archive_info": {}}))
    assert bool(shell.told("init", "tip_jar")["warning"]) == warns
    assert [requirement.url for requirement in read_requirements()] == [url]


@pytest.mark.usefixtures("direct_url")
def test_an_install_by_name_is_pinned_and_warns_that_ci_would_ask_pypi():
    assert "PyPI" in shell.told("init", "tip_jar")["warning"]
    assert "PyPI" in Path("tip_jar/requirements.txt").read_text()
    assert read_requirements() == [Requirement("grail-pro[test,verify]==9.1")]


@pytest.mark.parametrize("damaged", ["{", "[]", "{}", '{"url": "SECRET@example.org:g"}'])
def test_an_unknown_source_gives_a_warning_and_no_requirement(direct_url, damaged):
    direct_url.write_text(damaged)
    assert "requirements.txt" in shell.told("init", "tip_jar")["warning"]
    assert read_requirements() == []

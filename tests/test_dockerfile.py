"""The Dockerfile, as far as it goes without an engine: its files are there, and JupyterLab starts."""

from __future__ import annotations

import ast
import json
import os
import re
import signal
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from docker.utils.build import exclude_paths

from grail.commands.docs import list_pages
from grail_devnet.backend.bitcoind_process import reserve_free_ports

ROOT = Path(__file__).resolve().parents[1]


def test_every_copied_file_is_there_and_is_sent() -> None:
    text = (ROOT / "Dockerfile").read_text().replace("\\\n", " ")
    patterns = (ROOT / ".dockerignore").read_text().splitlines()
    patterns = [each for each in patterns if each and not each.startswith("#")]
    sent = {Path(each) for each in exclude_paths(str(ROOT), patterns)}
    copied = [
        line.split()[1:-1]
        for line in re.findall(r"^COPY .*", text, re.MULTILINE)
        if "--from=" not in line
    ]
    names = {name for line in copied for name in line if not name.startswith(("--", "$"))}
    assert len(names) > 10
    missing = {
        name
        for name in names
        if not any(each == Path(name) or Path(name) in each.parents for each in sent)
    }
    assert not missing
    assert not [
        each for each in sent if each.suffix in {".pyc", ".so"} and "build" not in each.parts
    ]
    assert not [each for each in sent if each.parts[0] in {"tests", ".git", ".venv"}]
    assert {each.suffix for each in sent if each.parts[0] == "docs"} == {"", ".md", ".txt"}
    assert {*map(Path, list_pages(ROOT))} <= sent


def imported(module: str, found: set[Path]) -> set[Path]:
    """The files of this project that a module imports, also later than at its start."""
    for root in ("sdk", "devnet"):
        path = ROOT / root / f"{module.replace('.', '/')}.py"
        if path.exists() and path not in found:
            found.add(path)
            for node in ast.walk(ast.parse(path.read_text())):
                if isinstance(node, ast.ImportFrom) and node.module is not None:
                    for name in (
                        node.module,
                        *(f"{node.module}.{each.name}" for each in node.names),
                    ):
                        imported(name, found)
    return found


def test_the_stage_that_makes_a_node_has_all_that_this_imports() -> None:
    stage = (ROOT / "Dockerfile").read_text().partition(" AS node\n")[2].partition("\nFROM ")[0]
    copied = {ROOT / each for each in re.findall(r"\S+\.py", stage)}
    needed = imported("grail_devnet.bitcoin_core.bitcoind_binary", set())
    assert len(needed) > 5
    assert needed | {path.with_name("__init__.py") for path in needed} <= copied


def test_the_dev_container_names_a_stage_and_files_that_exist() -> None:
    folder = ROOT / ".devcontainer"
    settings = json.loads((folder / "devcontainer.json").read_text())
    build = settings["build"]
    assert (folder / build["context"]).resolve() == ROOT
    dockerfile = (folder / build["dockerfile"]).read_text()
    stages = re.findall(r"^FROM (.*)", dockerfile, re.MULTILINE)
    assert stages[-2:] == [f"lab AS {build['target']}", "lab"]
    editors = settings["customizations"]
    interpreter = Path(editors["vscode"]["settings"]["python.defaultInterpreterPath"])
    assert f"ENV PATH={interpreter.parent.as_posix()}:" in dockerfile
    assert all((ROOT / name).is_file() for name in editors["codespaces"]["openFiles"])


def test_the_dev_container_installs_what_the_make_targets_need() -> None:
    text = (ROOT / "Dockerfile").read_text().replace("\\\n", " ")
    stage = text.partition(" AS devcontainer\n")[2]
    [installed] = re.findall(r"apt-get install ([^&]*)", stage)
    lines = (ROOT / ".ci/build-packages.txt").read_text().splitlines()
    needed = {line for line in lines if not line.startswith("#")}
    assert needed | {"git", "make", "rustup", "sudo"} <= set(installed.split())


def test_jupyterlab_starts_and_prints_a_link(tmp_path: Path) -> None:
    (tmp_path / "notebooks").mkdir()
    environment = {**os.environ, "HOME": str(tmp_path), "PYTHONPATH": str(ROOT / "docker")}
    environment["PATH"] = f"{Path(sys.executable).parent}:{environment['PATH']}"
    environment.pop("JUPYTER_TOKEN", None)
    with reserve_free_ports(1) as (port,):
        pass
    command = [sys.executable, "-c", f"import lab; lab.main({port})", "--ip=127.0.0.1"]
    if os.geteuid() == 0:  # in the container it has a user of its own
        command.append("--allow-root")
    with subprocess.Popen(
        command, cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True
    ) as running:
        try:
            assert running.stdout is not None
            said = next(line for line in running.stdout if "token=" in line)
            link = re.search(rf"http://127\.0\.0\.1:{port}/lab\S+", said)
            assert link is not None
            with urllib.request.urlopen(link[0]) as got:
                assert got.status == 200
            with pytest.raises(urllib.error.HTTPError, match="403") as caught:
                urllib.request.urlopen(f"http://127.0.0.1:{port}/api/contents")
            caught.value.close()
            check = [sys.executable, "-c", f"import lab; lab.main({port})", "--check"]
            assert subprocess.run(check, env=environment, check=False).returncode == 0
        finally:
            running.send_signal(signal.SIGTERM)
        assert running.wait(30) == 0
        assert subprocess.run(check, env=environment, check=False).returncode == 1


def test_a_clone_on_windows_has_the_same_files() -> None:
    """Git for Windows makes text files of symbolic links, and ends lines with CR by default."""

    def git(*words: str) -> str:
        return subprocess.check_output(["git", *words], cwd=ROOT, text=True)

    assert not re.findall(r"^120000 .*", git("ls-files", "--stage"), re.MULTILINE)
    assert git("check-attr", "eol", "docker/lab.py", ".ci/setup").count("eol: lf") == 2


def test_the_images_first_program_is_checked_out_with_its_bytes_on_windows(tmp_path: Path) -> None:
    """Linux would look for an interpreter whose name ends with CR."""
    windows = ["git", "-c", "core.autocrlf=true", "-c", "core.symlinks=false"]
    name = "docker/lab.py"
    subprocess.run(
        [*windows, "checkout-index", f"--prefix={tmp_path}/", name], cwd=ROOT, check=True
    )
    assert (tmp_path / name).read_bytes().startswith(b"#!/opt/grail/bin/python\n")

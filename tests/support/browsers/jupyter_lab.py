"""A real JupyterLab for tests in a browser."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx
import nbformat
from harness.waiting import until

ROOT = Path(__file__).parents[3]
TOKEN = "for-tests"

DOCKER = "import runpy, sys; runpy.run_path(sys.argv.pop(1))['main'](int(sys.argv.pop(1)))"
"""Runs the script that starts JupyterLab in the image, at another port."""

SETTINGS = {
    "@jupyterlab/apputils-extension:notification": {"fetchNews": "false", "checkForUpdates": False},
    "@jupyterlab/notebook-extension:tracker": {"windowingMode": "none"},
}


@dataclass
class Lab:
    url: str
    folder: Path
    opened: int = 0

    def write(self, name, *cells):
        book = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(each) for each in cells])
        book.metadata.kernelspec = {"name": "python3", "display_name": "Python 3"}
        nbformat.write(book, self.folder / name)

    def run(self, tab, name):
        """Open a notebook in a workspace of its own, and run all its cells."""
        self.opened += 1
        tab.goto(f"{self.url}lab/workspaces/w{self.opened}/tree/{name}?token={TOKEN}")
        notebook = "window.jupyterapp?.shell.currentWidget"
        tab.wait_for_function(f"{notebook}?.sessionContext?.session?.kernel?.status == 'idle'")
        tab.evaluate("jupyterapp.shell.collapseLeft()")
        tab.evaluate("jupyterapp.commands.execute('notebook:run-all-cells')")

    @staticmethod
    def theme(tab, *, dark):
        """Choose the notebook's theme, whatever the browser prefers."""
        theme = "JupyterLab Dark" if dark else "JupyterLab Light"
        tab.evaluate(
            "theme => jupyterapp.commands.execute('apputils:change-theme', {theme})", theme
        )
        tab.wait_for_selector(f"body[data-jp-theme-name='{theme}']", state="attached")
        tab.wait_for_selector("#jupyterlab-splash", state="detached")


@contextmanager
def running(home, *, hub, program="jupyterlab"):
    """JupyterLab as the Docker image starts it, or with a host name and base URL as on a hub."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    (home / "notebooks").mkdir()
    for plugin, values in SETTINGS.items():
        file = home / "settings" / f"{plugin.replace(':', '/')}.jupyterlab-settings"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(values))
    environment = {
        **os.environ,
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "JUPYTER_TOKEN": TOKEN,
        "JUPYTER_CONFIG_PATH": str(ROOT / "sdk/grail/web"),  # the file that a wheel installs
        "JUPYTERLAB_SETTINGS_DIR": str(home / "settings"),
        **{
            name: str(home / name.lower()[-10:])
            for name in ("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "JUPYTERLAB_WORKSPACES_DIR")
        },
    }
    base, host = ("/user/ann%40school/", "hub.localhost") if hub else ("/", "127.0.0.1")
    command = [sys.executable, "-c", DOCKER, str(ROOT / "docker/lab.py"), str(port)]
    if hub:
        command = [sys.executable, "-m", program, f"--port={port}", "--no-browser"]
        command += [f"--ServerApp.base_url={base}", "--ServerApp.allow_remote_access=True"]
        command += ["--ServerApp.allow_origin=*"]  # as many hubs have it
        command += ["--ServerApp.root_dir=notebooks", "--Application.log_level=ERROR"]
    command += ["--ip=127.0.0.1", "--allow-root", "--LabApp.expose_app_in_browser=True"]
    server = subprocess.Popen(command, cwd=home, env=environment, stdout=subprocess.DEVNULL)

    def answers():
        assert server.poll() is None
        try:
            return httpx.get(f"http://127.0.0.1:{port}{base}api", trust_env=False).is_success
        except httpx.HTTPError:
            return False

    try:
        until(answers)
        yield Lab(f"http://{host}:{port}{base}", home / "notebooks")
    finally:
        server.terminate()
        server.wait(60)

"""The image for people: JupyterLab answers at its link, and the first notebook runs in it."""

from __future__ import annotations

import re
import time
import urllib.request
from typing import Any

import pytest

from grail_devnet.backend.bitcoind_process import reserve_free_ports

FIRST = "notebooks/01_first_swap.ipynb"


pytestmark = pytest.mark.containers


def test_docker_run_prints_a_link_that_opens(client: Any, image: str) -> None:
    with reserve_free_ports(1) as (port,):
        running = client.containers.run(
            image,
            detach=True,
            ports={8888: ("127.0.0.1", port)},
            environment={"GRAIL_PORT": str(port)},
        )
    try:
        deadline = time.monotonic() + 120
        while not (link := re.search(rb"http://127\.0\.0\.1:\S+", running.logs())):
            assert time.monotonic() < deadline
            time.sleep(0.2)
        with urllib.request.urlopen(link[0].decode()) as got:
            assert got.status == 200
        assert running.exec_run(["grail-lab", "--check"]).exit_code == 0
        running.stop()
        assert running.wait()["StatusCode"] == 0
    finally:
        running.remove(force=True)


@pytest.mark.nightly
def test_the_first_notebook_runs_in_the_image(client: Any, image: str) -> None:
    client.containers.run(image, ["jupyter", "execute", FIRST], remove=True, stdout=True)

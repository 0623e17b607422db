"""A real Kubernetes API server on 127.0.0.1 accepts an exported network. No pod is run."""

from __future__ import annotations

import json
import os
import secrets
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from harness.skips import lacks
from harness.waiting import until

from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.devnet import Devnet
from grail_devnet.export.files import export_devnet
from grail_devnet.export.plan import ExportTarget
from grail_devnet.network.state import StateFolder, end_network
from grail_host.runtime.settings import read_settings

pytestmark = pytest.mark.nightly

TOOLS = Path(__file__).resolve().parents[2] / ".tools/kubernetes/bin"

Kubectl = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubectl]:
    """Runs kubectl against a new API server. No variable or file of the user's reaches it."""
    if not (TOOLS / "kube-apiserver").exists():
        lacks("tools", "no Kubernetes API server: .ci/kubernetes installs one")
    home, token = tmp_path_factory.mktemp("kubernetes"), secrets.token_hex(16)
    environment = {"HOME": str(home), "PATH": os.defpath}
    key = ec.generate_private_key(ec.SECP256R1())
    (home / "key").write_bytes(
        key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    )
    (home / "tokens").write_text(f"{token},test,1,system:masters\n")
    with reserve_free_ports(3) as (clients, peers, port):
        store, peer = (f"http://127.0.0.1:{each}" for each in (clients, peers))
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "tls/apiserver.crt"}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    (home / "kubeconfig").write_text(json.dumps(config))
    servers = {
        "etcd": {
            "data-dir": "etcd",
            "listen-client-urls": store,
            "advertise-client-urls": store,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "initial-cluster": f"default={peer}",
        },
        "kube-apiserver": {
            "etcd-servers": store,
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "secure-port": port,
            "endpoint-reconciler-type": "none",
            "cert-dir": "tls",
            "token-auth-file": "tokens",
            "service-account-key-file": "key",
            "service-account-signing-key-file": "key",
            "service-account-issuer": "https://127.0.0.1",
            "service-cluster-ip-range": "10.0.0.0/24",
        },
    }

    def run(*words: str, given: str = "") -> subprocess.CompletedProcess[str]:
        line = [TOOLS / "kubectl", "--kubeconfig", home / "kubeconfig", *words]
        return subprocess.run(
            line,
            input=given,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )

    with ExitStack() as stack:
        running = []
        for name, options in servers.items():
            line = [TOOLS / name, *(f"--{option}={value}" for option, value in options.items())]
            running.append(stack.enter_context(subprocess.Popen(line, cwd=home, env=environment)))
            stack.callback(running[-1].kill)

        def ready() -> bool:
            assert all(each.poll() is None for each in running), "a server has ended"
            return run("get", "namespace", "default").returncode == 0

        until(ready, "the API server did not answer", 180)
        yield run


@pytest.fixture(scope="module")
def stopped() -> Iterator[StateFolder]:
    with Devnet(operators=4, quorum=3, progress=str) as devnet:
        devnet.stop()
    yield devnet.folder
    end_network(devnet.folder)


def restricted(kubectl: Kubectl, name: str) -> tuple[str, ...]:
    """Make a namespace with the strictest pod security standard. Returns how to apply a file there."""
    kubectl("create", "namespace", name).check_returncode()
    label = "pod-security.kubernetes.io/warn=restricted"
    kubectl("label", "namespace", name, label).check_returncode()
    return "apply", "--namespace", name, "--validate=strict", "--warnings-as-errors", "--filename=-"


@pytest.mark.parametrize(
    ("place", "pull"),
    [
        (ExportTarget(), "Never"),
        (ExportTarget("example.org/team/", ("north", "south"), "grail/enclave.json"), "Always"),
    ],
)
def test_the_api_server_accepts_an_export(kubectl, stopped, tmp_path, place, pull) -> None:
    name = pull.lower()
    file, _ = export_devnet(stopped, tmp_path / "out", "kubernetes", place)
    apply = restricted(kubectl, name)
    for _ in range(2):  # the second time, the objects exist
        applied = kubectl(*apply, given=file.read_text())
        assert applied.returncode == 0, applied.stderr
    found = json.loads(kubectl("get", "statefulsets", "--namespace", name, "--output=json").stdout)
    pods = [each["spec"]["template"]["spec"] for each in found["items"]]
    assert len(pods) == 4 + 3
    assert {each["imagePullPolicy"] for pod in pods for each in pod["containers"]} == {pull}
    assert {pod["securityContext"]["fsGroupChangePolicy"] for pod in pods} == {"OnRootMismatch"}

    # Prometheus's selector finds the hosts, at the port and with the token of their settings.
    (job,) = yaml.safe_load(file.with_name("prometheus.yml").read_text())["scrape_configs"]
    selector = job["kubernetes_sd_configs"][0]["selectors"][0]["label"]
    selected = kubectl("get", "statefulsets", "-n", name, "--selector", selector, "--output=json")
    hosts = [
        each["spec"]["template"]["spec"]["containers"][0]
        for each in json.loads(selected.stdout)["items"]
    ]
    assert len(hosts) == 4
    for host in hosts:
        metrics = read_settings(file.parent / "seed" / host["name"] / "host.json").metrics
        ports = {each["name"]: each["containerPort"] for each in host["ports"]}
        assert (metrics.address, metrics.port) == (
            "0.0.0.0",
            ports[job["relabel_configs"][0]["regex"]],
        )
        assert metrics.token == job["authorization"]["credentials"]


def test_the_api_server_would_notice_a_pod_with_privileges(kubectl, stopped, tmp_path) -> None:
    file, _ = export_devnet(stopped, tmp_path / "out", "kubernetes", ExportTarget())
    *_, lab = yaml.safe_load_all(file.read_text())
    del lab["spec"]["template"]["spec"]["containers"][0]["securityContext"]["capabilities"]
    applied = kubectl(*restricted(kubectl, "privileges"), given=yaml.safe_dump(lab))
    assert applied.returncode != 0
    assert "PodSecurity" in applied.stderr

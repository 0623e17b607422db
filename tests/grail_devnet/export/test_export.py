"""The files of an export: Kubernetes' own schemas take them, and nobody calls whom he need not."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from grail.errors import InvalidInput, Unavailable
from grail.storage.private_files import (
    check_private,
    ensure_private_folder,
    read_private,
    write_private,
)
from grail_devnet.export.compose import build_compose_file
from grail_devnet.export.kubernetes import CALLERS, build_manifests
from grail_devnet.export.plan import (
    ContainerSpec,
    ExportPlan,
    ExportTarget,
    OperatorContainers,
    _build_relayed_container,
    prepare_export,
)
from grail_devnet.network.state import StateFolder

VERSION = "1.31"
SCRAPED = [{"port": 9464, "protocol": "TCP"}]


def part(name: str, port: int | None = None, image: str = "network") -> ContainerSpec:
    return ContainerSpec(
        name, image, ("run", "$(HOME)", "$x"), ("true",), port=port, has_volume=bool(port)
    )


PLAN = ExportPlan(
    "default",
    part("node", 18443),
    part("keys", 8100),
    tuple(
        OperatorContainers(
            name, part(name, port), part(f"{name}-enclave", image="enclave"), part(f"{name}-module")
        )
        for name, port in (("operator-01", 8101), ("operator-02", 8102), ("operator-03", 8103))
    ),
    part("lab", 8888),
)


def pods(place: ExportTarget) -> dict[str, dict]:
    return {
        each["metadata"]["name"]: each["spec"]["template"]["spec"]
        for each in build_manifests(PLAN, place)
        if each["kind"] == "StatefulSet"
    }


@pytest.mark.parametrize(
    "place",
    [ExportTarget(), ExportTarget("example.org/team/", ("north", "south"), "grail/enclave.json")],
)
def test_the_manifests_are_valid(place: ExportTarget) -> None:
    written = yaml.safe_dump_all(build_manifests(PLAN, place))
    found = list(yaml.safe_load_all(written))
    assert len(found) == 4 + 2 * 6
    for each in found:
        kubernetes_validate.validate(each, VERSION, strict=True)


@pytest.mark.parametrize(("registry", "policy"), [("", "Never"), ("example.org/team/", "Always")])
def test_images_are_pulled_only_from_a_named_registry(registry: str, policy: str) -> None:
    assert {
        container["imagePullPolicy"]
        for pod in pods(ExportTarget(registry)).values()
        for container in pod["containers"]
    } == {policy}


def test_a_second_mount_is_asked_to_leave_the_files_private() -> None:
    policies = {
        pod["securityContext"]["fsGroupChangePolicy"] for pod in pods(ExportTarget()).values()
    }
    assert policies == {"OnRootMismatch"}


def test_a_pod_starts_again_on_a_volume_whose_driver_ignores_the_policy(tmp_path: Path) -> None:
    """The lab's command line, after what a kubelet does to a volume (pkg/volume/volume_linux.go)."""
    volume, seed, outside = (
        tmp_path / "state",
        ensure_private_folder(tmp_path / "seed/lab"),
        tmp_path / "x",
    )
    write_private(seed / "network.json", b"{}")
    volume.mkdir()
    outside.touch()
    outside.chmod(0o644)
    lab = _build_relayed_container(
        "lab", 8888, ["true"], work_dir="/state/grail-pro/devnet/default"
    ).command
    line = [f"{tmp_path}{each}" if each.startswith("/") else each for each in lab[1:]]
    del line[line.index("--port") : line.index("--port") + 2]  # it would listen on all addresses
    subprocess.run([sys.executable, *line], check=True)
    wallets = ensure_private_folder(volume / "grail-pro/wallets")  # beside the seed's copy
    write_private(wallets / "alice", b"key")

    for path in (volume, *volume.rglob("*")):
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
    (volume / "link").symlink_to(outside)
    with pytest.raises(InvalidInput):
        check_private(wallets)
    subprocess.run([sys.executable, *line], check=True)

    check_private(wallets)
    check_private(volume / "grail-pro/devnet/default")
    assert read_private(wallets / "alice", secret=True) == b"key"
    assert read_private(volume / "grail-pro/devnet/default/network.json", secret=True) == b"{}"
    assert volume.stat().st_mode & 0o2770 == 0o2770  # or OnRootMismatch would never apply
    assert outside.stat().st_mode & 0o777 == 0o644


def test_operators_are_spread_over_the_zones() -> None:
    spread = pods(ExportTarget(zones=("north", "south")))
    zones = [
        terms["matchExpressions"][0]["values"]
        for name in ("operator-01", "operator-02", "operator-03")
        for terms in spread[name]["affinity"]["nodeAffinity"][
            "requiredDuringSchedulingIgnoredDuringExecution"
        ]["nodeSelectorTerms"]
    ]
    assert zones == [["north"], ["south"], ["north"]]


def test_each_role_has_a_policy_that_names_its_callers() -> None:
    policies = {
        each["spec"]["podSelector"]["matchLabels"]["grail/role"]: each["spec"]
        for each in build_manifests(PLAN, ExportTarget())
        if each["kind"] == "NetworkPolicy"
    }
    assert policies.keys() == CALLERS.keys()
    callers = {
        role: [
            peer["podSelector"]["matchLabels"]["grail/role"]
            for rule in spec["ingress"]
            if rule["ports"] != SCRAPED
            for peer in rule["from"]
        ]
        for role, spec in policies.items()
    }
    assert callers["keys"] == ["operator"]
    assert callers["lab"] == []
    scraped = [
        (role, rule["from"])
        for role, spec in policies.items()
        for rule in spec["ingress"]
        if rule["ports"] == SCRAPED
    ]
    assert scraped == [("operator", [{"namespaceSelector": {}}])]


def test_in_compose_an_enclave_has_no_network_and_its_filter() -> None:
    services = build_compose_file(PLAN)["services"]
    enclave = services["operator-02-enclave"]
    assert enclave["network_mode"] == "none"
    assert "seccomp:enclave-seccomp.json" in enclave["security_opt"]
    assert enclave["read_only"]
    assert enclave["volumes"] == ["operator-02-sockets:/shared"]
    assert services["operator-02"]["networks"]["default"]["aliases"] == ["port-8102"]
    assert services["node"]["command"] == ["$$(HOME)", "$$x"]  # no variables of Compose


def test_a_network_that_runs_is_not_copied(tmp_path: Path) -> None:
    with pytest.raises(Unavailable, match="is not stopped"):
        prepare_export(StateFolder(tmp_path), tmp_path / "out")
    assert not (tmp_path / "out").exists()

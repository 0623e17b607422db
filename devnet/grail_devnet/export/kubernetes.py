"""Describes a network for Kubernetes. Each operator is a pod, and the pods are spread over zones.

An operator's host, enclave and security module share a folder of sockets, so they run in one pod.
The containers of a pod also share its network. Only a filter of system calls keeps an enclave from
using the network. An administrator has to copy the filter's file to the cluster's nodes
(`Place.seccomp`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

from grail_devnet.backend import relay
from grail_devnet.export.compose import image_name
from grail_devnet.export.plan import (
    LAB_PORT,
    SHARED,
    USER,
    VOLUME,
    Container,
    Operator,
    Place,
    Plan,
)
from grail_host.runtime.settings import METRICS_PORT

ZONE: Final = "topology.kubernetes.io/zone"
NETWORK: Final = "grail/network"
ROLE: Final = "grail/role"
OPERATOR, NODE, KEYS, LAB = "operator", "node", "keys", "lab"

CALLERS: Final = {NODE: (OPERATOR, LAB), KEYS: (OPERATOR,), OPERATOR: (OPERATOR, LAB), LAB: ()}
"""For each role of a pod: the roles of the pods that may connect to it."""

METRICS: Final = "metrics"
"""The name of the port at which a host serves its metrics."""

STORED: Final = "2Gi"
MEMORY: Final = {OPERATOR: "1Gi", NODE: "1Gi", KEYS: "512Mi", LAB: "4Gi"}


def manifests(plan: Plan, where: Place) -> list[dict[str, Any]]:
    """Return the Kubernetes objects, in the order in which they are created."""
    registry, zones = where.registry, where.zones or ("",)
    return [
        *_policies(plan),
        *_serving(plan, plan.node, NODE, [plan.node], registry),
        *_serving(plan, plan.keys, KEYS, [plan.keys], registry),
        *(
            each
            for at, operator in enumerate(plan.operators)
            for each in _operator(plan, operator, where, zones[at % len(zones)])
        ),
        *_serving(plan, plan.lab, LAB, [plan.lab], registry),
    ]


def scrape_targets(plan: Plan) -> dict[str, Any]:
    """Return how a Prometheus in the cluster finds the hosts, in any namespace."""
    hosts = {"role": "pod", "label": f"{NETWORK}={plan.name},{ROLE}={OPERATOR}"}
    pod = "__meta_kubernetes_pod"
    return {
        "kubernetes_sd_configs": [{"role": "pod", "selectors": [hosts]}],
        "relabel_configs": [
            {"source_labels": [f"{pod}_container_port_name"], "regex": METRICS, "action": "keep"},
            {"source_labels": [f"{pod}_container_name"], "target_label": "instance"},
        ],
    }


def _operator(plan: Plan, operator: Operator, where: Place, zone: str) -> Iterable[dict[str, Any]]:
    containers = [operator.host, operator.module, operator.enclave]
    service, pod = _serving(plan, operator.host, OPERATOR, containers, where.registry)
    spec = pod["spec"]["template"]["spec"]
    spec["containers"][0]["ports"] = [{"name": METRICS, "containerPort": METRICS_PORT}]
    if zone:
        here = {"key": ZONE, "operator": "In", "values": [zone]}
        terms = {"nodeSelectorTerms": [{"matchExpressions": [here]}]}
        spec["affinity"] = {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}
        }
    else:
        spec["topologySpreadConstraints"] = [
            {
                "maxSkew": 1,
                "topologyKey": ZONE,
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": {NETWORK: plan.name, ROLE: OPERATOR}},
            }
        ]
    if where.seccomp:
        profile = {"type": "Localhost", "localhostProfile": where.seccomp}
        spec["containers"][-1]["securityContext"]["seccompProfile"] = profile
    return service, pod


def _serving(
    plan: Plan, face: Container, role: str, containers: Sequence[Container], registry: str
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a service and a StatefulSet of one pod with these containers.

    `face` is the container that other pods reach under the service's name.
    """
    assert face.port is not None
    labels = {NETWORK: plan.name, ROLE: role, "app.kubernetes.io/name": face.name}
    name = relay.outer_name(face.port)
    ports = [{"name": "relay", "port": relay.OUTER}]
    service = _object("v1", "Service", name, labels, {"selector": labels, "ports": ports})
    volumes: list[dict[str, Any]] = [{"name": "tmp", "emptyDir": {"medium": "Memory"}}]
    if len(containers) > 1:
        volumes.append({"name": "sockets", "emptyDir": {"medium": "Memory"}})
    pod = {
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": USER,
            "runAsGroup": USER,
            "fsGroup": USER,
            # By default each mount opens all files to the group. Some storage drivers ignore this
            # policy, so the relay also takes the group's rights back.
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [
            _container(plan, each, role, registry, several=len(containers) > 1)
            for each in containers
        ],
        "volumes": volumes,
    }
    spec: dict[str, Any] = {
        "serviceName": name,
        "replicas": 1,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    if face.keeps:
        stored = {"resources": {"requests": {"storage": STORED}}, "accessModes": ["ReadWriteOnce"]}
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "state"}, "spec": stored}]
    return service, _object("apps/v1", "StatefulSet", face.name, labels, spec)


def _container(
    plan: Plan, container: Container, role: str, registry: str, *, several: bool
) -> dict[str, Any]:
    mounts = [{"name": "tmp", "mountPath": "/tmp"}]  # noqa: S108 -- the container's own
    if several:
        mounts.append({"name": "sockets", "mountPath": SHARED})
    if container.keeps:
        mounts.append({"name": "state", "mountPath": VOLUME})
    made: dict[str, Any] = {
        "name": container.name,
        "image": image_name(plan, container, registry),
        # Without a registry, a kubelet would look for the image's name on Docker Hub. With one, a
        # later export has the same name, and a node's older copy would have other keys.
        "imagePullPolicy": "Always" if registry else "Never",
        "command": list(map(_written, container.command)),
        "env": [{"name": name, "value": value} for name, value in container.environment],
        "resources": {
            "requests": {"cpu": "50m", "memory": "64Mi"},
            "limits": {"memory": MEMORY[role]},
        },
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": role != LAB,
            "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": mounts,
    }
    if container.check:
        probe = {"exec": {"command": list(map(_written, container.check))}, "timeoutSeconds": 20}
        made["startupProbe"] = {**probe, "periodSeconds": 5, "failureThreshold": 60}
        made["livenessProbe"] = {**probe, "periodSeconds": 60}
        made["readinessProbe"] = {**probe, "periodSeconds": 20}
    if role == LAB:
        made["ports"] = [{"containerPort": LAB_PORT}]
    return made


def _written(text: str) -> str:
    """Escape `$(`, because Kubernetes replaces `$(NAME)` by the value of a variable."""
    return text.replace("$(", "$$(")


def _policies(plan: Plan) -> Iterable[dict[str, Any]]:
    """Return network policies. Pods can call only DNS and the pods that `CALLERS` allows.

    The port of the metrics is open to all namespaces, for Prometheus. Its token guards it.
    """
    every = {NETWORK: plan.name}
    for role, callers in CALLERS.items():
        mine = {**every, ROLE: role}
        relayed = [{"port": relay.OUTER, "protocol": "TCP"}]
        called = [other for other, by in CALLERS.items() if role in by]
        names = [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]
        egress: list[dict[str, Any]] = [{"ports": names}]
        if called:
            egress.append({"to": _pods(every, called), "ports": relayed})
        ingress: list[dict[str, Any]] = []
        if callers:
            ingress.append({"from": _pods(every, callers), "ports": relayed})
        if role == OPERATOR:
            scraped = [{"port": METRICS_PORT, "protocol": "TCP"}]
            ingress.append({"from": [{"namespaceSelector": {}}], "ports": scraped})
        yield _object(
            "networking.k8s.io/v1",
            "NetworkPolicy",
            f"grail-{role}",
            mine,
            {
                "podSelector": {"matchLabels": mine},
                "policyTypes": ["Ingress", "Egress"],
                "ingress": ingress,
                "egress": egress,
            },
        )


def _pods(every: dict[str, str], roles: Iterable[str]) -> list[dict[str, Any]]:
    return [{"podSelector": {"matchLabels": {**every, ROLE: role}}} for role in roles]


def _object(
    version: str, kind: str, name: str, labels: dict[str, str], spec: dict[str, Any]
) -> dict[str, Any]:
    metadata = {"name": name, "labels": labels}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}

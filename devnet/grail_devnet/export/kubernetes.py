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
from grail_devnet.export.compose import format_image_name
from grail_devnet.export.plan import (
    LAB_PORT,
    SHARED_DIR,
    USER_ID,
    VOLUME,
    ContainerSpec,
    ExportPlan,
    ExportTarget,
    OperatorContainers,
)
from grail_host.runtime.settings import METRICS_PORT

ZONE_LABEL: Final = "topology.kubernetes.io/zone"
NETWORK_LABEL: Final = "grail/network"
ROLE_LABEL: Final = "grail/role"
OPERATOR = "operator"
NODE = "node"
KEYS = "keys"
LAB = "lab"

CALLERS: Final = {NODE: (OPERATOR, LAB), KEYS: (OPERATOR,), OPERATOR: (OPERATOR, LAB), LAB: ()}
"""For each role of a pod: the roles of the pods that may connect to it."""

METRICS_PORT_NAME: Final = "metrics"
"""The name of the port at which a host serves its metrics."""

VOLUME_SIZE: Final = "2Gi"
MEMORY_LIMITS: Final = {OPERATOR: "1Gi", NODE: "1Gi", KEYS: "512Mi", LAB: "4Gi"}


def build_manifests(plan: ExportPlan, target: ExportTarget) -> list[dict[str, Any]]:
    """Return the Kubernetes objects, in the order in which they are created."""
    registry = target.registry
    zones = target.zones or ("",)
    return [
        *_build_network_policies(plan),
        *_build_service_and_pod(plan, plan.node, NODE, [plan.node], registry),
        *_build_service_and_pod(plan, plan.kms, KEYS, [plan.kms], registry),
        *(
            manifest
            for index, operator in enumerate(plan.operators)
            for manifest in _build_operator_manifests(
                plan, operator, target, zones[index % len(zones)]
            )
        ),
        *_build_service_and_pod(plan, plan.lab, LAB, [plan.lab], registry),
    ]


def scrape_targets(plan: ExportPlan) -> dict[str, Any]:
    """Return the settings by which Prometheus discovers the hosts, in any namespace."""
    hosts = {"role": "pod", "label": f"{NETWORK_LABEL}={plan.name},{ROLE_LABEL}={OPERATOR}"}
    pod = "__meta_kubernetes_pod"
    return {
        "kubernetes_sd_configs": [{"role": "pod", "selectors": [hosts]}],
        "relabel_configs": [
            {
                "source_labels": [f"{pod}_container_port_name"],
                "regex": METRICS_PORT_NAME,
                "action": "keep",
            },
            {"source_labels": [f"{pod}_container_name"], "target_label": "instance"},
        ],
    }


def _build_operator_manifests(
    plan: ExportPlan, operator: OperatorContainers, target: ExportTarget, zone: str
) -> Iterable[dict[str, Any]]:
    containers = [operator.host, operator.module, operator.enclave]
    service, stateful_set = _build_service_and_pod(
        plan, operator.host, OPERATOR, containers, target.registry
    )
    spec = stateful_set["spec"]["template"]["spec"]
    spec["containers"][0]["ports"] = [{"name": METRICS_PORT_NAME, "containerPort": METRICS_PORT}]
    if zone:
        zone_match = {"key": ZONE_LABEL, "operator": "In", "values": [zone]}
        terms = {"nodeSelectorTerms": [{"matchExpressions": [zone_match]}]}
        spec["affinity"] = {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}
        }
    else:
        spec["topologySpreadConstraints"] = [
            {
                "maxSkew": 1,
                "topologyKey": ZONE_LABEL,
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": {NETWORK_LABEL: plan.name, ROLE_LABEL: OPERATOR}},
            }
        ]
    if target.seccomp:
        profile = {"type": "Localhost", "localhostProfile": target.seccomp}
        spec["containers"][-1]["securityContext"]["seccompProfile"] = profile
    return service, stateful_set


def _build_service_and_pod(
    plan: ExportPlan,
    exposed_container: ContainerSpec,
    role: str,
    containers: Sequence[ContainerSpec],
    registry: str,
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a service and a StatefulSet of one pod with these containers.

    `exposed_container` is the container that other pods reach under the service's name.
    """
    assert exposed_container.port is not None
    labels = {
        NETWORK_LABEL: plan.name,
        ROLE_LABEL: role,
        "app.kubernetes.io/name": exposed_container.name,
    }
    name = relay.get_container_alias(exposed_container.port)
    ports = [{"name": "relay", "port": relay.EXTERNAL_PORT}]
    service = _build_manifest("v1", "Service", name, labels, {"selector": labels, "ports": ports})
    volumes: list[dict[str, Any]] = [{"name": "tmp", "emptyDir": {"medium": "Memory"}}]
    if len(containers) > 1:
        volumes.append({"name": "sockets", "emptyDir": {"medium": "Memory"}})
    pod = {
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": USER_ID,
            "runAsGroup": USER_ID,
            "fsGroup": USER_ID,
            # By default each mount opens all files to the group. Some storage drivers ignore this
            # policy, so the relay also takes the group's rights back.
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [
            _build_container_spec(
                plan, container, role, registry, shares_sockets=len(containers) > 1
            )
            for container in containers
        ],
        "volumes": volumes,
    }
    spec: dict[str, Any] = {
        "serviceName": name,
        "replicas": 1,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    if exposed_container.has_volume:
        claim_spec = {
            "resources": {"requests": {"storage": VOLUME_SIZE}},
            "accessModes": ["ReadWriteOnce"],
        }
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "state"}, "spec": claim_spec}]
    return service, _build_manifest("apps/v1", "StatefulSet", exposed_container.name, labels, spec)


def _build_container_spec(
    plan: ExportPlan, container: ContainerSpec, role: str, registry: str, *, shares_sockets: bool
) -> dict[str, Any]:
    mounts = [{"name": "tmp", "mountPath": "/tmp"}]  # noqa: S108 -- the container's own
    if shares_sockets:
        mounts.append({"name": "sockets", "mountPath": SHARED_DIR})
    if container.has_volume:
        mounts.append({"name": "state", "mountPath": VOLUME})
    spec: dict[str, Any] = {
        "name": container.name,
        "image": format_image_name(plan, container, registry),
        # Without a registry, a kubelet would look for the image's name on Docker Hub. With one, a
        # later export has the same name, and a node's older copy would have other keys.
        "imagePullPolicy": "Always" if registry else "Never",
        "command": list(map(_escape_variable_references, container.command)),
        "env": [{"name": name, "value": value} for name, value in container.environment],
        "resources": {
            "requests": {"cpu": "50m", "memory": "64Mi"},
            "limits": {"memory": MEMORY_LIMITS[role]},
        },
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": role != LAB,
            "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": mounts,
    }
    if container.healthcheck:
        probe = {
            "exec": {"command": list(map(_escape_variable_references, container.healthcheck))},
            "timeoutSeconds": 20,
        }
        spec["startupProbe"] = {**probe, "periodSeconds": 5, "failureThreshold": 60}
        spec["livenessProbe"] = {**probe, "periodSeconds": 60}
        spec["readinessProbe"] = {**probe, "periodSeconds": 20}
    if role == LAB:
        spec["ports"] = [{"containerPort": LAB_PORT}]
    return spec


def _escape_variable_references(text: str) -> str:
    """Escape `$(`, because Kubernetes replaces `$(NAME)` by the value of a variable."""
    return text.replace("$(", "$$(")


def _build_network_policies(plan: ExportPlan) -> Iterable[dict[str, Any]]:
    """Return network policies. Pods can call only DNS and the pods that `CALLERS` allows.

    The port of the metrics is open to all namespaces, for Prometheus. Its token guards it.
    """
    network_labels = {NETWORK_LABEL: plan.name}
    for role, callers in CALLERS.items():
        role_labels = {**network_labels, ROLE_LABEL: role}
        relay_ports = [{"port": relay.EXTERNAL_PORT, "protocol": "TCP"}]
        callees = [callee for callee, allowed_roles in CALLERS.items() if role in allowed_roles]
        dns_ports = [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]
        egress: list[dict[str, Any]] = [{"ports": dns_ports}]
        if callees:
            egress.append(
                {"to": _build_pod_selectors(network_labels, callees), "ports": relay_ports}
            )
        ingress: list[dict[str, Any]] = []
        if callers:
            ingress.append(
                {"from": _build_pod_selectors(network_labels, callers), "ports": relay_ports}
            )
        if role == OPERATOR:
            metrics_ports = [{"port": METRICS_PORT, "protocol": "TCP"}]
            ingress.append({"from": [{"namespaceSelector": {}}], "ports": metrics_ports})
        yield _build_manifest(
            "networking.k8s.io/v1",
            "NetworkPolicy",
            f"grail-{role}",
            role_labels,
            {
                "podSelector": {"matchLabels": role_labels},
                "policyTypes": ["Ingress", "Egress"],
                "ingress": ingress,
                "egress": egress,
            },
        )


def _build_pod_selectors(
    network_labels: dict[str, str], roles: Iterable[str]
) -> list[dict[str, Any]]:
    return [
        {"podSelector": {"matchLabels": {**network_labels, ROLE_LABEL: role}}} for role in roles
    ]


def _build_manifest(
    api_version: str, kind: str, name: str, labels: dict[str, str], spec: dict[str, Any]
) -> dict[str, Any]:
    metadata = {"name": name, "labels": labels}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}

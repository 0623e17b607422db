"""Describes a network for Docker Compose. Each container is a service; all run on one machine."""

from __future__ import annotations

from typing import Any, Final

from grail_devnet.backend import relay
from grail_devnet.export.plan import (
    LAB_PORT,
    SECCOMP_FILE,
    SHARED_DIR,
    USER_ID,
    ContainerSpec,
    ExportPlan,
    OperatorContainers,
)
from grail_host.runtime.settings import METRICS_PORT

MEMORY_LIMIT: Final = "1g"
HEALTHCHECK_TIMING: Final = {"interval": "5s", "timeout": "20s", "retries": 60}


def build_compose_file(plan: ExportPlan, registry: str = "") -> dict[str, Any]:
    """Return the content of the Compose file. `registry` is a prefix for the images' names."""
    services = {}
    for container in (plan.node, plan.kms, plan.lab):
        services[container.name] = _build_service(plan, container, registry)
    for operator in plan.operators:
        services |= _build_operator_services(plan, operator, registry)
    services[plan.lab.name]["ports"] = [f"127.0.0.1:{LAB_PORT}:{LAB_PORT}"]
    volumes = {
        mount.partition(":")[0] for service in services.values() for mount in service["volumes"]
    }
    return {
        "name": f"grail-{plan.name}",
        "services": services,
        "volumes": {volume: {} for volume in sorted(volumes)},
    }


def scrape_targets(plan: ExportPlan) -> dict[str, Any]:
    """Return the scrape targets for a Prometheus in the Compose project's network."""
    targets = [f"{operator.host.name}:{METRICS_PORT}" for operator in plan.operators]
    return {"static_configs": [{"targets": targets}]}


def _build_operator_services(
    plan: ExportPlan, operator: OperatorContainers, registry: str
) -> dict[str, dict[str, Any]]:
    """Return an operator's host, security module and enclave. They share a volume for sockets.

    Only the host has a network.
    """
    services = {
        container.name: _build_service(plan, container, registry)
        for container in (operator.host, operator.module, operator.enclave)
    }
    for service in services.values():
        service["volumes"].append(f"{operator.name}-sockets:{SHARED_DIR}")
    host, module, enclave = services.values()
    host["depends_on"] = _build_depends_on(plan.node, plan.kms)
    enclave["depends_on"] = _build_depends_on(operator.host, operator.module)
    enclave["security_opt"].append(f"seccomp:{SECCOMP_FILE}")
    # the host's container makes the sockets' folder
    module["depends_on"] = _build_depends_on(operator.host)
    return services


def _build_depends_on(*containers: ContainerSpec) -> dict[str, dict[str, str]]:
    return {container.name: {"condition": "service_healthy"} for container in containers}


def _build_service(plan: ExportPlan, container: ContainerSpec, registry: str) -> dict[str, Any]:
    service: dict[str, Any] = {
        "image": format_image_name(plan, container, registry),
        "pull_policy": "missing" if registry else "never",
        "entrypoint": [container.command[0]],
        "command": [_escape_dollars(argument) for argument in container.command[1:]],
        "environment": dict(container.environment),
        "user": f"{USER_ID}:{USER_ID}",
        "restart": "unless-stopped",
        "read_only": container.name != plan.lab.name,
        "cap_drop": ["ALL"],
        "security_opt": ["no-new-privileges:true"],
        "mem_limit": MEMORY_LIMIT if container.name != plan.lab.name else "4g",
        "pids_limit": 256,
        "volumes": [f"{container.name}:/state"] if container.has_volume else [],
    }
    # never write `disable: true`: `up --wait` treats it as a failed check
    if container.healthcheck:
        service["healthcheck"] = {
            "test": ["CMD", *map(_escape_dollars, container.healthcheck)],
            **HEALTHCHECK_TIMING,
        }
    if container.port is None:
        return service | {"network_mode": "none"}
    alias = {"default": {"aliases": [relay.get_container_alias(container.port)]}}
    ports = [f"127.0.0.1:{container.port}:{relay.EXTERNAL_PORT}"]
    return service | {"networks": alias, "ports": ports, "tmpfs": ["/tmp"]}  # noqa: S108


def _escape_dollars(text: str) -> str:
    """Escape dollar signs, because Compose would read them as the start of a variable's name."""
    return text.replace("$", "$$")


def format_image_name(plan: ExportPlan, container: ContainerSpec, registry: str) -> str:
    """Return the name of a container's image: `grail-default` or `grail-default-enclave`."""
    suffix = "-enclave" if container.image == "enclave" else ""
    return f"{registry}grail-{plan.name}{suffix}"

"""Describes a network for Docker Compose. Each container is a service; all run on one machine."""

from __future__ import annotations

from typing import Any, Final

from grail_devnet.backend import relay
from grail_devnet.export.plan import LAB_PORT, PROFILE, SHARED, USER, Container, Operator, Plan
from grail_host.runtime.settings import METRICS_PORT

MEMORY: Final = "1g"
CHECKED: Final = {"interval": "5s", "timeout": "20s", "retries": 60}


def compose(plan: Plan, registry: str = "") -> dict[str, Any]:
    """Return the content of the Compose file. `registry` is a prefix for the images' names."""
    services = {}
    for each in (plan.node, plan.keys, plan.lab):
        services[each.name] = _service(plan, each, registry)
    for operator in plan.operators:
        services |= _operator(plan, operator, registry)
    services[plan.lab.name]["ports"] = [f"127.0.0.1:{LAB_PORT}:{LAB_PORT}"]
    volumes = {each.partition(":")[0] for one in services.values() for each in one["volumes"]}
    return {
        "name": f"grail-{plan.name}",
        "services": services,
        "volumes": {each: {} for each in sorted(volumes)},
    }


def scrape_targets(plan: Plan) -> dict[str, Any]:
    """Return how a Prometheus in the Compose project's network finds the hosts."""
    targets = [f"{each.host.name}:{METRICS_PORT}" for each in plan.operators]
    return {"static_configs": [{"targets": targets}]}


def _operator(plan: Plan, operator: Operator, registry: str) -> dict[str, dict[str, Any]]:
    """Return an operator's host, security module and enclave. They share a volume for sockets.

    Only the host has a network.
    """
    made = {
        each.name: _service(plan, each, registry)
        for each in (operator.host, operator.module, operator.enclave)
    }
    for service in made.values():
        service["volumes"].append(f"{operator.name}-sockets:{SHARED}")
    host, module, enclave = made.values()
    host["depends_on"] = _healthy(plan.node, plan.keys)
    enclave["depends_on"] = _healthy(operator.host, operator.module)
    enclave["security_opt"].append(f"seccomp:{PROFILE}")
    module["depends_on"] = _healthy(operator.host)  # the host's container makes the sockets' folder
    return made


def _healthy(*containers: Container) -> dict[str, dict[str, str]]:
    return {each.name: {"condition": "service_healthy"} for each in containers}


def _service(plan: Plan, container: Container, registry: str) -> dict[str, Any]:
    service: dict[str, Any] = {
        "image": image_name(plan, container, registry),
        "pull_policy": "missing" if registry else "never",
        "entrypoint": [container.command[0]],
        "command": [_written(each) for each in container.command[1:]],
        "environment": dict(container.environment),
        "user": f"{USER}:{USER}",
        "restart": "unless-stopped",
        "read_only": container.name != plan.lab.name,
        "cap_drop": ["ALL"],
        "security_opt": ["no-new-privileges:true"],
        "mem_limit": MEMORY if container.name != plan.lab.name else "4g",
        "pids_limit": 256,
        "volumes": [f"{container.name}:/state"] if container.keeps else [],
    }
    if container.check:  # never write `disable: true`: `up --wait` treats it as a failed check
        service["healthcheck"] = {"test": ["CMD", *map(_written, container.check)], **CHECKED}
    if container.port is None:
        return service | {"network_mode": "none"}
    alias = {"default": {"aliases": [relay.outer_name(container.port)]}}
    published = [f"127.0.0.1:{container.port}:{relay.OUTER}"]
    return service | {"networks": alias, "ports": published, "tmpfs": ["/tmp"]}  # noqa: S108


def _written(text: str) -> str:
    """Escape dollar signs, because Compose would read them as the start of a variable's name."""
    return text.replace("$", "$$")


def image_name(plan: Plan, container: Container, registry: str) -> str:
    """Return the name of a container's image: `grail-default` or `grail-default-enclave`."""
    suffix = "-enclave" if container.image == "enclave" else ""
    return f"{registry}grail-{plan.name}{suffix}"

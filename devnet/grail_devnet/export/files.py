"""Writes the files that run a network on other machines, and lists the commands to run there."""

from __future__ import annotations

import importlib
from pathlib import Path
from typing import Any, Final, Literal

from grail.errors import Unavailable
from grail.storage.private_files import write_private
from grail_devnet.export import compose, kubernetes
from grail_devnet.export.plan import ExportTarget, prepare_export
from grail_devnet.network.state import StateFolder

PROMETHEUS_FILE: Final = "prometheus.yml"
"""Prometheus's configuration for the exported network. It contains the token of the metrics."""


def export_devnet(
    folder: StateFolder,
    out_dir: Path,
    kind: Literal["compose", "kubernetes"],
    destination: ExportTarget,
) -> tuple[Path, list[str]]:
    """Write the files into a new folder.

    Returns the path of the Compose or Kubernetes file, and the shell commands to run next. Raises
    the same errors as `prepare_export()`, and `Unavailable` if PyYAML is missing.
    """
    try:
        yaml: Any = importlib.import_module("yaml")
    except ImportError as exc:
        raise Unavailable(
            "PyYAML is missing", hint="install the extra: pip install 'grail-pro[containers]'"
        ) from exc
    plan = prepare_export(folder, out_dir)
    image_names = [
        compose.format_image_name(plan, container, destination.registry)
        for container in (plan.node, plan.operators[0].enclave)
    ]
    steps = [
        f"docker build -t {name} --target {target} ."
        for name, target in zip(image_names, ("network", "enclave"), strict=True)
    ]
    if destination.registry:
        steps += [f"docker push {name}" for name in image_names]
    if kind == "compose":
        file = out_dir / "compose.yaml"
        documents = [compose.build_compose_file(plan, destination.registry)]
        steps += ["docker compose up --detach --wait", "docker compose logs lab"]
    else:
        file = out_dir / "kubernetes.yaml"
        documents = kubernetes.build_manifests(plan, destination)
        if not destination.registry:
            steps.append(
                f"# load {' and '.join(image_names)} into every node, or export with --registry"
            )
        steps += [
            "kubectl apply -f kubernetes.yaml",
            "kubectl logs lab-0",
            "kubectl port-forward lab-0 8888",
        ]
    file.write_text(yaml.safe_dump_all(documents, sort_keys=False, width=100))
    job = {
        "job_name": f"grail-{plan.name}",
        "authorization": {"credentials": plan.metrics_token},
        **(compose if kind == "compose" else kubernetes).scrape_targets(plan),
    }
    write_private(out_dir / PROMETHEUS_FILE, yaml.safe_dump({"scrape_configs": [job]}).encode())
    return file, steps

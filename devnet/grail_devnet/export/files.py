"""Writes the files that run a network on other machines, and lists the commands to run there."""

from __future__ import annotations

import importlib
from pathlib import Path
from typing import Any, Final, Literal

from grail.errors import Unavailable
from grail.storage.private_files import write_private
from grail_devnet.export import compose, kubernetes
from grail_devnet.export.plan import Place, exported
from grail_devnet.network.state import StateFolder

PROMETHEUS: Final = "prometheus.yml"
"""Prometheus's configuration for the exported network. It contains the token of the metrics."""


def write(
    folder: StateFolder, out: Path, kind: Literal["compose", "kubernetes"], where: Place
) -> tuple[Path, list[str]]:
    """Write the files into a new folder.

    Returns the path of the Compose or Kubernetes file, and the shell commands to run next. Raises
    the same errors as `exported()`, and `Unavailable` if PyYAML is missing.
    """
    try:
        yaml: Any = importlib.import_module("yaml")
    except ImportError as exc:
        raise Unavailable(
            "PyYAML is missing", hint="install the extra: pip install 'grail-pro[containers]'"
        ) from exc
    plan = exported(folder, out)
    names = [
        compose.image_name(plan, each, where.registry)
        for each in (plan.node, plan.operators[0].enclave)
    ]
    steps = [
        f"docker build -t {name} --target {target} ."
        for name, target in zip(names, ("network", "enclave"), strict=True)
    ]
    if where.registry:
        steps += [f"docker push {name}" for name in names]
    if kind == "compose":
        file, documents = out / "compose.yaml", [compose.compose(plan, where.registry)]
        steps += ["docker compose up --detach --wait", "docker compose logs lab"]
    else:
        file, documents = out / "kubernetes.yaml", kubernetes.manifests(plan, where)
        if not where.registry:
            steps.append(f"# load {' and '.join(names)} into every node, or export with --registry")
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
    write_private(out / PROMETHEUS, yaml.safe_dump({"scrape_configs": [job]}).encode())
    return file, steps

"""Links to pages and sections that have moved go on working.

An old page becomes a page that leads to the new one, and keeps the link's section. A page that
lost a section gets a script that sends a link to this section on. All paths start at `docs`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sphinx.application import Sphinx

PAGES = {
    "reference/protocol": "internals/protocol.html",
    "reference/threats": "internals/threats.html",
    "reference/enclave-rejections": "internals/enclave-rejections.html",
    "explanation/attestation": "internals/attestation.html",
    "explanation/roster": "internals/roster.html",
    "explanation/sealed-storage": "internals/sealed-storage.html",
    "explanation/compiler": "internals/compiler.html",
    "reference/dependencies": "internals/dependencies.html",
    "api": "reference/json-api.html",
    "apps": "how-to/write-an-app.html",
    "attestation": "internals/attestation.html",
    "audit": "how-to/audit.html",
    "batch": "how-to/batch-auctions.html",
    "calls": "how-to/call-an-app.html",
    "charms": "how-to/charms-spells.html",
    "circuits": "how-to/circuits.html",
    "cli": "reference/cli.html",
    "clusters": "how-to/failover.html",
    "compare": "how-to/compare-exchanges.html",
    "containers": "how-to/containers.html",
    "debugging": "how-to/debugging.html",
    "dependencies": "internals/dependencies.html",
    "errors": "reference/exceptions.html",
    "exchanges": "how-to/exchanges.html",
    "from-solidity": "explanation/from-solidity.html",
    "glossary": "reference/glossary.html",
    "keepers": "how-to/keepers.html",
    "keys": "how-to/trusted-setup.html",
    "keystore": "how-to/passkey-recovery.html",
    "limits": "reference/limits.html",
    "links": "internals/attestation.html#links-between-enclaves",
    "maps": "how-to/maps-and-events.html",
    "monitoring": "how-to/monitoring.html",
    "networks": "how-to/networks.html",
    "nitro": "how-to/aws-nitro.html",
    "notebooks": "how-to/notebooks.html",
    "operators": "how-to/run-an-operator.html",
    "other-apps": "how-to/cross-app-calls.html",
    "own-node": "how-to/bitcoin-node.html",
    "page": "how-to/web-ui.html",
    "performance": "reference/performance.html",
    "privacy": "how-to/privacy.html",
    "proofs": "how-to/formal-verification.html",
    "protocol": "internals/protocol.html",
    "quickstart": "tutorials/quickstart.html",
    "reference/README": "reference/python/README.html",
    "reference/apps": "reference/python/app-classes.html",
    "reference/attestation": "reference/python/attestation.html",
    "reference/connection": "reference/python/connections.html",
    "reference/deployed": "reference/python/deployed-apps.html",
    "reference/devnet": "reference/python/test-networks.html",
    "reference/drafts": "reference/python/drafts.html",
    "reference/errors": "reference/python/errors.html",
    "reference/zk": "reference/python/circuits.html",
    "refusals": "internals/enclave-rejections.html",
    "roster": "internals/roster.html",
    "safe-apps": "explanation/app-vulnerabilities.html",
    "security": "explanation/security-model.html",
    "simulation": "how-to/simulation.html",
    "storage": "internals/sealed-storage.html",
    "teaching": "how-to/teaching.html",
    "testing": "how-to/testing.html",
    "threats": "internals/threats.html",
    "time": "internals/attestation.html#how-an-enclave-knows-the-date",
    "together": "how-to/multi-app-transactions.html",
    "tutorial": "tutorials/first-app.html",
    "types": "reference/types.html",
    "upgrade": "how-to/upgrade.html",
    "wallets": "how-to/wallets.html",
    "zk": "how-to/circom-and-snarkjs.html",
}
"""Where each page of `docs` that is gone went. Its sections are there, under their old names."""

_QUICKSTART_STEPS = {
    "2-pay-once": "tutorials/quickstart.html#7-pay-once",
    "3-undo": "tutorials/quickstart.html#8-undo",
    "4-btc-becomes-zkbtc": "tutorials/quickstart.html#2-btc-becomes-zkbtc",
    "5-zkbtc-moves-and-becomes-btc-again": (
        "tutorials/quickstart.html#3-zkbtc-moves-and-becomes-btc-again"
    ),
    "6-a-trade": "tutorials/quickstart.html#4-a-trade",
    "7-handle-an-error": "tutorials/quickstart.html#5-handle-an-error",
    "8-your-limits": "tutorials/quickstart.html#6-pay-with-a-fee-limit",
}

_EXCHANGE_SECTIONS = {
    "where-the-numbers-come-from": "reference/exchanges.html#where-the-numbers-come-from",
    "untrusted-exchanges": "reference/exchanges.html#untrusted-exchanges",
    "limits": "reference/exchanges.html#limits",
    "the-market": "reference/exchanges.html#the-market",
    "oracles-and-liquidity": "reference/exchanges.html#oracles-and-liquidity",
    "the-measures": "reference/exchanges.html#the-measures",
    "many-runs": "how-to/compare-exchanges.html#many-runs",
}

_CHARMS_SECTIONS = {
    "versions": "reference/charms.html#versions",
    "what-a-proof-covers": "reference/charms.html#what-a-proof-covers",
    "where-upstream-accepts-more": "internals/charms.html#where-upstream-accepts-more",
}

_WEB_UI_SECTIONS = {
    "an-apps-view": "reference/web-ui.html#an-apps-view",
    "forms": "reference/web-ui.html#forms",
    "unanswered-calls": "reference/web-ui.html#unanswered-calls",
}

_PERFORMANCE_SECTIONS = {
    "comparing-exchanges": "internals/benchmarks.html#more-benchmarks",
    "the-compiler": "internals/benchmarks.html#more-benchmarks",
    "a-check-after-an-edit": "reference/simulation.html#a-check-after-an-edit",
    "a-ceremony": "internals/benchmarks.html#more-benchmarks",
    "opening-an-app-with-a-map": "internals/benchmarks.html#more-benchmarks",
    "several-apps-in-one-transaction": "internals/benchmarks.html#more-benchmarks",
    "in-a-browser": "how-to/teaching.html#in-a-browser",
    "idle-and-with-a-long-chain": "reference/performance.html#a-devnet",
    "large-networks": "internals/benchmarks.html#more-benchmarks",
}

_OLDER_UPGRADES = "reference/older-upgrades.html"
_UPGRADE_SECTIONS = {
    **{f"to-0{minor}0": f"{_OLDER_UPGRADES}#to-0{minor}0" for minor in range(2, 14)},
    **{
        section: f"{_OLDER_UPGRADES}#{section}"
        for section in (
            "hosts-and-operators",
            "calls",
            "studies-audits-and-costs",
            "apps-that-use-other-apps",
            "simulations-and-compare",
            "conflicts-with-050",
            "an-operator-restored-from-a-backup",
            "rejected-inputs",
            "conflicts-with-040",
        )
    },
    "rejected-classes": "reference/app-language.html#code-that-has-no-effect",
    "classes-with-another-id": "reference/advisories.html#lost-rules",
    "classes-with-corrected-rules": "reference/advisories.html#lost-rules",
    "keepers": f"{_OLDER_UPGRADES}#to-080",
    "records-and-enums-in-wallets": f"{_OLDER_UPGRADES}#to-080",
    "tables-and-displays": f"{_OLDER_UPGRADES}#to-080",
    "checks-that-could-not-fail": f"{_OLDER_UPGRADES}#to-080",
    "standard-names": "how-to/upgrade.html#programs",
    "deleting-keys": "reference/maps.html#removing-keys",
    "an-operator-on-aws": f"{_OLDER_UPGRADES}#to-040",
    "wallets": f"{_OLDER_UPGRADES}#to-030",
}

SECTIONS = {
    "apps": {
        "start-before-and-questions": "how-to/write-an-app.html#start-before-and-view-methods",
        "chance-and-sealed-numbers": "how-to/write-an-app.html#randomness-commit-and-reveal",
        "orders-no-queue-at-the-pool": "reference/app-language.html#orders",
        "lists-and-coins-are-references": (
            "reference/app-language.html#lists-and-coins-are-references"
        ),
        "others-use-it": "how-to/write-an-app.html#publish-an-app",
        "write-an-app-the-class": "how-to/write-an-app.html",
        "write-an-app-the-language": "how-to/write-an-app.html",
        "fields-and-parameters": "reference/types.html#fields-and-parameters",
        "arithmetic": "reference/types.html#arithmetic",
        "wide-and-signed-numbers": "reference/types.html#wide-and-signed-numbers",
        "powers-exponentials-and-logarithms": (
            "reference/types.html#powers-exponentials-and-logarithms"
        ),
        "lists-as-parameters": "reference/types.html#lists-as-parameters",
        "limits": "reference/limits.html",
    },
    "attestation": {
        "what-is-not-there-yet": "internals/attestation.html#the-checks",
        "names-of-refusals": "internals/attestation.html#link-errors",
    },
    "audit": {
        "promises": "how-to/audit.html#invariants",
        "the-thief-beside-a-pool": "how-to/audit.html#price-manipulation",
        "apps-that-use-other-apps": "reference/audit.html#apps-that-use-other-apps",
        "how-it-searches": "reference/audit.html#how-it-searches",
        "check-your-app": "how-to/audit.html",
    },
    "batch": {
        "the-batch-exchange": "how-to/batch-auctions.html",
    },
    "calls": {
        "if-others-are-faster": "how-to/call-an-app.html#conflicting-calls",
        "many-tokens": "reference/app-calls.html#many-tokens",
        "a-broken-rule": "how-to/call-an-app.html#handle-a-rejected-call",
    },
    "charms": {
        **_CHARMS_SECTIONS,
        "where-upstream-takes-more": "internals/charms.html#where-upstream-accepts-more",
        "spells-of-charms": "how-to/charms-spells.html",
    },
    "circuits": {
        "rules-by-hand": "how-to/circuits.html",
    },
    "cli": {
        "the-command": "reference/cli.html",
    },
    "clusters": {
        "run-one": "how-to/failover.html#set-up-failover",
        "an-operator-in-several-zones": "how-to/failover.html",
    },
    "compare": _EXCHANGE_SECTIONS,
    "containers": {
        "in-containers": "how-to/containers.html",
        "without-a-container-on-macos": "how-to/containers.html#which-systems-were-tried",
    },
    "debugging": {
        "look-into-a-call": "how-to/debugging.html",
    },
    "errors": {
        "errors": "reference/exceptions.html",
        "the-command": "reference/exceptions.html#exit-codes",
    },
    "exchanges": {
        **_EXCHANGE_SECTIONS,
        "compare-exchanges": "how-to/compare-exchanges.html",
        "strangers-exchanges": "reference/exchanges.html#untrusted-exchanges",
        "your-own-exchange": "how-to/exchanges.html",
    },
    "explanation/security-model": {
        "which-sizes-run-when": "internals/invariants.html#which-sizes-run-when",
    },
    "how-to/charms-spells": _CHARMS_SECTIONS,
    "how-to/cross-app-calls": {
        "which-apps-can-be-read": "reference/cross-app-calls.html#which-apps-can-be-read",
        "what-a-read-sees": "reference/cross-app-calls.html#what-a-read-sees",
        "when-to-trust-a-childs-id": "reference/cross-app-calls.html#when-to-trust-a-childs-id",
        "hold-the-apps-own-token": "reference/cross-app-calls.html#hold-the-apps-own-token",
    },
    "how-to/exchanges": {
        **_EXCHANGE_SECTIONS,
        "compare-exchanges": "how-to/compare-exchanges.html",
        "build-and-compare-exchanges": "how-to/exchanges.html",
    },
    "how-to/keepers": {
        "what-a-round-costs": "internals/benchmarks.html#a-keepers-round",
    },
    "how-to/simulation": {"the-differences": "reference/simulation.html#the-differences"},
    "how-to/testing": {"in-ci": "how-to/ci.html"},
    "how-to/upgrade": _UPGRADE_SECTIONS,
    "how-to/wallets": {
        "input": "reference/wallets.html#input",
        "what-a-balance-counts": "reference/wallets.html#what-a-balance-counts",
        "the-cache-of-verified-spells": "reference/wallets.html#the-cache-of-verified-spells",
        "if-hosts-lack-an-app": "reference/wallets.html#if-hosts-lack-an-app",
    },
    "how-to/web-ui": _WEB_UI_SECTIONS,
    "index": {
        "start": "index.html#build-an-app",
        "write-and-test-apps": "index.html#build-an-app",
        "run-networks": "index.html#networks-and-operators",
        "how-it-works": "index.html#explanation",
        "examples-that-run": "index.html#tutorials-and-examples",
    },
    "keepers": {
        "what-a-round-costs": "internals/benchmarks.html#a-keepers-round",
        "keepers": "how-to/keepers.html",
    },
    "keys": {
        "what-is-refused": "how-to/trusted-setup.html#verification-errors",
        "keys-that-a-network-refuses": "how-to/trusted-setup.html#keys-that-a-network-rejects",
        "keys-from-a-ceremony": "how-to/trusted-setup.html",
    },
    "keystore": {
        "when-a-passkeys-answer-is-refused": "how-to/passkey-recovery.html#passkey-errors",
        "get-a-lost-wallet-back": "how-to/passkey-recovery.html",
    },
    "links": {
        "limits": "internals/attestation.html#limits-of-links",
        "names-of-refusals": "internals/attestation.html#link-errors",
    },
    "maps": {
        "if-others-are-faster": "reference/app-calls.html#slippage-and-maps",
    },
    "monitoring": {
        "metrics-and-logs": "how-to/monitoring.html",
        "room-for-apps": "how-to/monitoring.html#storage-quotas",
    },
    "networks": {
        "the-same-calls-on-every-network": "how-to/networks.html",
        "a-simulation": "how-to/simulation.html",
    },
    "nitro": {
        "a-machines-units": "how-to/aws-nitro.html#systemd-units",
        "another-build": "how-to/aws-nitro.html#move-to-a-new-build",
        "what-was-tried": "how-to/aws-nitro.html#what-is-tested",
        "an-operator-on-aws": "how-to/aws-nitro.html",
    },
    "notebooks": {
        "the-page-in-a-cell": "how-to/notebooks.html#the-web-ui-in-a-cell",
        "pictures-frames-and-the-page-in-a-notebook": "how-to/notebooks.html",
    },
    "operators": {
        "run-a-network-with-others": "how-to/run-an-operator.html",
    },
    "other-apps": {
        "which-apps-can-be-read": "reference/cross-app-calls.html#which-apps-can-be-read",
        "what-a-read-sees": "reference/cross-app-calls.html#what-a-read-sees",
        "when-to-trust-a-childs-id": "reference/cross-app-calls.html#when-to-trust-a-childs-id",
        "hold-the-apps-own-token": "reference/cross-app-calls.html#hold-the-apps-own-token",
        "look-inside": "how-to/cross-app-calls.html#debug-and-test",
        "apps-that-use-other-apps": "how-to/cross-app-calls.html",
    },
    "own-node": {
        "the-login": "how-to/bitcoin-node.html#rpc-authentication",
        "your-own-bitcoin-node": "how-to/bitcoin-node.html",
    },
    "page": {
        **_WEB_UI_SECTIONS,
        "when-it-ends": "how-to/web-ui.html#stop-the-server",
        "the-network-in-your-browser": "how-to/web-ui.html",
    },
    "performance": {
        **_PERFORMANCE_SECTIONS,
        "how-fast-it-is": "reference/performance.html",
        "beside-060": "reference/performance.html",
    },
    "privacy": {
        "what-is-hidden-and-what-is-not": "how-to/privacy.html",
    },
    "proofs": {
        "tests-the-audit-and-proofs": "how-to/formal-verification.html",
    },
    "protocol": {
        "the-protocol": "internals/protocol.html",
    },
    "quickstart": {
        **_QUICKSTART_STEPS,
        "7-what-is-refused": "tutorials/quickstart.html#5-handle-an-error",
        "9-what-became-of-it": "tutorials/quickstart.html#9-check-a-transactions-status",
        "from-here": "tutorials/quickstart.html#next-steps",
        "quickstart": "tutorials/quickstart.html",
    },
    "reference/README": {
        "reference": "reference/python/README.html",
    },
    "reference/app-calls": {
        "side-effects-in-print": "reference/debugging.html#side-effects-in-print",
    },
    "reference/apps": {
        "write-an-app": "reference/python/app-classes.html",
    },
    "reference/attestation": {
        "check-an-enclave": "reference/python/attestation.html",
    },
    "reference/charms": {
        "where-upstream-accepts-more": "internals/charms.html#where-upstream-accepts-more",
    },
    "reference/connection": {
        "connect-pay-and-trade": "reference/python/connections.html",
    },
    "reference/deployed": {
        "deploy-and-use-an-app": "reference/python/deployed-apps.html",
    },
    "reference/devnet": {
        "test-on-a-network": "reference/python/test-networks.html",
    },
    "reference/drafts": {
        "build-a-transaction-by-hand": "reference/python/drafts.html",
    },
    "reference/errors": {
        "handle-an-error": "reference/python/errors.html",
    },
    "reference/performance": {
        **_PERFORMANCE_SECTIONS,
        "cards-in-notebooks": "internals/benchmarks.html#cards-in-notebooks",
        "more-benchmarks": "internals/benchmarks.html#more-benchmarks",
    },
    "reference/zk": {
        "write-a-circuit-and-prove-it": "reference/python/circuits.html",
    },
    "refusals": {
        "refusals-and-the-attacks-that-they-answer": "internals/enclave-rejections.html",
    },
    "roster": {
        "what-is-not-there-yet": "internals/roster.html#known-limitations",
        "the-roster-who-the-operators-are": "internals/roster.html",
    },
    "safe-apps": {
        "how-apps-lost-their-users-money": "explanation/app-vulnerabilities.html",
    },
    "security": {
        "not-there-yet": "explanation/security-model.html#known-limitations",
        "what-is-trusted-and-what-is-not": "explanation/security-model.html",
    },
    "simulation": {
        "a-simulation": "how-to/simulation.html",
        "a-known-fault": "reference/simulation.html#the-differences",
        "the-differences": "reference/simulation.html#the-differences",
    },
    "storage": {
        "what-an-enclave-stores": "internals/sealed-storage.html",
    },
    "teaching": {
        "teach-with-it": "how-to/teaching.html",
    },
    "testing": {
        "random-calls": "how-to/testing.html#property-tests",
        "faults": "how-to/testing.html#fault-injection",
        "in-ci": "how-to/ci.html",
        "test-your-app": "how-to/testing.html",
    },
    "threats": {
        "b-d-w-hosts-devnets-and-what-they-and-their-page-show": (
            "internals/threats.html#b-d-w-hosts-devnets-and-the-web-ui"
        ),
        "threats": "internals/threats.html",
    },
    "together": {
        "if-somebody-else-is-faster": "how-to/multi-app-transactions.html#conflicting-transactions",
        "several-apps-in-one-transaction": "how-to/multi-app-transactions.html",
    },
    "tutorial": {
        "3-find-the-fault": "tutorials/first-app.html#3-find-the-bug",
        "4-mend-it": "tutorials/first-app.html#4-fix-it",
        "from-here": "tutorials/first-app.html#next-steps",
        "tutorial-your-first-exchange": "tutorials/first-app.html",
    },
    "tutorials/quickstart": _QUICKSTART_STEPS,
    "upgrade": {
        **_UPGRADE_SECTIONS,
        "what-is-now-refused": f"{_OLDER_UPGRADES}#rejected-inputs",
        "refused-inputs": f"{_OLDER_UPGRADES}#rejected-inputs",
        "classes-that-are-refused": _UPGRADE_SECTIONS["rejected-classes"],
        "where-releases-conflict": f"{_OLDER_UPGRADES}#conflicts-with-040",
    },
    "wallets": {
        "input": "reference/wallets.html#input",
        "what-a-balance-counts": "reference/wallets.html#what-a-balance-counts",
        "if-hosts-lack-an-app": "reference/wallets.html#if-hosts-lack-an-app",
        "seed-words": "how-to/wallets.html#back-up-and-restore-a-mnemonic",
        "wallets-fees-limits-and-warnings": "how-to/wallets.html",
    },
    "zk": {
        "proofs-of-circom-and-snarkjs": "how-to/circom-and-snarkjs.html",
    },
}
"""The new address of each renamed or moved section, by its released page and anchor."""


def relative_link(page: str, target: str) -> str:
    """Return the link from `page` to `target`. Both paths start at `docs`."""
    return "../" * page.count("/") + target


def script(page: str) -> str:
    """Return the JavaScript that redirects a reader of `page`."""
    sections = [(old, relative_link(page, new)) for old, new in SECTIONS.get(page, {}).items()]
    code = f"let to = new Map({json.dumps(sections)}).get(location.hash.slice(1));"
    if page in PAGES:
        link = relative_link(page, PAGES[page])
        file = link.partition("#")[0]
        code += f' to ??= location.hash ? "{file}" + location.hash : "{link}";'
    return f"{{ {code} if (to) location.replace(to); }}"


def old_pages(_app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    """Yield a redirect for each page that has moved."""
    for page, target in PAGES.items():
        context = {"to": relative_link(page, target), "script": script(page)}
        yield f"docs/{page}", context, "moved.html"


def add_script(app: Sphinx, page: str, *_: Any) -> None:
    """Add the redirect script to a page that lost sections."""
    folder, _slash, name = page.partition("/")
    if folder == "docs" and name in SECTIONS:
        app.add_js_file(None, body=script(name))


def setup(app: Sphinx) -> dict[str, bool]:
    """What Sphinx calls."""
    app.connect("html-collect-pages", old_pages)
    app.connect("html-page-context", add_script)
    return {"parallel_read_safe": True, "parallel_write_safe": True}

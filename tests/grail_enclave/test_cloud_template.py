"""The CloudFormation template of an operator: AWS's linter takes it, and the enclave its key."""

from __future__ import annotations

import json
import re
from fnmatch import fnmatchcase

import pytest
from fakes.aws_world import ACCOUNT, AWS, BUILD, ROOT, properties, resolved, template

from grail.errors import InvalidInput
from grail_devnet.bitcoin_core import node_release
from grail_enclave.kms import key_policy

POLICY = resolved(properties("Key")["KeyPolicy"])


def test_the_linter_finds_nothing() -> None:
    from cfnlint.api import lint_all  # it takes seconds to load, and every worker reads this file

    found = lint_all((AWS / "operator.yaml").read_text())
    assert [str(each) for each in found if not each.rule.id.startswith("I")] == []  # advice


def test_P22_enclaves_seal_under_the_key_that_the_template_makes() -> None:
    key = properties("Key")
    assert key["BypassPolicyLockoutSafetyCheck"] is True, "AWS refuses such a policy else"
    made = {**key_policy.MADE, "MultiRegion": key.get("MultiRegion", False)}
    key_policy.check(made, json.dumps(POLICY), [], {BUILD})
    with pytest.raises(InvalidInput, match="policy for the build"):
        key_policy.check(made, json.dumps(POLICY), [], {"cd" * 48})


def allowed(policy, principal) -> set[str]:
    """The actions that a key's policy gives to a principal, by its ARN."""
    return {
        action
        for each in policy["Statement"]
        if each["Principal"]["AWS"] in ("*", principal)
        and fnmatchcase(
            principal, each.get("Condition", {}).get("ArnLike", {}).get("aws:PrincipalArn", "*")
        )
        for action in each["Action"]
    }


def documented():
    page = (ROOT / "docs/internals/sealed-storage.md").read_text()
    return json.loads(
        re.search(r"^    \{$.*?^    \}$", page, re.MULTILINE | re.DOTALL)[0].replace("...", BUILD)
    )


@pytest.mark.parametrize("policy", [lambda: POLICY, documented], ids=["template", "manual"])
def test_the_key_outlives_its_stack_and_only_the_account_can_delete_it(policy) -> None:
    key_policy.check(key_policy.MADE, json.dumps(policy()), [], {BUILD})
    role = f"arn:aws:iam::{ACCOUNT}:role{properties('Role')['Path']}a-later-stack-Role-1A2B"
    used = "GenerateDataKey", "Decrypt", "DescribeKey", "GetKeyPolicy", "ListGrants"
    assert allowed(policy(), role) == {f"kms:{action}" for action in used}
    assert allowed(policy(), role.replace(ACCOUNT, "444455556666")) == set()
    assert allowed(policy(), f"arn:aws:iam::{ACCOUNT}:role/another") == set()
    account = allowed(policy(), f"arn:aws:iam::{ACCOUNT}:root")
    assert account >= {"kms:ScheduleKeyDeletion", "kms:CancelKeyDeletion", "kms:EnableKey"}
    assert "kms:" not in str(properties("Role")), "a machine could delete the key"


def test_the_balancer_checks_the_hosts_port_and_standby_machines_stay() -> None:
    group = properties("Working")
    assert 2 <= group["HealthCheckTimeoutSeconds"] < group["HealthCheckIntervalSeconds"]
    assert (group["HealthCheckProtocol"], group.get("HealthCheckPort", 443)) == ("TCP", 443)
    assert properties("Machines")["HealthCheckType"] == "EC2"


def test_one_silent_machine_raises_the_alarm() -> None:
    alarm, machines = properties("MachineNotReady"), int(properties("Machines")["MinSize"])
    assert "OnCalendar=minutely" in (AWS / "start").read_text()
    each = alarm["Period"] // 60
    assert (machines - 1) * each < alarm["Threshold"] < machines * each
    assert alarm["TreatMissingData"] == "breaching"


def test_machines_get_the_release_of_bitcoin_core_that_devnets_get() -> None:
    given = template()["Parameters"]
    assert given["NodeRelease"]["Default"] == node_release.VERSION
    assert given["NodeSha256"]["Default"] == node_release.SHA256["x86_64-linux-gnu"]

"""The plugin works with the options of pytest that run no test."""

import subprocess
import sys


def test_a_setup_plan_needs_no_network_and_no_coverage(tmp_path):
    (tmp_path / "test_app.py").write_text(
        "def test_own(net, operators): ...\ndef test_shared(module_net): ...\n"
    )
    command = [sys.executable, "-m", "pytest", "--setup-plan", "--grail-coverage-fail-under=100"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout
    assert "F net" in result.stdout
    assert "coverage of apps" not in result.stdout

"""Tests relay.py under faults. pawl must be on the PATH."""

import subprocess
import sys
from pathlib import Path


def chaos(*args: str) -> subprocess.CompletedProcess[str]:
    program = [sys.executable, str(Path(__file__).with_name("relay.py")), *args]
    command = ["pawl", "chaos", "--duration", "30s", "--", *program]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)


def test_relay_loses_nothing() -> None:
    result = chaos()
    assert result.returncode == 0, result.stdout


def test_commit_without_flush_is_caught() -> None:
    result = chaos("--buggy")
    assert result.returncode == 1, result.stdout
    assert " lost" in result.stdout

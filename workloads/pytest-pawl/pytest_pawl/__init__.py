"""A pytest plugin with the fixture `pawl`: a cluster of three nodes whose faults a test orders."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import pytest

__all__ = ["Pawl", "pawl"]

_INSTALL = "Build it with `make install PREFIX=~/.local` in pawl's source, and put ~/.local/bin first on the PATH."


class Pawl:
    """A running cluster. `brokers` is its bootstrap.servers, and `registry` and `proxy` are URLs."""

    def __init__(self, ready: dict[str, Any]) -> None:
        self.brokers = ",".join(ready["brokers"])
        self.registry: str = ready["registry"]
        self.proxy: str = ready["proxy"]
        self._control: str = ready["control"].removeprefix("http://")
        self._token: str = ready["token"]

    def create_topic(self, name: str, partitions: int = 1) -> None:
        command = ["pawl", "topic", "create", name, "--partitions", str(partitions), "--brokers", self.brokers]
        # The user's client settings are for another cluster.
        env = {key: value for key, value in os.environ.items() if not key.startswith("PAWL_")}
        subprocess.run(command, env=env, check=True)

    def fault(self, name: str, **fields: str | int) -> int:
        """Returns the id of a fault once it is in force."""
        return int(self._call("POST", "/faults", json.dumps({"fault": name, **fields}))["id"])

    def hits(self, fault: int) -> int:
        """Returns how often a fault has taken effect."""
        return int(self._call("GET", f"/faults/{fault}")["hits"])

    def heal(self) -> None:
        """Ends all faults, and waits until the cluster is healthy."""
        self._call("POST", "/heal")

    def _call(self, method: str, path: str, body: str | None = None) -> dict[str, Any]:
        with closing(HTTPConnection(self._control, timeout=300)) as connection:
            connection.request(method, path, body, {"Authorization": f"Bearer {self._token}"})
            response = connection.getresponse()
            result: dict[str, Any] = json.load(response)
        if response.status != 200:
            raise RuntimeError(result["message"])
        return result


def _explain_failed_start(program: str) -> str:
    # A build from source may have no version number, so the help shows what the program can do.
    usage = subprocess.run([program, "dev", "--help"], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if b"--watch-stdin" not in usage.stdout:
        return f"{program} is too old: it lacks `pawl dev --control`, which needs pawl 0.9.0 or later. {_INSTALL}"
    return f"`{program} dev --control` did not start a cluster. Its standard error has the cause."


@pytest.fixture
def pawl() -> Iterator[Pawl]:
    """A new cluster of three nodes whose faults the test orders. It needs pawl 0.9.0 or later on the PATH."""
    program = shutil.which("pawl")
    if program is None:
        pytest.fail(f"The fixture needs the program pawl, which is not on the PATH. {_INSTALL}", pytrace=False)
    # The pipe on standard input closes even if this process is killed, and that stops the cluster.
    command = [program, "dev", "--control", "--json", "--watch-stdin"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        try:
            ready = process.stdout.readline()
            if not ready.startswith(b"{"):
                pytest.fail(_explain_failed_start(program), pytrace=False)
            yield Pawl(json.loads(ready))
        finally:
            process.terminate()  # a forked child may still hold the pipe

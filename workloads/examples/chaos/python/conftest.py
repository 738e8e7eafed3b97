"""The fixture `pawl`: a cluster of three nodes whose faults a test orders. pawl must be on the PATH."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import pytest


class Pawl:
    def __init__(self, ready: dict[str, Any]) -> None:
        self.brokers = ",".join(ready["brokers"])
        self.registry: str = ready["registry"]
        self.proxy: str = ready["proxy"]
        self._control: str = ready["control"].removeprefix("http://")
        self._token: str = ready["token"]

    def create_topic(self, name: str, partitions: int = 1) -> None:
        command = ["pawl", "topic", "create", name, "--partitions", str(partitions), "--brokers", self.brokers]
        subprocess.run(command, check=True)

    def fault(self, name: str, **fields: str | int) -> int:
        """Returns the id of a fault once it is in force."""
        return int(self._call("POST", "/faults", json.dumps({"fault": name, **fields}))["id"])

    def hits(self, fault: int) -> int:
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


@pytest.fixture
def pawl() -> Iterator[Pawl]:
    # The pipe on standard input closes even if this process is killed, and that stops the cluster.
    command = ["pawl", "dev", "--control", "--json", "--watch-stdin"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        ready = process.stdout.readline()
        assert ready, "pawl dev has failed; see its standard error"
        try:
            yield Pawl(json.loads(ready))
        finally:
            process.terminate()  # a forked child may still hold the pipe

#!/usr/bin/env python3
"""Measures the memory of three nodes whose state is at its quota. Needs Linux.

Each node may allocate 400 MB (ulimit -d) and runs with GOMEMLIMIT=200MiB. The script fills the
quota, replaces the values in a stream of renewals, makes a follower install a snapshot, and
restarts all nodes. It prints the peak resident memory after each step, and fails if a node exits.
"""

import argparse
import http.client
import itertools
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Json = dict[str, Any]
CLIENTS = 16


class Node:
    def __init__(self, name: str) -> None:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.address = f"127.0.0.1:{probe.getsockname()[1]}"
        self.name = name
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, command: list[str], directory: str) -> None:
        self.log = Path(directory, self.name + ".log")
        limited = ["bash", "-c", 'ulimit -d 400000 -c 0; exec "$@"', "-", *command]
        own = ["--id", self.name, "--address", self.address, "--data", f"{directory}/{self.name}"]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(limited + own, stderr=log, env=os.environ | {"GOMEMLIMIT": "200MiB"})

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def check(self) -> None:
        if self.process and self.process.poll() is not None:
            cause = re.findall(r"(?m)^(?:fatal error|runtime|panic).*", self.log.read_text())
            sys.exit(f"{self.name} exited with status {self.process.returncode}: {cause[:1]}")

    def peak(self) -> str:
        self.check()
        if not self.process:
            return "stopped"
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return f"{int(status.split('VmHWM:')[1].split()[0]) * 1024 // 10**6} MB"

    def request(self, path: str, body: Json | None = None) -> Json:
        """Returns the body of a successful response, or an empty object."""
        self.check()
        connection = http.client.HTTPConnection(self.address, timeout=10)
        try:
            connection.request("POST" if body else "GET", path, json.dumps(body) if body else None)
            response = connection.getresponse()
            return dict(json.load(response)) if response.status == 200 else {}
        except (OSError, http.client.HTTPException):
            return {}
        finally:
            connection.close()


class Cluster:
    def __init__(self) -> None:
        self.nodes = [Node(f"n{i}") for i in (1, 2, 3)]
        self.leader = self.nodes[0]

    def batch(self, calls: list[Json]) -> list[Json]:
        """Sends calls to the leader, and retries until each has succeeded or was refused."""
        deadline = time.monotonic() + 120
        for node in itertools.chain([self.leader], itertools.cycle(self.nodes)):
            results: list[Json] = node.request("/v1/batch", {"calls": calls}).get("results", [])
            if results and all(400 <= r["problem"]["status"] < 500 for r in results if "problem" in r):
                self.leader = node
                return results
            if time.monotonic() > deadline:
                break
            time.sleep(0.05)
        sys.exit("no leader responded within 120 s")

    def catch_up(self) -> None:
        """Waits until every node has applied an entry that is written now."""
        self.batch([{"release": {"name": "none", "holder": "h", "token": 1}}])
        index = self.leader.request("/v1/status")["applied_index"]
        deadline = time.monotonic() + 120
        while any(node.request("/v1/status").get("applied_index", 0) < index for node in self.nodes):
            if time.monotonic() > deadline:
                sys.exit("a node did not catch up within 120 s")
            time.sleep(0.2)

    def report(self, step: str) -> None:
        print(f"{step}; peak RSS:", ", ".join(node.peak() for node in self.nodes), flush=True)


def fill(cluster: Cluster, value: str, size: int) -> list[Json]:
    """Acquires leases in batches of the given size until the quota is used, and returns them."""
    batches = itertools.count(0, size)

    def client(_: int) -> list[Json]:
        held: list[Json] = []
        while True:
            first = next(batches)
            fields = {"holder": "h", "request_id": "r", "ttl_ms": 3_600_000, "value": value}
            for result in cluster.batch([{"acquire": {"name": f"a/{first + i}", **fields}} for i in range(size)]):
                if "acquire" in result:
                    held.append({key: result["acquire"][key] for key in ("name", "holder", "token")})
                elif result["problem"]["code"] == "quota_exceeded":
                    return held
                else:
                    sys.exit(f"an acquire failed: {result}")

    with ThreadPoolExecutor(CLIENTS) as pool:
        return list(itertools.chain(*pool.map(client, range(CLIENTS))))


def renew(cluster: Cluster, held: list[Json], value: str, size: int, seconds: float) -> int:
    """Replaces the values for some seconds, and returns the number of renewals."""
    end = time.monotonic() + seconds

    def client(number: int) -> int:
        own, count = itertools.cycle(held[number::CLIENTS]), 0
        while time.monotonic() < end:
            results = cluster.batch([{"renew": next(own) | {"value": value}} for _ in range(size)])
            if any("problem" in result for result in results):
                sys.exit(f"a renewal failed: {results}")
            count += size
        return count

    with ThreadPoolExecutor(CLIENTS) as pool:
        return sum(pool.map(client, range(CLIENTS)))


def measure(cluster: Cluster, command: list[str], directory: str, value: str, seconds: float) -> None:
    size = min(128, 60_000 // (len(value) + 128))  # a request has at most 64 KiB
    for node in cluster.nodes:
        node.start(command, directory)
    held = fill(cluster, value, size)
    cluster.report(f"429 after {len(held)} leases")

    follower = next(node for node in cluster.nodes if node is not cluster.leader)
    follower.kill()
    cluster.report(f"{renew(cluster, held, value, size, seconds)} renewals in {seconds} s")
    follower.start(command, directory)
    cluster.catch_up()
    cluster.report(f"{follower.name} caught up (snapshots installed: {follower.log.read_text().count('Installed remote snapshot')})")

    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start(command, directory)
    cluster.catch_up()
    if "release" not in cluster.batch([{"release": held[0]}])[0]:
        sys.exit("a release failed")
    cluster.report("restarted all nodes and released a lease")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", default="bin/leasehold")
    parser.add_argument("--value-bytes", type=int, default=4096)
    parser.add_argument("--seconds", type=float, default=75, help="how long the renewals last")
    args = parser.parse_args()
    cluster = Cluster()
    members = ",".join(f"{node.name}={node.address}" for node in cluster.nodes)
    with tempfile.TemporaryDirectory() as directory:
        try:
            measure(cluster, [args.binary, "serve", "--cluster", members], directory, "v" * args.value_bytes, args.seconds)
        finally:
            for node in cluster.nodes:
                node.kill()


if __name__ == "__main__":
    main()

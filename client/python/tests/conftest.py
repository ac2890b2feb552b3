"""Fixtures for the tests that use a real node and real processes."""

import asyncio
import functools
import http.client
import json
import os
import queue
import signal
import socket
import subprocess
import sys
import textwrap
import threading
import time
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import pytest

import leasehold

PACKAGE = Path(__file__).resolve().parent.parent
PATIENCE = 60  # the limit for things that should take a moment
TTL = 4  # a revoked lease is lost at its next renewal, so tests of a loss take a third of this
BINARY = Path(os.environ.get("LEASEHOLD_BIN", PACKAGE / "../../bin/leasehold")).resolve()


def eventually(condition):
    """Wait until a condition holds."""
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "the condition did not become true in time"
        time.sleep(0.02)


def revoke(lease):
    """Revoke the grant of a lease or a LeaseInfo, without its client's knowledge."""
    with closing(http.client.HTTPConnection(os.environ["LEASEHOLD_SERVER"], timeout=PATIENCE)) as connection:
        body = json.dumps({"name": lease.name, "token": lease.token, "reason": "a test"})
        connection.request("POST", "/v1/revoke", body, {"Content-Type": "application/json"})
        assert connection.getresponse().status == 200


def in_asyncio(test):
    @functools.wraps(test)
    def run(**arguments):
        asyncio.run(asyncio.wait_for(test(**arguments), PATIENCE))

    return run


@pytest.fixture(autouse=True)
def environment(monkeypatch):
    """Keep the tests away from the developer's own cluster."""
    monkeypatch.setenv("LEASEHOLD_SERVER", "unused.invalid:1")
    monkeypatch.delenv("LEASEHOLD_CLUSTER_ID", raising=False)
    monkeypatch.delenv("LEASEHOLD_BASE_PORT", raising=False)
    monkeypatch.delenv("LEASEHOLD_KEY", raising=False)
    monkeypatch.delenv("LEASEHOLD_CA", raising=False)


@contextmanager
def serve(directory, *flags, **client_options):
    """Run a cluster of one node, and yield its address."""
    assert BINARY.exists(), f"{BINARY} does not exist; run make build, or set LEASEHOLD_BIN"
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    flags += ("--id", "n1", "--address", address, "--data", directory / "n1", "--cluster", f"n1={address}")
    with subprocess.Popen([BINARY, "serve", "--log-level", "error", *flags], env={}) as process:
        try:
            with leasehold.Client(address, timeout=PATIENCE, **{"key": ""} | client_options) as client:
                client.get("ready")
            yield address
        finally:
            process.kill()


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    with serve(tmp_path_factory.mktemp("node")) as address:
        yield address


@pytest.fixture
def client(environment, node, monkeypatch):
    """A client of the node. Other clients find the node through the environment."""
    monkeypatch.setenv("LEASEHOLD_SERVER", node)
    with leasehold.Client(timeout=PATIENCE) as client:
        yield client


@pytest.fixture
def name(request):
    """A lease name that no other test uses."""
    return request.node.name.replace("[", "/").rstrip("]")


class Program:
    """A Python program in a process group of its own, in which every warning is an error.

    Its code can use NAME, `say(text)` to print a line, and `hear()` to wait for `Program.tell`.
    """

    PRELUDE = textwrap.dedent(r"""
        import os, signal, sys, threading, warnings, leasehold
        warnings.filterwarnings("ignore", ".*multi-threaded.*fork")
        signal.signal(signal.SIGINT, signal.default_int_handler)
        NAME = sys.argv[1]
        def say(text): os.write(1, f"{text}\n".encode())
        def hear(): os.read(0, 1)
    """)

    def __init__(self, code, name):
        self.process = subprocess.Popen(
            [sys.executable, "-X", "dev", "-W", "error", "-c", code, name],
            env=os.environ | {"PYTHONPATH": str(PACKAGE / "src")},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self._lines = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self):
        for line in self.process.stdout:
            self._lines.put(line.rstrip("\n"))
        self._lines.put(None)

    def line(self):
        return self._lines.get(timeout=PATIENCE)

    def tell(self):
        os.write(self.process.stdin.fileno(), b"\n")

    def finish(self):
        """Wait for a successful exit, and return the remaining output, including standard error."""
        lines = list(iter(self.line, None))
        assert self.process.wait(PATIENCE) == 0, "\n".join(lines)
        return lines

    def kill(self):
        if self._reader.is_alive():  # some process of the group is still running
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
        self._reader.join(PATIENCE)
        self.process.communicate(timeout=PATIENCE)


@pytest.fixture
def start(client, name):
    """A function that starts a Program."""
    with ExitStack() as stack:

        def start(code, prelude=Program.PRELUDE):
            program = Program(prelude + textwrap.dedent(code), name)
            stack.callback(program.kill)
            return program

        yield start

"""Programs that gevent or eventlet has patched. They begin with the patch, or with the creation of their client."""

import importlib.util
import os
import textwrap
from collections.abc import Callable

import pytest
from conftest import TTL, Program

Start = Callable[..., Program]

pytestmark = pytest.mark.skipif(
    not os.environ.get("CI") and not all(map(importlib.util.find_spec, ["gevent", "eventlet"])),
    reason="gevent or eventlet is not installed",
)

GEVENT = "from gevent import get_hub, monkey, spawn; monkey.patch_all({}); result = lambda job: job.get()"
EVENTLET = "from eventlet import monkey_patch, spawn; monkey_patch({}); result = lambda job: job.wait()"
CLIENT = "import leasehold; client = leasehold.Client(timeout=30)"


def run(start: Start, setup: list[str], code: str) -> list[str]:
    """Run a program, and return the lines that it has printed with `say`."""
    prelude = [
        "import os, sys, time, warnings; warnings.simplefilter('ignore'); NAME = sys.argv[1]",
        # A line is one write, because the client's log thread writes to the same pipe.
        r"def say(*words): print(' '.join(map(str, ['said', *words])) + '\n', end='', flush=True)",
        *setup,
    ]
    lines = start(textwrap.dedent(code), prelude="\n".join(prelude)).finish()
    return [line.removeprefix("said ") for line in lines if line.startswith("said ")]


@pytest.mark.parametrize(
    "setup",
    [
        pytest.param([GEVENT.format(""), CLIENT], id="gevent"),
        pytest.param([CLIENT, GEVENT.format("")], id="gevent-late"),
        pytest.param([GEVENT.format("thread=False"), CLIENT], id="gevent-native-threads"),
        pytest.param([EVENTLET.format(""), CLIENT], id="eventlet"),
        pytest.param([EVENTLET.format("thread=False"), CLIENT], id="eventlet-native-threads"),
    ],
)
def test_greenlets_take_turns_and_keep_their_leases(start: Start, setup: list[str]) -> None:
    code = f"""
        def job(seconds):
            with client.lease(NAME, ttl={TTL}, wait=30):
                say("begin")
                time.sleep(seconds)
                say("end")
        with client:
            for each in [spawn(job, seconds) for seconds in (0.1, {TTL}, 0.1)]:
                result(each)
    """
    assert run(start, setup, code) == ["begin", "end"] * 3


@pytest.mark.parametrize("patch", [GEVENT, EVENTLET], ids=["gevent", "eventlet"])
def test_second_client_fails_until_the_first_is_closed(start: Start, patch: str) -> None:
    code = """
        with client, client.lease(NAME):
            try:
                leasehold.Client().get(NAME)
            except leasehold.Closed as error:
                say("only one open client" in str(error))
        with leasehold.Client() as later:
            say(later.get(NAME).state)
    """
    assert run(start, [patch.format(""), CLIENT], code) == ["True", "free"]


def test_forked_child_does_not_run_the_greenlets_of_its_parent(start: Start) -> None:
    code = f"""
        with client, client.lease(NAME, ttl={TTL}):
            if (child := os.fork()) == 0:
                with client.lease(NAME + "/child", ttl={TTL}):
                    time.sleep({TTL})
                os._exit(0)
            say(os.waitpid(child, 0)[1])
    """
    assert run(start, [GEVENT.format(""), CLIENT], code) == ["0"]


def test_wait_fails_if_the_greenlets_of_the_client_cannot_run(start: Start) -> None:
    code = """
        client = leasehold.Client(timeout=2)
        def begin():
            try:
                client.get(NAME)
            except leasehold.Unavailable:  # the machine is busy
                pass
        get_hub().threadpool.apply(begin)
        try:
            client.acquire(NAME, wait=leasehold.FOREVER)
        except leasehold.OutcomeUnknown as error:
            say(error)
    """
    assert run(start, [GEVENT.format(""), CLIENT], code) == ["the background thread of the client is blocked"]


def test_green_threads_with_a_blocking_select_are_refused(start: Start) -> None:
    code = """
        try:
            client.get(NAME)
        except leasehold.LeaseholdError as error:
            say("must patch select" in str(error))
    """
    assert run(start, [GEVENT.format("select=False"), CLIENT], code) == ["True"]

"""Fork, exit, Control-C and installation, with real processes."""

import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import BINARY, PACKAGE, eventually

README = Path(os.environ.get("LEASEHOLD_README", PACKAGE / "README.md")).read_text()


@pytest.mark.parametrize(
    ("number", "output"), [(0, r"(step \d, token \d+){3}"), (1, r"leading with token \d+")], ids="01"
)
def test_programs_of_the_readme_run(start, number, output):
    code = re.findall(r"```\w*\n(.*?)```", README, re.DOTALL)[number]
    quiet = "import logging; logging.getLogger('asyncio').setLevel('ERROR')\n"  # callbacks are slow on a busy machine
    assert re.fullmatch(output, "".join(start(code, prelude=quiet).finish()))


def test_programs_of_the_readme_pass_the_type_checker(tmp_path: Path) -> None:
    for number, code in enumerate(re.findall(r"```python\n(.*?)```", README, re.DOTALL)):
        (tmp_path / f"program{number}.py").write_text(code)
    command = [sys.executable, "-m", "mypy", "--strict", "--allow-untyped-defs", "."]
    environment = {"MYPYPATH": str(PACKAGE / "src")}
    result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stdout + result.stderr


def test_fixture_of_the_readme_works(tmp_path):
    (code,) = re.findall(r"## Testing.*?```python\n(.*?)```", README, re.DOTALL)
    (tmp_path / "test_example.py").write_text(code)
    (tmp_path / "leasehold").symlink_to(BINARY)
    environment = {"PATH": str(tmp_path), "PYTHONPATH": str(PACKAGE / "src"), "PYTHONDONTWRITEBYTECODE": "1"}
    command = [sys.executable, "-m", "pytest", "-W", "error", "--basetemp", tmp_path / "temp"]
    result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "1 passed" in result.stdout


@pytest.mark.parametrize("checkout", ["branch", "detached", "worktree"])
def test_package_installs_from_a_git_url(tmp_path, checkout):
    # A repository of its own lets the test cover uncommitted changes, and run from a source archive.
    environment = {key: value for key, value in os.environ.items() if not key.startswith(("GIT_", "PYTHONPATH"))}
    environment["GIT_CONFIG_GLOBAL"] = os.devnull

    def run(*command):
        result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    source, target = tmp_path / "repository", tmp_path / "site"
    shutil.copytree(PACKAGE, source / "client/python", ignore=shutil.ignore_patterns(".*", "__pycache__"))
    git = ["git", "-C", source, "-c", "user.name=test", "-c", "user.email=test@example.org"]
    run(*git, "init")
    run(*git, "add", ".")
    run(*git, "commit", "-m", "Add the package")
    if checkout == "detached":
        run(*git, "checkout", "--detach")
        run(*git, "commit", "--allow-empty", "-m", "Leave every branch behind")
    elif checkout == "worktree":
        source = tmp_path / "worktree"
        run(*git, "worktree", "add", "--detach", source)
    offline = ["--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir", "--disable-pip-version-check"]
    url = f"git+{source.as_uri()}#subdirectory=client/python"
    run(sys.executable, "-m", "pip", "install", *offline, "--target", target, url)

    environment["PYTHONPATH"] = str(target)
    assert run(sys.executable, "-c", "import leasehold; print(leasehold.__file__)").startswith(str(target))
    assert (target / "leasehold/py.typed").exists()
    assert (target / "leasehold_client-0.1.0.dist-info/licenses/LICENSE").exists()


@pytest.mark.parametrize("holder", [None, "shared"])
def test_child_that_leaves_the_block_and_closes_the_client_leaves_the_lease_alone(start, client, name, holder):
    program = start(f"""
        with leasehold.Client(holder={holder!r}) as client:
            parent = client.holder
            try:
                with client.lease(NAME, ttl=600) as lease:
                    if child := os.fork():
                        say(f"child exited with {{os.waitpid(child, 0)[1]}}")
                        lease.set_value("still usable")
                        say(lease.token)
                        hear()
            except leasehold.LeaseLost:
                say(f"{{lease.state}} in the child")
                with client.lease(NAME + "/child") as own:
                    say(f"own lease is {{own.state}}, new holder: {{own.holder != parent}}")
    """)
    assert program.line() == "lost in the child"
    assert program.line() == f"own lease is held, new holder: {holder is None}"
    assert program.line() == "child exited with 0"
    assert int(program.line()) == client.get(name).token
    program.tell()
    assert program.finish() == []
    assert client.get(name).state == "free"


def test_child_of_a_killed_parent_keeps_neither_its_lease_nor_its_wait(start, client, name):
    client.acquire(name + "/taken", ttl=600)
    program = start("""
        client = leasehold.Client(holder="shared")
        lease = client.acquire(NAME, ttl=4)
        threading.Thread(target=lambda: client.acquire(NAME + "/taken", wait=600), daemon=True).start()
        hear()
        if os.fork():
            signal.pause()
        own = client.acquire(NAME + "/child", ttl=4)
        say(client.holder)
        hear()
        say(own.state != "lost")
    """)
    eventually(lambda: client.get(name + "/taken").waiters == 1)
    program.tell()
    assert program.line() == "shared"
    assert client.get(name).holder == "shared"
    program.process.kill()
    eventually(lambda: client.get(name + "/taken").waiters == 0)
    eventually(lambda: client.get(name).state == "free")
    program.tell()
    assert program.line() == "True"


# A fork by native code runs no handlers of Python, so that child really keeps the socket.
@pytest.mark.parametrize("module", ["os", "libc"])
def test_cancelled_wait_leaves_the_queue_while_a_child_lives(start, client, name, module):
    client.acquire(name, ttl=600)
    program = start(f"""
        import ctypes
        libc = ctypes.PyDLL(None)
        cancel = threading.Event()
        def fork_and_cancel():
            hear()
            if {module}.fork() == 0:
                libc.pause()
            cancel.set()
        threading.Thread(target=fork_and_cancel).start()
        try:
            leasehold.Client().acquire(NAME, wait=600, cancel=cancel)
        except leasehold.Cancelled:
            say("cancelled")
        hear()
    """)
    eventually(lambda: client.get(name).waiters == 1)
    program.tell()
    assert program.line() == "cancelled"
    eventually(lambda: client.get(name).waiters == 0)


def test_child_can_use_a_client_that_was_in_its_first_call(start):
    program = start("""
        import time
        client = leasehold.Client(timeout=60)
        threading.Thread(target=client.get, args=[NAME], daemon=True).start()
        children = []
        for _ in range(10):
            if (child := os.fork()) == 0:
                client.get(NAME)
                sys.exit()
            children.append(child)
            time.sleep(0.002)
        say({os.waitpid(child, 0)[1] for child in children})
    """)
    assert program.finish() == ["{0}"]


@pytest.mark.parametrize("kind", ["sync", "asyncio"])
def test_program_ends_silently_without_closing_and_releases_nothing(start, client, name, kind):
    programs = {
        "sync": """
            client = leasehold.Client()
            client.acquire(NAME, ttl=600)
            next(changes := client.observe(NAME))
            threading.Thread(target=lambda: client.acquire(NAME, wait=600), daemon=True).start()
            hear()
        """,
        "asyncio": """
            import asyncio
            async def main():
                client = leasehold.AsyncClient()
                await client.acquire(NAME, ttl=600)
                await anext(changes := client.observe(NAME))
                waiting = asyncio.create_task(client.acquire(NAME, wait=600))
                await asyncio.to_thread(hear)
            asyncio.run(main(), debug=False)  # debug mode logs slow callbacks on a busy machine
        """,
    }
    program = start(programs[kind])
    eventually(lambda: client.get(name).waiters == 1)
    program.tell()
    assert program.finish() == []
    eventually(lambda: client.get(name).waiters == 0)
    assert client.get(name).state == "held"


def test_program_ends_although_a_generator_is_still_inside_a_block(start):
    program = start("""
        def rows():
            with leasehold.Client() as client, client.lease(NAME):
                yield 1
        import json
        json.rows = rows()  # the background threads refer to __main__, but not to this module
        say(next(json.rows))
    """)
    assert program.finish() == ["1"]


def test_grandchild_keeps_the_descriptors_that_the_child_has_reused(start):
    program = start("""
        leasehold.Client().get(NAME)
        if os.fork() == 0:
            for descriptor in range(3, 50):
                os.dup2(1, descriptor)
            if os.fork() == 0:
                say(all(os.path.sameopenfile(1, descriptor) for descriptor in range(3, 50)))
            os._exit(0)
    """)
    assert program.finish() == ["True"]


def test_close_leaves_no_thread_and_no_descriptor(start):
    program = start("""
        import gc
        before = os.listdir("/dev/fd")
        with leasehold.Client() as client:
            client.acquire(NAME)
            next(events := client.watch(NAME, since=0))
        gc.collect()
        say(f"{threading.active_count()} {os.listdir('/dev/fd') == before}")
    """)
    assert program.finish() == ["1 True"]


def test_thread_can_use_a_host_name_after_the_main_thread_has_ended(start):
    program = start("""
        def work():
            threading.main_thread().join()
            with leasehold.Client(os.environ["LEASEHOLD_SERVER"].replace("127.0.0.1", "localhost")) as client:
                say(client.acquire(NAME).state)
        threading.Thread(target=work).start()
    """)
    assert program.finish() == ["held"]


@pytest.mark.parametrize("kind", ["sync", "asyncio"])
def test_control_c_during_a_wait_leaves_the_queue(start, client, name, kind):
    calls = {
        "sync": "leasehold.Client().acquire(NAME, wait=leasehold.FOREVER)",
        "asyncio": "asyncio.run(leasehold.AsyncClient().acquire(NAME, wait=leasehold.FOREVER), debug=False)",
    }
    client.acquire(name, ttl=600)
    program = start(f"""
        import asyncio
        try:
            {calls[kind]}
        except KeyboardInterrupt:
            say("interrupted")
        hear()
    """)
    eventually(lambda: client.get(name).waiters == 1)
    program.process.send_signal(signal.SIGINT)
    assert program.line() == "interrupted"
    eventually(lambda: client.get(name).waiters == 0)  # while the program and its client are still alive
    program.tell()
    assert program.finish() == []


def test_signal_handler_can_close_the_client_while_the_program_checks_a_lease(client, name, start):
    program = start("""
        client = leasehold.Client()
        lease = client.acquire(NAME, ttl=600)
        signal.signal(signal.SIGTERM, lambda *_: client.close())
        clock = lease._grant.clock

        def interrupted_clock():
            lease._grant.clock = clock
            signal.raise_signal(signal.SIGTERM)
            return clock()

        lease._grant.clock = interrupted_clock
        say(lease.state)
    """)
    assert program.finish() == ["released"]
    assert client.get(name).state == "free"


def test_signal_handler_can_close_the_client_as_the_program_begins_to_wait_for_a_loss(client, name, start):
    program = start("""
        client = leasehold.Client()
        lease = client.acquire(NAME, ttl=600)
        signal.signal(signal.SIGTERM, lambda *_: client.close())
        clock = lease._grant.clock

        def interrupted_clock():
            lease._grant.clock = clock
            signal.raise_signal(signal.SIGTERM)
            return clock()

        lease._grant.clock = interrupted_clock
        say(lease.wait_lost())
    """)
    assert program.finish() == ["True"]
    assert client.get(name).state == "free"


def test_signal_handler_can_close_the_client_while_its_first_call_starts_the_threads(name, start):
    program = start("""
        threads = leasehold.engine.Threads

        def interrupted_start(*arguments):
            signal.raise_signal(signal.SIGTERM)
            return threads(*arguments)

        leasehold.engine.Threads = interrupted_start
        try:
            with leasehold.Client() as client:
                signal.signal(signal.SIGTERM, lambda *_: client.close())
                client.acquire(NAME)
        except leasehold.Closed:
            say("closed")
    """)
    assert program.finish() == ["closed"]

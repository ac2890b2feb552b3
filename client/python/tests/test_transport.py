"""HTTP connections, with real sockets."""

import asyncio
import gc
import socket
import subprocess
import sys
import threading
from contextlib import asynccontextmanager, closing
from unittest.mock import AsyncMock

import pytest
from conftest import BINARY, PATIENCE, in_asyncio, serve

import leasehold
from leasehold.config import configure
from leasehold.resolver import Resolver
from leasehold.transport import URL, Failure, Transport

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


async def fetch(transport, server, on_send=lambda: None):
    async with transport.open(URL(server, "/livez"), {}, None, on_send) as incoming:
        return b"".join([chunk async for chunk in incoming.chunks])


@asynccontextmanager
async def responding(response, disconnect=False):
    """Yield a transport, a server that gives this response to every request, and the server's connections."""
    writers = []

    async def respond(reader, writer):
        writers.append(writer)
        with closing(writer):
            while await reader.read(1 << 16):
                writer.write(response)
                if disconnect:
                    break

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as listener:
        server = f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
        with closing(Transport(configure(server, key="secret"))) as transport:
            yield transport, server, writers


@pytest.mark.parametrize(
    ("response", "body", "connections"),
    [
        (OK, b"ok", 1),
        (b"HTTP/1.1 103 Early Hints\r\n\r\n" + OK, b"ok", 1),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 3000000\r\n\r\n" + bytes(3_000_000), bytes(3_000_000), 1),
        (OK + b"more", b"ok", 2),
        (b"HTTP/1.0 200 OK\r\n\r\nok", b"ok", 2),
    ],
    ids=["plain", "informational", "large", "trailing", "until-closed"],
)
@in_asyncio
async def test_connection_is_reused_only_after_a_clean_response(response, body, connections):
    async with responding(response, disconnect=b"HTTP/1.0" in response) as (transport, server, writers):
        assert [await fetch(transport, server), await fetch(transport, server)] == [body, body]
        assert len(writers) == connections


@pytest.mark.parametrize("response", [b"", OK[:10], OK[:-1], b"secret\r\n\r\n"])
@in_asyncio
async def test_broken_response_is_a_failure_that_does_not_show_the_key(response):
    async with responding(response, disconnect=True) as (transport, server, _):
        with pytest.raises(Failure) as raised:
            await fetch(transport, server)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("last_words", [b"", b"HTTP/1.1 408 Request Timeout\r\n\r\n"])
@in_asyncio
async def test_idle_connection_that_the_server_has_ended_is_not_used(last_words):
    async with responding(OK) as (transport, server, writers):
        await fetch(transport, server)
        writers[0].write(last_words)
        writers[0].close()
        while transport._idle[0].is_fresh():  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        assert await fetch(transport, server) == b"ok"


@in_asyncio
async def test_connection_is_dialed_after_the_idle_connections_were_closed():
    async with responding(OK) as (transport, server, writers):
        await asyncio.gather(fetch(transport, server), fetch(transport, server))
        transport.close_idle(server)
        await fetch(transport, server)
        assert len(writers) == 3


def name_server(monkeypatch, look_up):
    """Resolve every name to the socket addresses that look_up returns."""
    real = socket.getaddrinfo

    def getaddrinfo(*arguments, flags=0):
        if flags:
            return real(*arguments, flags=flags)
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", address) for address in look_up()]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


def socket_address(server):
    return "127.0.0.1", int(server.rpartition(":")[2])


@pytest.mark.parametrize("first", ["refuses", "drops"])
@in_asyncio
async def test_each_address_of_a_host_is_tried(monkeypatch, first):
    async def connect(sock, address):
        if address == ("127.0.0.1", 1):
            await (asyncio.Event().wait() if first == "drops" else asyncio.sleep(0))
            raise ConnectionRefusedError
        await real(sock, address)

    real = asyncio.get_running_loop().sock_connect
    monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", connect)
    async with responding(OK) as (transport, server, _):
        name_server(monkeypatch, lambda: [("127.0.0.1", 1), socket_address(server)])
        assert await fetch(transport, "http://node.test:1") == b"ok"


@in_asyncio
async def test_slow_address_is_not_abandoned_when_the_next_address_is_tried(monkeypatch):
    async def connect(sock, address):
        dialed.append(address)
        if len(dialed) > 1:
            second_dial.set()
            await asyncio.Event().wait()
        await second_dial.wait()
        await real(sock, address)

    real, dialed, second_dial = asyncio.get_running_loop().sock_connect, [], asyncio.Event()
    monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", connect)
    async with responding(OK) as (transport, server, _):
        name_server(monkeypatch, lambda: [socket_address(server)] * 2)
        assert await fetch(transport, "http://node.test:1") == b"ok"


def test_slow_lookup_is_named_as_the_cause_and_outlives_its_call(node, monkeypatch):
    def look_up():
        lookups.append(None)
        responds.wait(PATIENCE)
        return [socket_address(node)]

    responds, lookups = threading.Event(), []
    name_server(monkeypatch, look_up)
    with leasehold.Client("node.test:1", timeout=0.2) as client:
        for _ in range(2):
            with pytest.raises(leasehold.Unavailable, match="DNS lookup has not finished"):
                client.get("job")
        responds.set()
        assert len(lookups) == 1


@in_asyncio
async def test_addresses_are_remembered_while_the_name_server_fails(monkeypatch):
    def look_up():
        if not answers:
            raise socket.gaierror("the name server is down")
        return answers.pop()

    monkeypatch.setattr("leasehold.resolver.REFRESH_INTERVAL", 0)
    name_server(monkeypatch, look_up)
    async with responding(OK + b"more") as (transport, server, writers):
        answers = [[socket_address(server)]]
        assert [await fetch(transport, "http://node.test:1") for _ in range(3)] == [b"ok"] * 3
        assert len(writers) == 3


@pytest.mark.skipif(sys.platform != "linux", reason="needs a second loopback address")
def test_each_address_of_a_name_is_a_server(node, monkeypatch, name):
    with socket.create_server(("127.0.0.2", 0)) as frozen:
        name_server(monkeypatch, lambda: [frozen.getsockname(), socket_address(node)])
        with leasehold.Client("nodes.localhost:1", timeout=PATIENCE) as client:
            assert client.get(name).state == "free"


@in_asyncio
async def test_localhost_has_only_its_loopback_addresses(monkeypatch: pytest.MonkeyPatch) -> None:
    name_server(monkeypatch, lambda: [("192.0.2.1", 1), ("127.0.0.1", 1), ("2001:db8::1", 1), ("::1", 1)])
    addresses = await Resolver().resolve("http://localhost:1")
    assert [address[4][0] for address in addresses] == ["127.0.0.1", "::1"]


@in_asyncio
async def test_localhost_without_a_loopback_address_is_not_dialed(monkeypatch: pytest.MonkeyPatch) -> None:
    name_server(monkeypatch, lambda: [("192.0.2.1", 1)])
    monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", connect := AsyncMock(side_effect=OSError))
    with closing(Transport(configure("127.0.0.1:1"))) as transport:  # localhost may come from a redirect
        with pytest.raises(Failure, match=r"localhost resolves to 192\.0\.2\.1, which is not a loopback address"):
            await fetch(transport, "http://localhost:1")
        connect.assert_not_called()


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    """The arguments for a client of a node that requires TLS and an API key."""
    directory = tmp_path_factory.mktemp("secure")

    def run(*arguments):
        return subprocess.run([BINARY, *arguments], cwd=directory, capture_output=True, text=True, check=True).stdout

    run("cert", "127.0.0.1")
    options = {"ca": directory / "ca.pem", "key": run("key", "--keys", "keys", "test", "write")}
    files = {"--tls-cert": "127.0.0.1.pem", "--tls-key": "127.0.0.1-key.pem", "--tls-ca": "ca.pem", "--keys": "keys"}
    with serve(directory, *(f"{flag}={directory / file}" for flag, file in files.items()), **options) as address:
        yield options | {"servers": address, "timeout": PATIENCE}


def test_client_works_with_tls_and_a_key(secure):
    with leasehold.Client(**secure) as client, client.lease("job") as lease, client.observe("job") as changes:
        assert next(changes).token == lease.token
        lease.set_value("new")
        assert next(changes).value == "new"


def test_server_without_tls_gets_a_remedy(secure, tmp_path):
    with serve(tmp_path) as address, closing(Transport(configure(address, ca=secure["ca"]))) as transport:
        with pytest.raises(Failure, match="the server has no TLS; write http://"):
            asyncio.run(fetch(transport, f"https://{address}"))
        assert leasehold.Client(f"http://{address}", ca=secure["ca"], timeout=PATIENCE).get("job").name == "job"


def test_wrong_key_is_denied_and_unknown_certificate_is_refused(secure):
    with leasehold.Client(**secure | {"key": "wrong"}) as client, pytest.raises(leasehold.Denied):
        client.acquire("job")

    server = f"https://{secure['servers']}"
    with closing(Transport(configure(server))) as transport, pytest.raises(Failure, match="CERTIFICATE_VERIFY_FAILED"):
        asyncio.run(fetch(transport, server, lambda: pytest.fail("the request was sent")))


@pytest.mark.parametrize("scheme", ["http", "https"])
@in_asyncio
async def test_request_that_is_cancelled_at_any_step_is_not_sent_afterwards_and_leaks_no_socket(node, secure, scheme):
    config = configure(node) if scheme == "http" else configure(secure["servers"], ca=secure["ca"])
    errors = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))

    async def is_sent_within(steps):
        log = []
        with closing(Transport(config)) as transport:
            task = asyncio.create_task(fetch(transport, config.servers[0], lambda: log.append("sent")))
            for _ in range(steps):
                await asyncio.sleep(0.001 if steps > 10 else 0)
            task.cancel()
            log.append("cancelled")
            await asyncio.wait([task])
        assert log[-1] == "cancelled"
        return "sent" in log

    steps = 0
    while not await is_sent_within(steps):
        steps += 1
    assert steps > 1
    await asyncio.sleep(0)
    gc.collect()  # a leaked socket causes a ResourceWarning, which fails the test
    assert not errors

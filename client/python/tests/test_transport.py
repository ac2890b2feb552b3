"""HTTP connections, with real sockets."""

import asyncio
import gc
import socket
import subprocess
from contextlib import asynccontextmanager, closing

import pytest
from conftest import BINARY, PATIENCE, in_asyncio, serve

import leasehold
from leasehold.config import configure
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
async def test_each_address_of_a_host_is_tried(monkeypatch):
    async def resolve(_host, port):
        return [(socket.AF_INET, 0, 0, "", address) for address in (refusing.getsockname(), ("127.0.0.1", port))]

    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        monkeypatch.setattr("leasehold.transport._resolve", resolve)
        async with responding(OK) as (transport, server, _):
            assert await fetch(transport, server) == b"ok"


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

"""A fake clock and a fake network, on which the real session runs without threads, sockets or sleeps."""

import asyncio
import functools
import inspect
import json
import selectors
from contextlib import asynccontextmanager
from dataclasses import dataclass
from urllib.parse import parse_qsl, urlsplit

from leasehold.acquire import acquire_all
from leasehold.config import Options, configure
from leasehold.session import Session
from leasehold.tasks import now
from leasehold.transport import Failure, Incoming

KEY = "very-secret-key"


class FakeClockLoop(asyncio.SelectorEventLoop):
    """An event loop whose clock jumps to the next timer whenever all tasks are waiting."""

    def __init__(self):
        self.now = 0.0
        loop = self

        class Selector(selectors.SelectSelector):
            def select(self, timeout=None):
                assert timeout is not None and loop.now < 100_000, "the test would wait forever"
                loop.now += timeout
                return []

        super().__init__(Selector())

    def time(self):
        return self.now


def on_fake_clock(test):
    """Run an async test with a fake clock. Its first parameter receives a World."""

    async def main(arguments):
        errors = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
        world = World()
        await test(world, **arguments)
        await world.session.close()
        assert not errors
        assert asyncio.all_tasks() == {asyncio.current_task()}

    @functools.wraps(test)
    def run(**arguments):
        with asyncio.Runner(loop_factory=FakeClockLoop) as runner:
            runner.run(main(arguments))

    run.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
    return run


@dataclass
class Sent:
    """A request that has reached a node."""

    node: str
    path: str
    query: dict
    headers: dict
    body: dict
    size: int
    at: float
    closed_at: float | None = None


def problem(status, code, **fields):
    return status, {"code": code, "detail": f"detail of {code}", **fields}


async def silence(_request=None):
    await asyncio.Event().wait()


class World:
    """Three nodes that grant everything, and a session that uses them.

    `handlers` overrides the response for a path. A handler returns (status, body) or (status, body, headers),
    or None for the normal response. A body is JSON or an async iterator of bytes.
    """

    def __init__(self):
        self.handlers = {}
        self.down = set()  # nodes that refuse connections
        self.identity = {node: ("c1", "life1") for node in "abc"}
        self.requests = []
        self.warnings = []
        self.index = 0
        self.connect()

    def connect(self, servers="a:1,b:1,c:1", **options):
        self.session = Session(configure(servers, key=KEY, **options), "me", self, self.warnings.append)

    def restore(self):
        self.identity = dict.fromkeys("abc", ("c1", "life2"))

    def sent(self, path):
        return [request for request in self.requests if request.path.startswith(path)]

    async def acquire(self, name="job", **options):
        return (await acquire_all(self.session, [name], Options(**options)))[0]

    def script(self, path, *responses):
        """Give these responses to the next requests for a path. An exception is raised instead."""
        remaining = list(responses)

        async def handler(_request):
            response = remaining.pop(0) if remaining else None
            if isinstance(response, Exception):
                raise response
            return response

        self.handlers[path] = handler

    def normal(self, request):
        self.index += 1
        body = {"ttl_ms": 10_000, "index": self.index, "token": self.index} | request.body
        if request.path == "/v1/renew-many":
            body["results"] = [item | {"renewed": True, "ttl_ms": 10_000} for item in body["renewals"]]
        return 200, [] if request.path.startswith("/v1/requests/") else body

    @asynccontextmanager
    async def open(self, url, headers, body, on_send):
        await asyncio.sleep(0)
        url = urlsplit(url.server + url.target)
        if url.hostname in self.down:
            raise Failure("connection refused")
        on_send()
        request = Sent(
            url.hostname,
            url.path,
            dict(parse_qsl(url.query)),
            headers,
            json.loads(body or "{}"),
            len(body or ""),
            now(),
        )
        self.requests.append(request)
        try:
            handler = self.handlers.get("/".join(url.path.split("/")[:3]))
            status, content, *more = (handler and await handler(request)) or self.normal(request)
            cluster, life = self.identity[url.hostname]
            headers = {"X-Leasehold-Cluster": cluster, "X-Leasehold-Life": life, **dict(*more)}
            headers = {name.lower(): value for name, value in headers.items()}
            yield Incoming(status, headers, content if hasattr(content, "__anext__") else _chunks(content))
        finally:
            request.closed_at = now()

    def close(self):
        pass


async def _chunks(content):
    yield json.dumps(content).encode()

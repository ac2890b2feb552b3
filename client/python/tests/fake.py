"""A fake clock and a fake network, on which the real session runs without threads, sockets or sleeps."""

import asyncio
import functools
import inspect
import json
import selectors
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import dataclass
from urllib.parse import parse_qsl, urlsplit

from leasehold.acquire import acquire_all
from leasehold.config import Options, configure
from leasehold.errors import Failure
from leasehold.session import Session
from leasehold.tasks import now
from leasehold.transport import Incoming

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
        assert not world.session._renewer._timers  # an ended grant must not stay in memory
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


def redirect(location):
    return *problem(307, "not_leader"), {"Location": location}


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
        self.frozen = set()  # nodes that accept connections, and never respond
        self.leader = None  # if it is set, the other nodes redirect to it
        self.members = ""  # the nodes that X-Leasehold-Members names
        self.lists = True  # whether the nodes check X-Leasehold-Servers, which a proxy may drop
        self.resolver = self  # each name has one address, which is known
        self.dials, self.idle = Counter(), Counter()  # of connections, by node
        self.requests = []
        self.warnings = []
        self.index = 0
        self.term = 1
        self.connect()

    def connect(self, servers="a:1,b:1,c:1", **options):
        urls = configure(servers).servers  # with http://, which a key needs
        self.session = Session(configure(urls, key=KEY, **options), "me", self, self.warnings.append)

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
        if request.path == "/v1/cluster":
            return 200, {}
        if request.path == "/v1/status":
            role = "leader" if request.node == self.leader else "follower"
            return 200, {"role": role, "leader": self.leader and {"address": f"{self.leader}:1"}}
        if request.path.startswith("/v1/requests/"):
            waiting = {copy.body["request_id"] for copy in self.sent("/v1/acquire") if copy.closed_at is None}
            return 200, [{"holder": "me", "state": "queued"}] if request.path.split("/")[-1] in waiting else []
        self.index += 1
        body = {"ttl_ms": 10_000, "index": self.index, "token": self.index, "generation": self.index} | request.body
        if request.path == "/v1/renew-many":
            body["results"] = [item | {"renewed": True, "ttl_ms": 10_000} for item in body["renewals"]]
        return 200, body

    @asynccontextmanager
    async def open(self, url, headers, body, on_send):
        await asyncio.sleep(0)
        url = urlsplit(url.server.partition("#")[0] + url.target)
        if url.hostname in self.down:
            raise Failure("connection refused")
        if self.idle[url.hostname]:
            self.idle[url.hostname] -= 1
        else:
            self.dials[url.hostname] += 1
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
        reusable = False
        try:
            if request.node in self.frozen:
                await silence()
            handler = self.handlers.get("/".join(url.path.split("/")[:3]))
            follows = self.leader not in (None, request.node)
            listed = None if follows else self.is_listed(request)
            stale = request.query.get("consistency") == "stale"
            if follows and not stale and url.path not in ("/livez", "/v1/status", "/v1/events"):
                status, content, *more = redirect(f"http://{self.leader}:1{url.path}")
            elif listed is False:
                status, content, *more = problem(421, "other_cluster")
            else:
                status, content, *more = (handler and await handler(request)) or self.normal(request)
            cluster, life = self.identity[url.hostname]
            headers = {"X-Leasehold-Cluster": cluster, "X-Leasehold-Life": life, **dict(*more)}
            headers["X-Leasehold-Term"] = str(self.term)
            headers["X-Leasehold-Members"] = ",".join(f"{node}:1" for node in self.members)
            if listed and status not in (307, 503):
                headers["X-Leasehold-Listed"] = "true"
            headers = {name.lower(): value for name, value in headers.items()}
            reusable = not hasattr(content, "__anext__")
            yield Incoming(status, headers, _chunks(content) if reusable else content)
        finally:
            self.idle[url.hostname] += reusable
            request.closed_at = now()

    def is_listed(self, request):
        """Report whether all listed servers are in the node's cluster and life, or None if it does not check."""
        if not self.lists or "X-Leasehold-Servers" not in request.headers:
            return None
        listed = [self.identity[server[0]] for server in request.headers["X-Leasehold-Servers"].split(",")]
        return listed.count(self.identity[request.node]) == len(listed)

    def expand(self, server):
        return [server]

    def knows(self, _server):
        return True

    def close_idle(self, server):
        del self.idle[urlsplit(server).hostname]

    def close(self):
        pass


async def _chunks(content):
    yield json.dumps(content).encode()

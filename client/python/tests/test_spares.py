"""Which servers a client uses. The only configured server, e:1, is not among the members a:1, b:1 and c:1."""

import asyncio

import pytest
from fake import World, on_fake_clock, problem, silence

from leasehold import Denied, Unavailable
from leasehold.errors import Failure
from leasehold.watch import Watch, get

NON_MEMBERS = ["silent", "resets", "stranger", "other cluster", "other life", "requires TLS"]


def connect(world: World, servers: str = "e:1") -> None:
    world.connect(servers)
    world.members, world.lists, world.identity["e"] = "abc", False, world.identity["a"]
    world.handlers["/v1/leases"] = lambda _: asyncio.sleep(0, (200, {"name": "job", "state": "free"}))


async def read(world: World) -> None:
    await get(world.session.cluster, "job")


async def reset(_sent) -> None:
    raise Failure("connection reset")


def replace(world: World, node: str, kind: str) -> None:
    """Put something else at the address of a node, and forget the earlier requests."""
    world.requests.clear()
    if kind == "crashed":
        world.down.add(node)
    elif kind == "silent":
        world.frozen.add(node)
    elif kind == "resets":
        world.handlers["/livez"] = world.handlers["/v1/leases"] = reset
    elif kind == "requires TLS":
        world.handlers["/livez"] = world.handlers["/v1/leases"] = lambda _: asyncio.sleep(
            0, problem(400, "tls_required")
        )
    else:
        world.identity[node] = {"stranger": ("", ""), "other cluster": ("c2", "c2"), "other life": ("c1", "l2")}[kind]


def keys_at(world: World, nodes: str) -> int:
    return sum(sent.node in nodes and "X-Leasehold-Key" in sent.headers for sent in world.requests)


def watch(world: World) -> asyncio.Task[None]:
    return world.session.calls.spawn(Watch(world.session.cluster, "", None, silence).run())


async def heartbeats(world: World, node: str, leader: bytes = b'{"id":"a"}'):
    while node not in world.down:
        yield b'event: heartbeat\ndata: {"since":1,"leader":%s}\n\n' % leader
        await asyncio.sleep(1)


@pytest.mark.parametrize("kind", ["crashed", "silent", "stranger", "other cluster"])
@on_fake_clock
async def test_holder_survives_its_only_server(world: World, kind: str) -> None:
    connect(world)
    grant = await world.acquire()
    replace(world, "e", kind)
    await asyncio.sleep(30)
    grant.check()


@on_fake_clock
async def test_holder_survives_lost_probes(world: World) -> None:
    connect(world)
    grant = await world.acquire(ttl=1.5)
    world.down, world.frozen = {"e"}, set("abc")
    await asyncio.sleep(0.7)
    assert world.sent("/livez")
    world.frozen.clear()
    await asyncio.sleep(5)
    grant.check()


@on_fake_clock
async def test_holder_on_a_slow_link_survives_its_server_and_impatient_calls(world: World) -> None:
    connect(world)
    grant = await world.acquire(ttl=15)
    world.down = set("eac")
    for path in ("/livez", "/v1/leases", "/v1/renew-many"):
        world.handlers[path] = lambda _: asyncio.sleep(2.2)
    for _ in range(60):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(read(world), 1)
    grant.check()


@on_fake_clock
async def test_waiter_leaves_an_address_that_a_stranger_has_taken(world: World) -> None:
    connect(world)
    world.leader = "b"

    async def vanish(_sent) -> None:  # the connection outlives the node
        del world.handlers["/v1/acquire"]
        world.leader = "e"
        replace(world, "b", "stranger")
        await silence()

    world.handlers["/v1/acquire"] = vanish
    await world.acquire(wait=30)
    assert keys_at(world, "b") == 2  # the lookup and the fallback of the first check


@on_fake_clock
async def test_spares_get_nothing_while_the_configured_server_serves(world: World) -> None:
    connect(world)
    await world.acquire()
    await asyncio.sleep(60)
    assert set(world.dials) == {"e"}


@on_fake_clock
async def test_members_that_a_gateway_names_are_not_spares(world: World) -> None:
    connect(world)
    world.handlers["/v1/acquire"] = lambda sent: asyncio.sleep(
        0, (*world.normal(sent), {"X-Leasehold-Gateway": "true"})
    )
    await world.acquire()
    replace(world, "e", "crashed")
    await asyncio.sleep(10)
    assert not world.requests


@pytest.mark.parametrize("kind", NON_MEMBERS)
@on_fake_clock
async def test_non_member_gets_only_rare_probes_without_the_key(world: World, kind: str) -> None:
    connect(world)
    await read(world)
    world.down = set("eac")
    replace(world, "b", kind)
    with pytest.raises(Unavailable):
        await read(world)
    await asyncio.sleep(60)  # an idle client sends nothing
    assert keys_at(world, "b") == 0
    assert 2 <= len(world.requests) <= 11


@pytest.mark.parametrize("kind", NON_MEMBERS)
@on_fake_clock
async def test_spare_loses_the_key_at_its_first_failure(world: World, kind: str) -> None:
    connect(world)
    await read(world)
    world.down = set("eac")
    await read(world)
    replace(world, "b", kind)
    for _ in range(3):
        with pytest.raises(TimeoutError):  # the calls end before their attempts time out
            await asyncio.wait_for(read(world), 2.5)
    assert keys_at(world, "b") == 1


@on_fake_clock
async def test_probe_does_not_count_in_the_next_outage(world: World) -> None:
    connect(world)
    await read(world)
    world.down = {"e"}
    await read(world)  # all spares pass their probes, and a:1 serves
    await asyncio.sleep(2)
    world.down = {"e", "a"}
    replace(world, "b", "stranger")
    await read(world)
    assert keys_at(world, "b") == 0


@on_fake_clock
async def test_leader_that_a_status_names_gets_no_key(world: World) -> None:
    connect(world, "e:1,a:1")
    await read(world)
    world.handlers["/v1/status"] = lambda _: asyncio.sleep(0, (200, {"leader": {"address": "b:1"}}))
    replace(world, "e", "silent")
    replace(world, "b", "stranger")
    world.session.cluster.link.heard_at["http://b:1"] = 0  # it was a member once
    await read(world)
    assert world.sent("/v1/status")
    assert keys_at(world, "b") == 0


@on_fake_clock
async def test_key_that_a_spare_refuses_ends_no_call_and_no_watch(world: World) -> None:
    connect(world)

    async def handle(sent):  # only the proxy at e:1 has the right key
        if sent.node != "e":
            return problem(401, "unauthenticated")
        return 200, heartbeats(world, "e") if sent.path == "/v1/events" else {"name": "job", "state": "free"}

    world.handlers["/v1/leases"] = world.handlers["/v1/events"] = handle
    watcher = watch(world)
    await read(world)
    world.down = {"e"}
    await asyncio.sleep(3)
    assert {sent.node for sent in world.sent("/v1/events")} > {"e"}
    with pytest.raises(Unavailable):
        await read(world)
    asyncio.get_running_loop().call_later(4, world.down.clear)
    await read(world)
    await asyncio.sleep(2)
    assert not watcher.done()
    assert [sent.node for sent in world.sent("/v1/events") if sent.closed_at is None] == ["e"]


@on_fake_clock
async def test_key_that_is_refused_after_a_redirect_ends_the_call(world: World) -> None:
    connect(world)
    world.leader = "b"
    world.handlers["/v1/leases"] = lambda _: asyncio.sleep(0, problem(401, "unauthenticated"))
    for _ in range(2):
        with pytest.raises(Denied):
            await read(world)
    assert [sent.node for sent in world.requests] == list("ebeb")


@pytest.mark.parametrize("kind", ["crashed", "silent"])
@on_fake_clock
async def test_error_names_the_redirect_to_an_unreachable_leader(world: World, kind: str) -> None:
    connect(world)
    world.leader, world.members = "b", ""
    replace(world, "b", kind)
    with pytest.raises(Unavailable, match="e:1: redirected to http://b:1"):
        await read(world)


@on_fake_clock
async def test_former_leader_is_a_spare_without_an_announcement(world: World) -> None:
    connect(world)
    world.leader, world.members = "b", ""
    grant = await world.acquire()
    world.down = {"e", "b"}
    await asyncio.sleep(5)
    world.down = {"e"}
    await asyncio.sleep(20)
    grant.check()


@on_fake_clock
async def test_quiet_holder_learns_the_members_from_a_spare(world: World) -> None:
    connect(world)
    await world.acquire(ttl=3600)
    replace(world, "e", "silent")
    await asyncio.sleep(10)
    world.requests.clear()
    await asyncio.sleep(20)
    assert [(sent.node, sent.path) for sent in world.requests] == [("a", "/v1/cluster")] * 4


@on_fake_clock
async def test_watch_leaves_a_server_that_is_cut_off(world: World) -> None:
    connect(world)
    world.handlers["/livez"] = lambda _: asyncio.sleep(0.7)  # longer than any pause between two rounds
    world.handlers["/v1/events"] = lambda sent: asyncio.sleep(0, (200, heartbeats(world, sent.node, b"null")))
    watch(world)
    await asyncio.sleep(7)
    assert [sent.node for sent in world.sent("/v1/events")] == ["e", "a"]

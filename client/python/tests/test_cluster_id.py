"""LEASEHOLD_CLUSTER_ID. The fake nodes ignore X-Leasehold-Cluster, as if a proxy had dropped it."""

import asyncio

import pytest
from conftest import PATIENCE, in_asyncio
from fake import KEY, Sent, World, on_fake_clock, problem

import leasehold
from leasehold.config import configure
from leasehold.session import Session

OTHER = ("c2", "life1")
REFUSAL = "belongs to cluster c2, but LEASEHOLD_CLUSTER_ID names cluster c1; set LEASEHOLD_SERVER"


def require_c1(world: World, servers: str = "http://a:1,http://b:1,http://c:1") -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LEASEHOLD_SERVER", servers)
        patch.setenv("LEASEHOLD_CLUSTER_ID", "c1")
        world.session = Session(configure(key=KEY), "me", world, world.warnings.append)


def paths_at(world: World, nodes: str) -> set[str]:
    return {request.path for request in world.requests if request.node in nodes}


@pytest.mark.parametrize("wait", [0, 5])
@pytest.mark.parametrize("servers", ["http://a:1", "http://a:1,http://b:1,http://c:1"])
@on_fake_clock
async def test_another_cluster_gets_neither_a_request_nor_the_key(world: World, servers: str, wait: int) -> None:
    world.identity = dict.fromkeys("abc", OTHER)
    require_c1(world, servers)
    with pytest.raises(leasehold.Unavailable, match=REFUSAL) as raised:
        await world.acquire(wait=wait)
    assert not isinstance(raised.value, leasehold.OutcomeUnknown)
    assert paths_at(world, "abc") == {"/livez"}
    assert all(KEY not in request.headers.values() for request in world.requests)


@on_fake_clock
async def test_majority_of_another_cluster_does_not_win_the_vote(world: World) -> None:
    world.identity |= dict.fromkeys("ab", OTHER)
    world.members = "c"
    require_c1(world)
    grant = await world.acquire()
    world.down = {"c"}
    await asyncio.sleep(30)
    assert grant.ended()
    assert paths_at(world, "ab") == {"/livez"}
    assert {request.headers["X-Leasehold-Cluster"] for request in world.sent("/v1/acquire")} == {"c1"}


@on_fake_clock
async def test_redirect_does_not_lead_to_another_cluster(world: World) -> None:
    world.identity["b"], world.leader = OTHER, "b"
    require_c1(world, "http://a:1")
    with pytest.raises(leasehold.Unavailable, match=REFUSAL):
        await world.acquire()
    assert paths_at(world, "b") == {"/livez"}


@on_fake_clock
async def test_server_that_names_no_cluster_gets_no_request(world: World) -> None:
    world.identity["a"] = ("", "")
    require_c1(world, "http://a:1")
    with pytest.raises(leasehold.Unavailable, match="names no leasehold cluster"):
        await world.acquire()
    assert paths_at(world, "a") == {"/livez"}


@pytest.mark.parametrize("refuses", [True, False])
@on_fake_clock
async def test_server_that_changes_its_cluster_is_checked_again(world: World, refuses: bool) -> None:
    async def change(_request: Sent) -> object:
        world.identity["a"] = OTHER
        return problem(421, "other_cluster") if refuses else None

    world.handlers["/v1/acquire"] = change
    require_c1(world, "http://a:1")
    with pytest.raises(leasehold.Unavailable, match=REFUSAL) as raised:
        await world.acquire()
    assert isinstance(raised.value, leasehold.OutcomeUnknown) is not refuses
    assert len(world.sent("/v1/")) == 1
    world.handlers, world.identity["a"] = {}, ("c1", "life1")
    await world.acquire("later")


@on_fake_clock
async def test_server_is_checked_once_and_a_restored_life_is_accepted(world: World) -> None:
    require_c1(world)
    grant = await world.acquire("first")
    await world.acquire("second")
    assert len(world.sent("/livez")) == 1
    world.restore()
    await world.acquire("third")
    assert grant.ended()


@in_asyncio
async def test_both_clients_obey_the_variable(
    client: leasehold.Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with client.lease(name) as lease:
        monkeypatch.setenv("LEASEHOLD_CLUSTER_ID", lease.cluster_id)
    with leasehold.Client(timeout=PATIENCE) as pinned, pinned.lease(name):
        pass
    monkeypatch.setenv("LEASEHOLD_CLUSTER_ID", "other")
    with leasehold.Client(timeout=0.2) as pinned, pytest.raises(leasehold.Unavailable):
        pinned.get(name)
    async with leasehold.AsyncClient(timeout=0.2) as async_pinned:
        with pytest.raises(leasehold.Unavailable):
            await async_pinned.acquire(name)
    assert client.get(name).state == "free"

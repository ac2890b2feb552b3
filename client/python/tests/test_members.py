"""Learning the members of the cluster."""

import asyncio

import pytest
from fake import World, on_fake_clock, silence

from leasehold import FOREVER


def connect(world: World, servers: str = "a:1,b:1") -> None:
    world.connect(servers)
    world.members, world.lists = "ab", False


async def replace_members(world: World) -> None:
    await asyncio.sleep(6)
    world.members, world.down = "bc", {"a"}
    await asyncio.sleep(5)
    world.members, world.down = "c", {"a", "b"}


@pytest.mark.parametrize("ttl", [10, 300])
@on_fake_clock
async def test_holder_survives_the_replacement_of_all_members(world: World, ttl: float) -> None:
    connect(world)
    grant = await world.acquire(ttl=ttl)
    await replace_members(world)
    await asyncio.sleep(ttl)
    grant.check()


@on_fake_clock
async def test_waiter_follows_the_members(world: World) -> None:
    connect(world)
    world.handlers["/v1/acquire"] = lambda sent: asyncio.sleep(0) if sent.node == "c" else silence()
    waiter = world.session.calls.spawn(world.acquire(wait=FOREVER))
    await replace_members(world)
    await asyncio.wait_for(waiter, 5)


@on_fake_clock
async def test_failover_causes_no_request_for_the_members(world: World) -> None:
    world.members = "abc"
    await world.acquire()
    for world.leader in "abcabc":
        await asyncio.sleep(4)
    assert not world.sent("/v1/cluster") + world.sent("/livez")


@on_fake_clock
async def test_poll_during_a_brief_outage_does_not_move_to_another_life(world: World) -> None:
    connect(world, "a:1,b:1,c:1")
    grant = await world.acquire(ttl=300)
    world.identity["c"] = ("c1", "life2")
    world.down = {"a", "b"}
    await asyncio.sleep(7)
    grant.check()
    assert world.sent("/v1/cluster")[-1].node == "c"

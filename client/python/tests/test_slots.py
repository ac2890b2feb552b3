"""Slots, mostly with a real node."""

import asyncio

import pytest
from conftest import revoke
from fake import on_fake_clock

import leasehold
from leasehold.watch import get


def test_readers_share_a_generation_that_a_writer_exceeds(client):
    with client.lease("rw", slots=2) as first, client.lease("rw", slots=leasehold.SHARED) as second:
        assert (second.name, second.slot, second.generation) == ("rw~2", 2, first.token)
        info = client.get("rw")
        assert (info.state, info.slots_held, client.get("rw~2").token) == ("shared", 2, second.token)
        assert client.try_acquire("rw", slots=2) is None
        assert client.try_acquire("rw") is None
    with client.lease("rw") as writer:
        assert (writer.slot, writer.generation) == (0, writer.token)


def test_a_reclaim_replaces_only_the_lowest_slot(client):
    old, kept = client.acquire("pool", slots=3), client.acquire("pool", slots=3)
    with client.lease("pool", slots=3, reclaim=True) as new, kept:
        assert (new.name, old.state, kept.state) == ("pool~1", "lost", "held")


@pytest.mark.parametrize("slots", [-1, 1025, 1.5, True, "2"])
def test_invalid_slots_are_refused(client, slots):
    with pytest.raises(leasehold.InvalidArgument, match="slots must be"):
        client.acquire("pool", slots=slots)


def test_read_of_the_whole_lease_ends_a_slot_only_if_the_lease_is_free(client, name):
    slot = client.acquire(name, slots=3, ttl=600)
    assert client.get(name).state == "shared"
    with client.lease(f"{name}-other"):
        assert name not in [info.name for info in client.list(name)]
    assert slot.state == "held"
    revoke(slot)
    assert (client.get(name).state, slot.state) == ("free", "lost")


@pytest.mark.parametrize(
    ("state", "index", "ends"), [("free", 7, True), ("cooling", 8, True), ("free", 6, False), ("shared", 8, False)]
)
@pytest.mark.parametrize("in_flight", [False, True])
@on_fake_clock
async def test_read_ends_the_slots_that_it_shows_to_have_ended(world, state, index, ends, in_flight):
    async def grant_slot(request):
        await asyncio.sleep(0.2)
        return 200, request.body | {"name": "job~1", "token": 7, "generation": 7}

    world.handlers["/v1/acquire"] = grant_slot
    world.script("/v1/leases", (200, {"name": "job", "state": state, "index": index}))
    acquire = asyncio.create_task(world.acquire(slots=2))
    await asyncio.sleep(0.1 if in_flight else 0.3)
    await get(world.session.cluster, "job")
    if ends and in_flight:
        with pytest.raises(leasehold.LeaseLost):
            await acquire
    else:
        assert (await acquire).state() == ("lost" if ends else "held")

"""Slots, with a real node."""

import pytest

import leasehold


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

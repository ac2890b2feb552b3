"""Choosing a cluster, redirects, and bad responses."""

import asyncio

import pytest
from fake import KEY, on_fake_clock, problem, silence

from leasehold import OutcomeUnknown, Unavailable
from leasehold.tasks import now
from leasehold.transport import Failure


def redirect(location):
    return *problem(307, "not_leader"), {"Location": location}


@on_fake_clock
async def test_majority_is_pinned_without_waiting_for_a_silent_node(world):
    async def silent_a(request):
        if request.node == "a":
            await silence()

    world.handlers["/livez"] = silent_a
    await world.acquire()
    (request,) = world.sent("/v1/acquire")
    assert now() == 0
    assert (request.node, request.headers["X-Leasehold-Cluster"]) == ("b", "c1")
    assert all(KEY not in probe.headers.values() for probe in world.sent("/livez"))


@pytest.mark.parametrize("identity", [("c2", "life1"), ("c1", "life2")])
@on_fake_clock
async def test_tie_is_refused_until_a_third_node_decides(world, identity):
    world.identity["a"] = identity
    world.down = {"c"}
    with pytest.raises(Unavailable, match="disagree"):
        await world.acquire()
    assert not world.sent("/v1/")
    world.down = set()
    await world.acquire()
    assert world.session.cluster.identity == ("c1", "life1")


@on_fake_clock
async def test_client_does_not_follow_a_restore(world):
    await world.acquire()
    world.identity = dict.fromkeys("abc", ("c1", "life2"))
    with pytest.raises(OutcomeUnknown, match="create a new client"):
        await world.acquire("second")
    with pytest.raises(Unavailable, match="create a new client"):
        await world.acquire("third")


@on_fake_clock
async def test_leader_is_learned_from_a_redirect(world):
    world.connect("a:1")
    world.script("/v1/acquire", redirect("http://b:1/v1/acquire?via=a"))
    await world.acquire("first")
    await world.acquire("second")
    assert [request.node for request in world.sent("/v1/acquire")] == ["a", "b", "b"]


@pytest.mark.parametrize("location", ["http://b:1/v1/acquire", "ftp://b/", "https://b:99999/", "https://[", ""])
@on_fake_clock
async def test_unsafe_redirect_is_not_followed(world, location):
    world.connect("https://a:1")
    world.script("/v1/acquire", *[redirect(location)] * 1000)
    with pytest.raises(Unavailable, match="redirect is invalid"):
        await world.acquire()
    assert {request.node for request in world.requests} == {"a"}


@pytest.mark.parametrize(
    ("first", "error"),
    [
        (problem(503, "no_quorum"), Unavailable),
        (problem(421, "other_cluster"), Unavailable),
        (problem(504, "outcome_unknown"), OutcomeUnknown),
        (problem(500, "internal"), OutcomeUnknown),
        ((503, "a proxy"), OutcomeUnknown),
        ((200, {"token": True}), OutcomeUnknown),
        (Failure("broken"), OutcomeUnknown),
    ],
)
@on_fake_clock
async def test_error_is_unavailable_only_if_no_attempt_can_have_taken_effect(world, first, error):
    world.script("/v1/acquire", first, *[problem(503, "no_leader")] * 1000)
    with pytest.raises(error):
        await world.acquire()
    assert now() == pytest.approx(10)


@pytest.mark.parametrize(("size", "pause", "message"), [(1, 1, "no response within"), (2**20, 0.1, "larger")])
@on_fake_clock
async def test_endless_body_is_cut_off(world, size, pause, message):
    async def body():
        while True:
            await asyncio.sleep(pause)
            yield b" " * size

    async def endless(_request):
        return 200, body()

    world.handlers["/v1/acquire"] = endless
    with pytest.raises(OutcomeUnknown, match=message):
        await world.acquire()

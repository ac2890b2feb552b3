"""Renewals after a node or a proxy has refused a renew-many request."""

import asyncio
import random
from collections import Counter

import pytest
from fake import on_fake_clock, problem, silence

from leasehold.tasks import now


@pytest.fixture(autouse=True)
def seeded():
    """The client chooses the first grant of a split at random."""
    random.seed(1)


def proxy_error(status):
    return status, "an error page", {"X-Leasehold-Cluster": ""}


def refuse(world, rule, delay=0.01):
    """Let `rule` replace the response to both kinds of renewal. It receives the request and its names."""

    async def handler(request):
        await asyncio.sleep(delay)
        return rule(request, [renewal["name"] for renewal in request.body.get("renewals", [request.body])])

    world.handlers["/v1/renew"] = world.handlers["/v1/renew-many"] = handler


def forbid_old(world, refusal=None):
    refusal = refusal or problem(403, "forbidden")
    refuse(world, lambda _, names: any(name.startswith("old/") for name in names) and refusal)


async def acquire_many(world, prefix, count):
    return [await world.acquire(f"{prefix}/{i}") for i in range(count)]


def states(grants):
    return {grant.state() for grant in grants}


def single_renewals(world):
    return [request for request in world.requests if request.path == "/v1/renew"]


@pytest.mark.parametrize(
    ("refusal", "frozen"), [(problem(403, "forbidden"), ""), (problem(403, "forbidden"), "b"), (proxy_error(403), "")]
)
@on_fake_clock
async def test_forbidden_leases_do_not_end_the_others(world, refusal, frozen):
    forbidden, covered = await acquire_many(world, "old", 100), await acquire_many(world, "new", 100)
    world.leader, world.frozen = "a", set(frozen)
    forbid_old(world, refusal)
    await asyncio.sleep(30)
    assert (states(forbidden), states(covered)) == ({"lost"}, {"held"})
    assert max(request.at for request in single_renewals(world)) < 10, "the covered leases must share requests again"


@pytest.mark.parametrize("refusal", [proxy_error(413), (413, "an error page with the headers of a node")])
@on_fake_clock
async def test_leases_outlast_a_limit_on_the_size_of_a_body(world, refusal):
    grants = await acquire_many(world, "job", 400)
    refuse(world, lambda request, _: request.size > 1000 and refusal)
    await asyncio.sleep(30)
    assert states(grants) == {"held"}
    singles = single_renewals(world)
    in_flight = [sum(other.at <= request.at < other.closed_at for other in singles[:400]) for request in singles[:400]]
    assert 1 < max(in_flight) <= 32


@pytest.mark.parametrize("count", [1, 50])
@on_fake_clock
async def test_leases_outlast_a_proxy_that_refuses_the_path_of_a_batch(world, count):
    grants = await acquire_many(world, "job", count)
    refuse(world, lambda request, _: request.path == "/v1/renew-many" and proxy_error(404))
    await asyncio.sleep(30)
    assert states(grants) == {"held"}


@on_fake_clock
async def test_lease_is_renewed_alone_once_the_key_covers_it_again(world):
    forbidden, covered = await world.acquire("old/1"), await world.acquire("new/1")
    refuse(world, lambda _, names: (now() < 6 or "old/1" in names) and problem(403, "forbidden"))
    await asyncio.sleep(30)
    assert (forbidden.state(), covered.state()) == ("lost", "held")


@on_fake_clock
async def test_single_renewal_moves_on_from_a_node_that_does_not_know_the_key(world):
    def rule(request, names):
        if request.node != "c":
            return problem(401, "unauthorized")
        return len(names) > 1 and proxy_error(413)

    grants = await acquire_many(world, "job", 100)
    refuse(world, rule)
    await asyncio.sleep(30)
    assert states(grants) == {"held"}


@on_fake_clock
async def test_single_renewal_reports_a_loss(world):
    revoked, kept = await world.acquire("revoked"), await world.acquire("kept")
    refuse(world, lambda _, names: proxy_error(413) if names[1:] else "revoked" in names and problem(410, "lease_lost"))
    await asyncio.sleep(4)
    assert (revoked.state(), kept.state()) == ("lost", "held")


@on_fake_clock
async def test_loss_is_announced_on_time_if_the_batch_confirms_a_lease_that_has_left_it(world):
    async def refuse_at_a(request):
        return problem(403, "forbidden") if request.node == "a" else await asyncio.sleep(0.2)

    async def renew_first(request):
        return None if request.body["name"] == "job/0" else await silence()

    grant, _ = await acquire_many(world, "job", 2)
    ended = []
    grant.listen(lambda: ended.append(now()))
    world.handlers = {"/v1/renew-many": refuse_at_a, "/v1/renew": renew_first}
    await asyncio.sleep(4)
    assert single_renewals(world)
    world.frozen = set("abc")
    await asyncio.sleep(30)
    assert ended == [pytest.approx(grant.deadline, abs=0.002)]


@pytest.mark.parametrize("outdated", ["a", "ab"])
@on_fake_clock
async def test_batch_moves_on_from_nodes_with_an_outdated_key_file(world, outdated):
    grants = await acquire_many(world, "job", 200)
    refuse(world, lambda request, _: request.node in outdated and problem(403, "forbidden"))
    await asyncio.sleep(3.3)
    assert all(grant.confirmed > 0 for grant in grants)
    world.requests.clear()
    await asyncio.sleep(30)
    assert not [request for request in world.requests if request.node in outdated]


@on_fake_clock
async def test_single_renewal_moves_on_from_a_stranger(world):
    grants = await acquire_many(world, "job", 100)
    refuse(world, lambda request, names: proxy_error(404) if request.node != "c" else names[1:] and proxy_error(413))
    await asyncio.sleep(30)
    assert states(grants) == {"held"}


@on_fake_clock
async def test_refusal_of_a_stranger_during_an_outage_does_not_multiply_the_requests(world):
    await acquire_many(world, "job", 100)
    refuse(world, lambda request, _: proxy_error(404 if request.node == "c" else 502))
    await asyncio.sleep(6)
    assert 0 < len(single_renewals(world)) <= sum(request.path == "/v1/renew-many" for request in world.requests)


@pytest.mark.parametrize("refusal", [problem(401, "unauthorized"), *map(proxy_error, [401, 408, 421, 429, 500])])
@on_fake_clock
async def test_failure_that_does_not_concern_the_batch_does_not_split_it(world, refusal):
    await acquire_many(world, "job", 10)
    refuse(world, lambda *_: refusal)
    await asyncio.sleep(10)
    assert not single_renewals(world)


@on_fake_clock
async def test_key_that_covers_nothing_causes_few_requests_and_connections(world):
    grants = await acquire_many(world, "old", 200)
    forbid_old(world)
    await asyncio.sleep(30)
    assert states(grants) == {"lost"}
    assert 1 <= max(Counter(request.body["name"] for request in single_renewals(world)).values(), default=0) <= 10
    assert max(world.dials.values()) <= 40

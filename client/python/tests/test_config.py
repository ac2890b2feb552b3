import math
import pickle
import ssl
from datetime import timedelta

import pytest

import leasehold
from leasehold.config import Options, configure


def test_servers_come_from_the_argument_the_environment_or_the_default(monkeypatch):
    monkeypatch.delenv("LEASEHOLD_SERVER")
    assert configure().servers == tuple(f"http://127.0.0.1:{port}" for port in (8001, 8002, 8003))
    monkeypatch.setenv("LEASEHOLD_SERVER", " a:1 ,https://b/,[::1]:3,A:1\n")
    assert configure().servers == ("http://a:1", "https://b", "http://[::1]:3")
    assert configure(["c:1", "d:1,e:1"]).servers == ("http://c:1", "http://d:1", "http://e:1")


@pytest.mark.parametrize("kind", [leasehold.Client, leasehold.AsyncClient])
def test_another_base_port_rules_out_the_default_servers(monkeypatch: pytest.MonkeyPatch, kind: type) -> None:
    monkeypatch.setenv("LEASEHOLD_BASE_PORT", "9000")
    assert configure().servers == ("http://unused.invalid:1",)
    monkeypatch.delenv("LEASEHOLD_SERVER")
    assert configure("a:1").servers == ("http://a:1",)
    with pytest.raises(leasehold.InvalidArgument, match=r"LEASEHOLD_BASE_PORT.*set LEASEHOLD_SERVER"):
        kind()
    for port in ["", "8000", "\ufeff8000\r\n"]:
        monkeypatch.setenv("LEASEHOLD_BASE_PORT", port)
        assert configure().servers[0] == "http://127.0.0.1:8001"


def test_cluster_id_applies_unless_the_program_names_the_servers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LEASEHOLD_CLUSTER_ID", "\ufeff c1\r\n")
    assert configure("a:1").cluster_id == ""
    assert configure().cluster_id == "c1"
    monkeypatch.delenv("LEASEHOLD_SERVER")
    assert configure().cluster_id == "c1"


def test_tls_makes_https_the_default():
    assert configure("a:1", ssl_context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)).servers == ("https://a:1",)


@pytest.mark.parametrize(
    "arguments",
    [
        *({"servers": s} for s in ["", [], 7, [7], "a", "a:0", "a:70000", "ftp://a:1", "a:1/x", "a:1,", "[:]:1"]),
        *({"holder": holder} for holder in ["", "a\nb", "x" * 256, "\ud800", 7]),
        *({"timeout": timeout} for timeout in [0, math.nan, math.inf, "1"]),
        *({"max_request_wait": wait} for wait in [3.9, 601]),
        {"servers": "http://user:secret@a:1"},
        {"servers": "http://a:1?key=secret"},
        {"key": "secret with spaces"},
        {"key": b"secret"},
        {"ca": "/no/such/file"},
        {"ca": __file__},
        {"ssl_context": True},
    ],
)
def test_invalid_configuration_is_refused_without_showing_secrets(arguments):
    with pytest.raises(leasehold.InvalidArgument) as raised:
        leasehold.Client(**arguments)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("servers", "has_ca", "refusal"),
    [
        ("127.0.0.1:1,127.9.9.9:1,LocalHost:1,[::1]:1", False, None),
        ("http://a:1,https://b:1", False, None),
        ("a:1,http://127.0.0.1:1", True, None),
        ("a:1", False, "a:1 without TLS; use no key"),
        ("127.0.0.1:1,10.0.0.1:1", False, "10.0.0.1:1 without TLS; use no key"),
        ("https://a:1,b:1", False, "b:1 without TLS; use no key"),
        ("localhost.example:1", False, "without TLS"),
        ("127.0.0.1.example:1", False, "without TLS"),
        ("a:1,http://b:1", True, "use no key and no CA"),
    ],
)
def test_key_needs_tls_or_loopback_or_an_explicit_scheme(servers, has_ca, refusal):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if has_ca else None
    configure(servers, key="", ssl_context=context)
    if refusal is None:
        assert configure(servers, key="secret", ssl_context=context).key == "secret"
    else:
        with pytest.raises(leasehold.InvalidArgument, match=refusal):
            leasehold.Client(servers, key="secret", ssl_context=context)


@pytest.mark.parametrize("key", ["app.SECRETSECRETSECRETSECRET22", "app.SECRETSECRETSECRETSECRETSECRET22"])
@pytest.mark.parametrize("argument", ["servers", "ca"])
def test_misplaced_key_is_not_shown(argument, key):
    with pytest.raises(leasehold.InvalidArgument) as raised:
        leasehold.Client(**{argument: key})
    assert "SECRET" not in str(raised.value)


def test_key_may_be_the_contents_of_a_file_and_is_not_shown():
    config = configure("localhost:1", key="\ufeffsecret\r\n")
    assert config.key == "secret"
    assert "secret" not in repr(config) + repr(leasehold.Client("localhost:1", key="secret"))


@pytest.mark.parametrize(
    "arguments",
    [
        *({"name": name} for name in ["", "a/../b", "a?b", "a//b", "/a", "a%2f", "a\n", "é", "x" * 256, None]),
        *({"ttl": ttl} for ttl in [0, -1, math.nan, math.inf, 10**400, True, "10", None]),
        *({"wait": wait} for wait in [-1, -math.inf, math.nan, timedelta(seconds=-1)]),
        *({"value": value} for value in ["\ud800", "é" * 2049, b""]),
        {"lock_delay": -1},
        {"reclaim": "no"},
        {"cancel": True},
    ],
)
def test_invalid_argument_fails_before_anything_starts(arguments):
    client = leasehold.Client()
    with pytest.raises(leasehold.InvalidArgument, match=next(iter(arguments))):
        client.acquire(**{"name": "job"} | arguments)
    assert client._engine.close() is None


@pytest.mark.parametrize(
    "call",
    [
        lambda client: client.get("a/../b"),
        lambda client: client.observe("a?b"),
        lambda client: client.list("\ud800"),
        lambda client: client.watch(since=-1),
        lambda client: client.lease_all("abc").__enter__(),
        lambda client: client.lease_all([]).__enter__(),
        lambda client: client.elect("job", None),
    ],
)
def test_other_calls_validate_their_arguments(call):
    with pytest.raises(leasehold.InvalidArgument):
        call(leasehold.Client())


def test_durations_are_rounded_up_to_milliseconds():
    assert [Options(ttl=ttl).ttl_ms for ttl in (1.1, 0.1001, timedelta(minutes=1))] == [1100, 101, 60_000]


def test_errors_survive_pickling():
    error = pickle.loads(pickle.dumps(leasehold.NotAcquired("taken", code="held", holder="bob", retry_after=2)))
    assert (str(error), error.code, error.holder, error.retry_after) == ("taken", "held", "bob", 2)


@pytest.mark.parametrize(("host", "used"), [("caf\udce9", "caf"), ("a\tb\n", "ab"), ("café", "café")])
def test_default_holder_is_valid_for_any_host_name(monkeypatch: pytest.MonkeyPatch, host: str, used: str) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: host)
    with leasehold.Client() as client:
        assert client.holder.startswith(f"{used}-")

"""The settings file, and relays given as `host:port`."""

import tomllib
from pathlib import Path

import pytest
from peerglass import files

LOOPBACK = "/ip4/127.0.0.1/tcp/0"


@pytest.fixture(autouse=True)
def _own_settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def test_another_toml_parser_reads_what_is_set(tmp_path: Path) -> None:
    settings = files.Settings()
    assert settings.path == tmp_path / "peerglass/config.toml"
    assert settings.read()["up"] == files.Setting("up", "none", line=None, unused=False)
    settings.set("relay", ["a:1", "[::1]:2"])
    settings.set("upnp", True)
    settings.set("up", 2 << 20)
    settings.set("down", "1M")
    settings.unset("down")
    expected = {"version": 1, "relay": ["a:1", "[::1]:2"], "upnp": True, "up": "2097152"}
    assert tomllib.loads(settings.path.read_text()) == expected
    assert settings.read()["up"] == files.Setting("up", "2M", line=4, unused=False)


def test_a_program_uses_the_file_only_if_it_asks_to() -> None:
    settings = files.Settings()
    settings.set("network", "private")
    with files.open("a", listen=LOOPBACK, mdns=False) as node:
        assert node.status().network == "lan"
    with files.open("b", listen=LOOPBACK, settings=settings) as node:
        assert node.status().network == "private"
    with files.open("c", listen=LOOPBACK, settings=settings, network="lan", mdns=False) as node:
        assert node.status().network == "lan"


def test_a_wrong_or_missing_file_is_an_error() -> None:
    Path("mine.toml").write_text("\nupnp = 3\n")
    with pytest.raises(files.InvalidInputError, match="line 2, key `upnp`"):
        files.open("a", settings=files.Settings("mine.toml")).__enter__()
    with pytest.raises(files.InvalidInputError, match=r"missing\.toml"):
        files.Settings("missing.toml").read()


def test_the_key_of_a_relay_is_pinned_and_can_be_forgotten() -> None:
    with files.open("relay", network="private", listen=LOOPBACK) as relay:
        status = relay.status()
        address = "127.0.0.1:" + status.addresses[0].split("/")[4]
        with files.open("a", listen=LOOPBACK, relay=address):
            assert f"{address} {status.peer}\n" in Path("a/known_relays").read_text()
    files.forget_relay(address, "a")
    with pytest.raises(files.NotFoundError):
        files.forget_relay(address, "a")

"""Messages as files, and encrypting and signing outside a message."""

from __future__ import annotations

import asyncio
import base64
import json
import shutil
import subprocess
from pathlib import Path

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World
from prerequisites import require


def test_real_peers_that_never_meet_reach_delivered_by_files(tmp_path: Path) -> None:
    stick = tmp_path / "stick.bundle"

    def peer(name: str) -> net.Net:
        # Neither listens, so neither can reach the other.
        return net.open(tmp_path / f"{name}.db", carriers=["websocket"])

    async def main() -> None:
        async with peer("alice") as alice:
            async with peer("bob") as bob:
                sent = await alice.send(alice.add(bob.card), "hello")
                assert (await alice.export(bob.key, stick)).messages == 1
                with pytest.raises(net.BundleRefused) as refusal:
                    await bob.import_(stick)
                assert refusal.value.reason == "stranger" and refusal.value.card
                bob.add(refusal.value.card)
                assert await bob.import_(stick) == net.Imported(alice.key, 1, 0, 0, 0, 0)
                assert (await bob.import_(str(stick))).duplicates == 1
            async with peer("bob") as bob:
                message = await anext(bob)
                assert isinstance(message, net.Message) and message.text == "hello"
                await bob.export(alice.key, stick)
            assert sent.state == "sent"
            assert (await alice.import_(stick)).delivered == 1
            assert sent.state == "delivered"

    asyncio.run(main())


def test_bad_bundles_give_their_reasons(tmp_path: Path) -> None:
    with World() as world:
        alice, bob = world.open("alice"), world.open("bob")
        bundle = world.run(alice.export(world.introduce("alice", "bob"))).data
        assert world.run(bob.import_(bundle)).sender == alice.key
        for peer, data, reason in [
            (bob, bundle[:-1], "malformed"),
            (bob, b"a letter", "malformed"),
            (alice, bundle, "foreign"),
        ]:
            with pytest.raises(net.BundleRefused) as refusal:
                world.run(peer.import_(data))
            assert refusal.value.reason == reason
        with pytest.raises(PeerglassError, match="absent"):
            world.run(bob.import_(tmp_path / "absent"))


def test_wrong_signatures_and_ciphertexts_raise() -> None:
    with World() as world:
        alice, bob = world.open("alice"), world.open("bob")
        signature = world.run(alice.sign("text"))
        net.Net.verify(alice.key, b"text", signature)
        for wrong in [
            (bob.key, "text", signature),
            (alice.key, "test", signature),
            (alice.key, "text", b""),
        ]:
            with pytest.raises(net.DataRefused, match="signature does not match"):
                bob.verify(*wrong)
        ciphertext = world.run(alice.encrypt(world.introduce("alice", "bob"), "text"))
        assert world.run(bob.decrypt(ciphertext)) == net.Decrypted(alice.key, b"text")
        with pytest.raises(net.DataRefused) as refusal:
            world.run(alice.decrypt(ciphertext))
        assert refusal.value.reason == "unknown key"


def node(function: str, *arguments: bytes) -> list[bytes]:
    call = json.dumps([function, *(argument.hex() for argument in arguments)])
    script = Path(__file__).with_name("noise_peer.mjs")
    output = subprocess.check_output(["node", script], input=call, text=True)
    return [bytes.fromhex(part) for part in json.loads(output)]


def unpadded(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def test_an_independent_implementation_agrees_in_both_directions() -> None:
    require(shutil.which("node"), "Node")
    data = bytes(range(256)) * 300
    with World() as world:
        alice = world.open("alice")
        card = base64.urlsafe_b64encode(node("card")[0]).decode().rstrip("=")
        other = alice.add(f"pgc1{card}")
        key = unpadded(alice.key)
        # In a card, the encryption key is the field after the identity key.
        sealing = unpadded(alice.card.removeprefix("pgc1")).partition(key + b"\x12\x20")[2][:32]

        assert node("decrypt", world.run(alice.encrypt(other, data))) == [key, data]
        [ciphertext] = node("encrypt", sealing, data)
        assert world.run(alice.decrypt(ciphertext)) == net.Decrypted(other, data)
        assert node("verify", key, data, world.run(alice.sign(data))) == [b"\x01"]
        alice.verify(other, data, node("sign", data)[0])

"""Gives oracle.rs access to bitchat4agents, an independent implementation of BitChat.

Each line of input is a JSON array: the name of a function below and its arguments. Each line of
output is its result. Bytes are hexadecimal.
"""

import json
import sys
import zlib
from typing import Any

from bitchat_cli import fragments, noise, protocol, sync
from bitchat_cli.crypto import Identity
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PublicKey

ME = Identity.from_hex("02" * 32, "02" * 32)
sessions: dict[str, noise.NoiseSession] = {}


def encode(fields: dict[str, Any], version: int, padding: bool) -> str:
    packet = protocol.Packet(
        packet_type=fields["kind"],
        ttl=fields["ttl"],
        timestamp_ms=fields["timestamp"],
        sender_id=bytes.fromhex(fields["sender"]),
        recipient_id=fields["recipient"] and bytes.fromhex(fields["recipient"]),
        payload=bytes.fromhex(fields["payload"]),
        is_rsr=fields["is_sync_reply"],
        version=version,
    )
    return (packet.sign(ME) if fields["is_signed"] else packet).encode(padding=padding).hex()


def describe(packet: protocol.Packet) -> dict[str, Any]:
    return {
        "kind": packet.packet_type,
        "ttl": packet.ttl,
        "timestamp": packet.timestamp_ms,
        "sender": packet.sender_id.hex(),
        "recipient": packet.recipient_id and packet.recipient_id.hex(),
        "payload": packet.payload.hex(),
        "is_sync_reply": packet.is_rsr,
        "is_signed": packet.verify_signature(ME.signing_public_key),
        "id": sync.packet_sync_id(packet).hex(),
    }


def parse(data: str) -> protocol.Packet:
    return protocol.Packet.decode(bytes.fromhex(data))


def decode(data: str) -> dict[str, Any]:
    return describe(parse(data))


def inflate(stream: str) -> str:
    return zlib.decompress(bytes.fromhex(stream), wbits=-15).hex()


def split(data: str) -> list[str]:
    return [part.encode().hex() for part in fragments.fragment_packet_sequence(parse(data))]


def join(parts: list[str]) -> dict[str, Any]:
    buffer = fragments.FragmentAssemblyBuffer()
    return describe([buffer.append(parse(part)) for part in parts][-1])


def announce(payload: str) -> str:
    """Returns our own announce under the nickname and neighbours of the given one."""
    theirs = protocol.Announcement.decode(bytes.fromhex(payload))
    neighbours = theirs.direct_neighbors
    packet = protocol.make_announce_packet(ME, theirs.nickname, direct_neighbors=neighbours)
    return packet.encode().hex()


def request_sync(ids: list[str], max_bytes: int, kinds: list[int], since: int) -> str:
    packed = [bytes.fromhex(packet_id) for packet_id in ids]
    p, m, data = sync.GCSFilter.build_filter(ids=packed, max_bytes=max_bytes, target_fpr=0.01)
    types = sync.SyncTypeFlags.from_message_types(kinds)
    return sync.RequestSyncPacket(p, m, data, types, since).encode().hex()


def handshake(role: str, message: str | None) -> str:
    if role not in sessions:
        key = ME.noise_private_key
        sessions[role] = noise.NoiseSession(peer_id="", role=role, local_static_private_key=key)
    if message is None:
        return sessions[role].start_handshake().hex()
    return (sessions[role].process_handshake_message(bytes.fromhex(message)) or b"").hex()


def acknowledge(role: str, message: str, text: str) -> str:
    """Checks the text of an encrypted private message, and returns its encrypted receipt."""
    plaintext = protocol.NoisePayload.decode(sessions[role].decrypt(bytes.fromhex(message)))
    private = protocol.PrivateMessagePacket.decode(plaintext.payload)
    assert plaintext.payload_type == protocol.NoisePayloadType.PRIVATE_MESSAGE
    assert private.content == text
    return sessions[role].encrypt(protocol.make_delivered_payload(private.message_id)).hex()


def unseal(ciphertext: str) -> list[str]:
    """Reads Noise X (`<- s ... -> e, es, s, ss`), and returns the sender's key and the text."""
    data = bytes.fromhex(ciphertext)
    state = noise.SymmetricState("Noise_X_25519_ChaChaPoly_SHA256")
    for public in (b"bitchat-courier-v1", ME.noise_public_key, data[:32]):
        state.mix_hash(public)
    state.mix_key(ME.noise_private_key.exchange(X25519PublicKey.from_public_bytes(data[:32])))
    sender = state.decrypt_and_hash(data[32:80])
    state.mix_key(ME.noise_private_key.exchange(X25519PublicKey.from_public_bytes(sender)))
    return [sender.hex(), state.decrypt_and_hash(data[80:]).hex()]


for line in sys.stdin:
    name, *arguments = json.loads(line)
    print(json.dumps(globals()[name](*arguments)), flush=True)

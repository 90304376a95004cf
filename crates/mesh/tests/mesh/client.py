"""Runs python-bitchat-client in lockstep with the simulator, with pipes in place of Bluetooth.

usage: client.py NICKNAME KEY_BYTE

Each input line is `MILLISECONDS ACTION ARGUMENT`. The output for it is any number of lines
`write HEX`, `heard TEXT` and `warning TEXT`, then `done`.
"""

import asyncio
import sys
import time
from typing import Any

from python_bitchat_client.client import BleBitChatClient
from python_bitchat_client.keys import IdentityKeyPair


class Link:
    """The one method of a GATT client that the library writes with."""

    async def write_gatt_char(self, uuid: str, data: bytes, response: bool) -> None:
        print("write", data.hex())


def report(status: Any) -> None:
    if status.level != "info":
        print("warning", status.code, status.detail)


async def main(nickname: str, key: bytes) -> None:
    client, link = BleBitChatClient(IdentityKeyPair(key, key)), Link()
    client.set_handle(nickname)
    client.set_status_handler(report)
    client.set_message_handler(lambda message: print("heard", message.text))
    client._loop, client._active_client = asyncio.get_running_loop(), link
    for line in sys.stdin:
        now, action, argument = line.rstrip("\n").split(" ", 2)
        time.time = lambda now=now: int(now) / 1000
        if action == "connect":
            client.reset_sessions()
            await client._send_announce(link)
        elif action == "notify":
            client._on_notification(None, bytearray.fromhex(argument))
        elif action == "public":
            await client._send_public_message(argument)
        elif action == "private":
            target, text = argument.split(" ", 1)
            await client._send_direct_message(
                peer_id=client._resolve_peer_target(target), text=text
            )
        # The library writes from tasks of its own, which never wait.
        await asyncio.sleep(0)
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
        print("done", flush=True)


asyncio.run(main(sys.argv[1], bytes([int(sys.argv[2])]) * 32))

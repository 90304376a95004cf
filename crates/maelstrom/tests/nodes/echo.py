"""echo.py STYLE: an echo node that reads its input in one of the usual ways."""

import asyncio
import json
import select
import sys
import threading
import time
from typing import Any


def answer(line: str, **more: object) -> None:
    message = json.loads(line)
    request = message["body"]
    body = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"]}
    body.update({"echo": request["echo"]} if "echo" in request else {})
    reply = {"src": message["dest"], "dest": message["src"], "body": body}
    print(json.dumps(reply), flush=style != "unflushed")
    if more:
        print(json.dumps(more), flush=True)


async def with_executor() -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        await asyncio.sleep(0.01)
        answer(line)


style = sys.argv[1]
if style == "executor":
    asyncio.run(with_executor())
while style == "polling":
    if select.select([sys.stdin], [], [], 0)[0]:
        answer(sys.stdin.readline())
        time.sleep(0.05)
if style == "unflushed":
    stdout: Any = sys.stdout
    stdout.reconfigure(write_through=False)  # in case of PYTHONUNBUFFERED
if style == "threads":
    threading.Thread(target=print).start()
for line in sys.stdin:
    answer(line, **({"idle": None} if style == "turns" else {}))

"""A `longest` that cannot be honoured warns, and only the sends that cannot work fail."""

from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net
from released_mail import receive

pytestmark = pytest.mark.asyncio


@pytest.mark.parametrize(("room", "bound"), [(None, 2046 * 1024), (300_000, 300_000)])
async def test_a_message_at_the_bound_arrives_and_a_longer_one_is_refused(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, room: int | None, bound: int
) -> None:
    both: dict[str, Any] = {"carriers": ["websocket"], "longest": 10**7, "room": room}
    async with (
        net.open(tmp_path / "a.db", **both) as alice,
        net.open(tmp_path / "b.db", listen="127.0.0.1:0", strangers="welcome", **both) as bob,
    ):
        assert "`longest` is 10000000" in caplog.text and f"at most {bound} " in caplog.text
        to, refusal = await alice.connect(bob.addresses[0]), f"{bound + 1} bytes.* {bound}"
        with pytest.raises(PeerglassError, match=refusal):
            await alice.send(to, bytes(bound + 1))
        with pytest.raises(PeerglassError, match=refusal):
            await alice.publish("t", bytes(bound))
        if room is None:
            with pytest.raises(PeerglassError, match=refusal):
                await alice.request(to, "t", bytes(bound + 1))
        await alice.send(to, bytes(bound))
        assert len((await receive(bob)).body) == bound

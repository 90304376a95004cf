"""overheard.py OBSERVER RECEIVER: prints the CIDs of the receiver's blocks that the observer knows.

Both are recordings as JSON Lines, the observer's with the bytes of messages (`--capture wire`).
"""

import base64
import re
import sys
from pathlib import Path


def digest(cid: str) -> str:
    """Returns the 32-byte digest of a base32 CID, in hexadecimal."""
    text = cid[1:].upper()
    return base64.b32decode(text + "=" * (-len(text) % 8))[-32:].hex()


observed, received = (Path(path).read_text() for path in sys.argv[1:])
cids = sorted(set(re.findall(r"\bbaf[a-z2-7]{56}\b", received)))
assert len(cids) > 1, "the receiver's recording names no blocks"
assert "ADD_PROVIDER" in observed, "the observer was sent no provider record"
for cid in cids:
    if cid in observed or digest(cid) in observed:
        print(cid)

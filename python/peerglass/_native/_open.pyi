from peerglass._native import NetPeer

def open_net(
    file: str | None,
    *,
    settings: str | None,
    name: str | None,
    carriers: list[str] | None,
    strangers: str | None,
    log: str | None,
) -> NetPeer: ...

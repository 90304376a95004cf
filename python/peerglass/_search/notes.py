"""Notes on the exceptions of the user's code."""


def add_note(error: BaseException, note: str) -> None:
    """Does what `error.add_note` does, even if `error` is a frozen dataclass."""
    vars(error).setdefault("__notes__", []).append(note)

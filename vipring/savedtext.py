"""The encoding of the text files that users give to the commands."""

import codecs


def encoding_of(start: bytes) -> str:
    """Return the codec for a file that begins with `start`, of which two bytes suffice.

    It is UTF-16 after that encoding's byte order mark, as Windows PowerShell writes it, and else UTF-8. No other
    encoding is guessed. Both codecs drop a byte order mark.
    """
    return "utf-16" if start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"

"""Turns the error output of libnftables into one line that names the missing module or the refused expression. Pure."""

import re
from typing import Final

_MODULES: Final = {
    r"\bdup to\b": "nft_dup_ipv{version}",
    r"\breject\b": "nft_reject_ipv{version}",
    r"\bjhash\b": "nft_hash",
    r"\bct \b|\bnotrack\b": "nft_ct",
    r"\bcounter name\b": "nft_objref",
    r"^counter (?!name)": "nft_counter",
}
"""The kernel module that each nft expression needs, for those that nf_tables itself lacks in Linux 5.10."""
_NOT_FOUND: Final = "No such file or directory"
_SHOWN: Final = 100


def missing(module: str) -> str:
    """The error text for an unavailable kernel module.

    It names two causes, because the kernel gives the same error if the module is not installed and if SELinux blocks
    its loading.
    """
    return f"the module {module} is missing, or must be loaded at boot"


def explain(output: str, version: int) -> str:
    """Summarise the first error in the output of libnftables as one line.

    The library prints three lines: the message, the line of the script, and carets below the rejected part.
    """
    message, line, marks = (*output.splitlines(), "", "", "")[:3]
    message = message.rpartition("Error: ")[2].removeprefix("Could not process rule: ")
    if "^" not in marks:
        return message
    refused = " ".join(line[marks.index("^") : marks.rindex("^") + 1].split())
    modules = [module for pattern, module in _MODULES.items() if re.search(pattern, refused)]
    if modules and message.startswith(_NOT_FOUND):
        return missing(" or ".join(modules).format(version=version))
    # Some rules contain this node's number as a TCP urgent pointer value. Mask it, so that the same error has the same
    # text on every node.
    refused = re.sub(r"(urgptr (?:set )?)0x\w+", r"\1TAG", refused)
    return f"{message}: `{refused[:_SHOWN]}`"

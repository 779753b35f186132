"""A bar chart in SVG: the share of requests without a prompt answer in each second after a power cut.

Each product has one strip.
"""

from collections.abc import Mapping, Sequence
from html import escape
from typing import Final, NamedTuple

from bench.compare.results import WINDOW_S

_TITLE: Final = "Failed or slow requests after a power cut"
_WIDTH: Final = 500
_LEFT: Final = 62
_STEP: Final = 6
"""The width of a second."""
_RIGHT: Final = _LEFT + WINDOW_S * _STEP
_HEIGHT: Final = 44
"""The height of a strip."""
# The picture has its own background, so it stays legible where the page's theme differs from the browser's.
_STYLE: Final = """
svg { --paper: #ffffff; --ink: #1f2328; --faint: #59636e; --grid: #d1d9e0; --theirs: #bc4c00; --ours: #0969da }
@media (prefers-color-scheme: dark) {
  svg { --paper: #161b22; --ink: #f0f6fc; --faint: #a5adb7; --grid: #3d444d; --theirs: #f0883e; --ours: #58a6ff }
}
text { font: 16px system-ui, sans-serif; fill: var(--ink) }
.title { font-size: 20px; font-weight: 600 }
.group { font-weight: 600 }
.axis { font-size: 14px; fill: var(--faint) }
.paper { fill: var(--paper) }
.grid { fill: none; stroke: var(--grid) }
.theirs { fill: var(--theirs) }
.ours { fill: var(--ours) }
"""


class Strip(NamedTuple):
    """`shares` has a value from 0 to 1 for each second."""

    name: str
    summary: str
    shares: Sequence[float]
    ours: bool


def _text(x: float, y: float, style: str, words: str, anchor: str = "start") -> str:
    return f'<text x="{x}" y="{y}" class="{style}" text-anchor="{anchor}">{escape(words)}</text>'


def _strip(strip: Strip, top: int) -> list[str]:
    colour = "ours" if strip.ours else "theirs"
    base = top + _HEIGHT
    bars = "".join(
        f"M{_LEFT + second * _STEP} {base}v{-max(1, share * _HEIGHT):.1f}h{_STEP - 1}V{base}z"
        for second, share in enumerate(strip.shares)
        if share
    )
    return [
        _text(_LEFT, top - 7, colour, strip.name),
        _text(_RIGHT, top - 7, colour, strip.summary, "end"),
        _text(_LEFT - 6, top + 9, "axis", "100 %", "end"),
        _text(_LEFT - 6, base + 1, "axis", "0", "end"),
        f'<rect class="grid" x="{_LEFT}" y="{top}" width="{_RIGHT - _LEFT}" height="{_HEIGHT}"/>',
        f'<path class="{colour}" d="{bars}"/>',
    ]


def svg(groups: Mapping[str, Sequence[Strip]]) -> str:
    """The strips under their headings, above one time axis."""
    parts = [_text(16, 32, "title", _TITLE)]
    y = 36
    for heading, strips in groups.items():
        y += 32
        parts.append(_text(16, y, "group", heading))
        for strip in strips:
            parts += _strip(strip, y + 32)
            y += 32 + _HEIGHT
    parts += [
        _text(_LEFT + second * _STEP, y + 19, "axis", str(second), "middle")
        for second in range(0, WINDOW_S + 1, 10)
    ]
    parts.append(_text((_LEFT + _RIGHT) // 2, y + 39, "axis", "seconds after the power cut", "middle"))
    height = y + 52
    return "\n".join(
        [
            '<svg xmlns="http://www.w3.org/2000/svg" '
            f'width="{_WIDTH}" height="{height}" viewBox="0 0 {_WIDTH} {height}">',
            f"<title>{_TITLE}</title>",
            f"<style>{_STYLE}</style>",
            f'<rect class="paper" width="{_WIDTH}" height="{height}" rx="6"/>',
            *parts,
            "</svg>\n",
        ]
    )

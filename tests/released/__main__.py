"""`python -m tests.released`: add to interface.json what is new. What is gone stays in it."""

from tests.released.interface import gone, grown, offered, released, write

old = released()
new = offered()
for line in gone(old, new):
    print(f"no longer offered, and kept in the file: {line}")
write(grown(old, new))

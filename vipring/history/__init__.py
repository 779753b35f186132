"""The speakers' journals, merged into the history of each address. `timeline` and `ui` show it.

A witness is a speaker that records another's announcements. docs/reference/timeline.md has the limits that users meet.
A user could hardly notice these further ones:

* A speaker without a live peer may not notice that it is cut off. It then misses moves, and that period is not marked
  either.
* A witness dates a frame when its responder reads it. On an overloaded node that can be over 0.1 s late.
* A responder reports at most 5,000 announcements of other speakers in 6 s.
* A speaker that is cut off declares the others dead. A period may then be marked as unwitnessed, although they were
  witnesses.
* If a node dies together with all its monitors, the time without an owner is unknown, and so is the reason for a slow
  detection.
* If a node returns, and dies before it has rejoined the ring, that appears as one outage.
* Without NTP, monotonic clocks drift apart, typically by less than 0.2 s per hour of an entry's age.
* For `noSession`, a session that was established when its peer was deleted or got another address still counts.
"""

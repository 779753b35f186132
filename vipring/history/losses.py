"""The edits that took addresses from Services, as the leading controller has recorded them. Pure."""

from vipring.history.journals import Journals
from vipring.history.model import Loss


def losses(journals: Journals) -> list[Loss]:
    """Return the losses on the collecting machine's clock, in the order of their edits."""
    answered_at = journals.losses.asked + journals.wall - journals.now
    found = (
        Loss(
            at=round(answered_at - lost.edited_ago_s, 3),
            edit=lost.edit,
            pool=lost.pool,
            service=lost.service,
            address=lost.address,
            lost_at=None if lost.lost_ago_s is None else round(answered_at - lost.lost_ago_s, 3),
            replacement=lost.replacement or None,
        )
        for lost in journals.losses.lost
    )
    return sorted(found, key=lambda loss: loss.at)

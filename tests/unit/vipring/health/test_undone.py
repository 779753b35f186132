"""The finding on writes that another program keeps undoing."""

from msgspec.structs import replace

from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import WELL, findings, replica, says, told


@recorded
def test_the_speakers_conflicts_are_one_note_for_each_kind():
    known = says(WELL, "n1", undone={"ServiceL2Status": ["default/b"]})
    (found,) = findings(says(known, "n2", undone={"ServiceL2Status": ["default/a"]}))
    assert (found.id, found.severity, found.nodes) == ("WritesUndone", "note", ("n1", "n2"))
    assert "default/a, default/b" in found.cause
    assert "MetalLB" in found.remedy


@recorded
def test_the_leader_names_its_objects():
    (controller,) = WELL.controllers
    status = replace(controller.status, undone={"resource status": ["IPAddressPool a"]})
    (found,) = findings(replace(WELL, controllers=(replace(controller, status=status),)))
    assert (found.id, found.nodes, "IPAddressPool a" in found.cause) == ("WritesUndone", (), True)


@recorded
def test_a_reporter_names_its_configmap():
    known = replica(WELL, "n1", undone={"ConfigMap": ["vipring-marked-pods"]})
    assert told(known) == [("note", "WritesUndone")]

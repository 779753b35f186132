"""How often conntrack is asked. tests/kernels has a real flowtable, and a kernel without the module."""

import errno
from functools import partial
from types import SimpleNamespace

from announcer.relay.messages import ResetLimit
from announcer.relay.resetting import resetlimits


def test_a_missing_module_is_asked_for_rarely_and_noticed_once_it_is_loaded(monkeypatch, tmp_path):
    module = tmp_path / "module"
    asked = []
    monkeypatch.setattr(resetlimits, "_MODULE", str(module))

    def ask(request):
        asked.append(request)
        raise OSError(errno.ENOENT if module.exists() else errno.EINVAL, "")

    kernel = SimpleNamespace(ask=ask, dump=lambda _: [])
    find = partial(resetlimits.ResetLimits().find, kernel, has_cilium=False)
    pause = int(resetlimits.CONNTRACK_PAUSE_S)
    assert {find(now) for now in range(2 * pause - 10)} == {(ResetLimit.NO_CONNTRACK,)}
    assert len(asked) == 2
    module.mkdir()
    assert {find(now) for now in range(2 * pause - 10, 2 * pause)} == {()}
    assert len(asked) == 3

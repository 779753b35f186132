"""The relay looks for kube-proxy more often only until the speaker has its first state."""

from announcer.relay import table


def test_kube_proxy_is_awaited_only_before_the_first_state(monkeypatch):
    monkeypatch.setattr(table, "Netfilter", object)
    monkeypatch.setattr(table.kubeproxy, "proxy_mode", lambda *_: None)
    monkeypatch.setattr(table.nftables, "delete_table", lambda *_: None)
    made = table.Table(4, lambda _: None)
    made.sync(0.0)
    assert made.awaits_kube_proxy
    made.commit(replace=True)
    made.sync(1.0)
    assert not made.awaits_kube_proxy

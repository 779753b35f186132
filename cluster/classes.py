"""Which values of a Service's loadBalancerClass vipring serves. Pure."""

from typing import Final

API_CLASS: Final = "vipring.io/api-server"
"""The class that the chart gives to the Service of the API servers' address.

It keeps other load balancers away from that Service. k3s's ServiceLB would take its port on every node.
"""


def is_served(service_class: str | None, lb_class: str) -> bool:
    """Whether a vipring with this `--lb-class` serves a Service of `service_class`, which is None without a class.

    An empty `lb_class` serves the Services without a class, and those of API_CLASS.
    """
    return service_class == lb_class if lb_class else service_class in {None, API_CLASS}

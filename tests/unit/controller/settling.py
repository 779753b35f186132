"""Runs a reconciler until it has nothing left to write."""

import msgspec

from cluster.objects import ConfigMap, LoadBalancerStatus, Service, ServiceStatus
from controller.reconcile import Reconciler, Step


def settle(core: Reconciler) -> list[Step]:
    steps = []
    while True:
        step = core.step()
        if step is None:
            return steps
        steps.append(step)


def written(step: Step) -> Service:
    """The service as the API server shows it after the step's status is written."""
    return msgspec.structs.replace(
        step.service, status=ServiceStatus(LoadBalancerStatus(step.outcome.ingress))
    )


def write(core: Reconciler, step: Step) -> None:
    """The status of a step reaches the server, and the watch shows it."""
    core.record_written(step.service, step.outcome.ingress)
    core.set_service(written(step))


def running(config: ConfigMap, *services: Service) -> Reconciler:
    """A reconciler whose first full look is over and whose statuses are written."""
    core = Reconciler()
    for each in services:
        core.set_service(each)
    core.set_synced()
    core.set_config(config)
    for step in settle(core):
        if step.write:
            write(core, step)
    settle(core)
    return core

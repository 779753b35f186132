"""What the single cases add to a cluster, and read from a replica."""


def news(replica, kind):
    return [each for each in replica.news if isinstance(each, kind)]


def obstacles(replica):
    return {code: each.nodes for code, each in replica.core.obstacles.shown.items()}


def crowd(pods):
    def prepare(world):
        for number in range(pods):
            world.kubernetes.add_pod(f"p{number}", "n3")
            world.kubernetes.add_service(f"p{number}", [f"p{number}", "app-n1"])
        world.kubernetes.controller_runs = False

    return prepare

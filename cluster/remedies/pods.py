"""The remedies for vipring's own Pods, if Kubernetes cannot create or start them."""

from cluster.remedies.advice import Remedy


class Start(Remedy):
    """Why a Pod of vipring does not run, and what cures that."""

    POD_SECURITY = (
        "podSecurity",
        "violates PodSecurity",
        "The speakers need the host's network. Run `kubectl label --overwrite namespace {namespace} "
        "pod-security.kubernetes.io/enforce=privileged`, "
        "and then `kubectl rollout restart -n {namespace} daemonset/{daemon_set}`.",
    )
    NOT_ADMITTED = (
        "notAdmitted",
        "cannot create",
        "Exempt namespace {namespace} from the policy or quota that the message names, or create the object that it "
        "misses. Then run `kubectl rollout restart -n {namespace} daemonset/{daemon_set}`.",
    )
    SECRET_MISSING = (
        "secretMissing",
        'secret "memberlist" not found',
        "Create it with `kubectl create secret generic -n {namespace} {secret} "
        '--from-literal=secretkey="$(openssl rand -base64 128)"`. The kubelets find it within two minutes.',
    )
    CREATING = (
        "creating",
        "ContainerCreating",
        "The usual cause is a missing Secret, which the Pod's Events name. Create it with `kubectl create secret "
        'generic -n {namespace} {secret} --from-literal=secretkey="$(openssl rand -base64 128)"`. If they show a slow '
        "pull of the image instead, wait.",
    )
    NOT_MOUNTED = (
        "notMounted",
        "MountVolume.SetUp failed",
        "Create the ConfigMap or the key that the message names in namespace {namespace}, or remove that volume from "
        "the Pod's template.",
    )
    IMAGE = (
        "image",
        "ImagePullBackOff",
        "Set the container's image{now} to one that {nodes} can pull, with image.repository and image.tag in the "
        "chart. A private registry also needs imagePullSecrets. Without a registry, load the image onto each node.",
    )
    CONTAINER_CONFIG = (
        "containerConfig",
        "CreateContainerConfigError",
        "Create the Secret or ConfigMap that the container's env refers to in namespace {namespace}. The Pod's Events "
        "name it.",
    )
    CRASH = (
        "crash",
        "CrashLoopBackOff",
        "If port 7472 or 7946 is in use on {nodes}, stop that program, which is often an old MetalLB. "
        "Otherwise correct the flag or the file that the last line of the Pod's log names.",
    )
    UNSCHEDULABLE = (
        "unschedulable",
        "Unschedulable",
        "Free the requested CPU and memory on {nodes}. A speaker also needs the host ports 7472 and 7946, so remove "
        "the DaemonSet of an old MetalLB.",
    )

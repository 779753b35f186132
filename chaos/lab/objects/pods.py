"""Pods, and the Secrets and ConfigMaps that their containers read."""

import msgspec

from chaos.lab.objects.affinity import Affinity
from chaos.lab.objects.base import Condition, Meta, Object
from cluster.objects import ObjectMeta


class FieldRef(Object, frozen=True):
    """env valueFrom.fieldRef."""

    field_path: str = ""


class KeyRef(Object, frozen=True):
    """env valueFrom.secretKeyRef and configMapKeyRef."""

    name: str = ""
    key: str = ""
    optional: bool = False


class EnvSource(Object, frozen=True):
    """env valueFrom."""

    field_ref: FieldRef | None = None
    secret_key_ref: KeyRef | None = None
    config_map_key_ref: KeyRef | None = None


class EnvVar(Object, frozen=True):
    """One entry of a container's env."""

    name: str
    value: str = ""
    value_from: EnvSource | None = None


class ObjectRef(Object, frozen=True):
    """envFrom secretRef and configMapRef."""

    name: str = ""
    optional: bool = False


class EnvFrom(Object, frozen=True):
    """One entry of a container's envFrom."""

    prefix: str = ""
    secret_ref: ObjectRef | None = None
    config_map_ref: ObjectRef | None = None


class ContainerPort(Object, frozen=True):
    """One entry of a container's ports."""

    container_port: int
    name: str = ""
    protocol: str = "TCP"


class HttpGet(Object, frozen=True):
    """A probe's httpGet."""

    port: int | str
    path: str = "/"
    host: str = ""
    scheme: str = "HTTP"


class TcpSocket(Object, frozen=True):
    """A probe's tcpSocket."""

    port: int | str
    host: str = ""


class Probe(Object, frozen=True):
    """A probe; all times in seconds. exec and grpc probes are not offered."""

    http_get: HttpGet | None = None
    tcp_socket: TcpSocket | None = None
    initial_delay_seconds: int = 0
    period_seconds: int = 10
    timeout_seconds: int = 1
    success_threshold: int = 1
    failure_threshold: int = 3


class VolumeMount(Object, frozen=True):
    """One entry of a container's volumeMounts."""

    name: str
    mount_path: str
    read_only: bool = False
    sub_path: str = ""


class Capabilities(Object, frozen=True):
    """securityContext.capabilities."""

    add: list[str] = []
    drop: list[str] = []


class SeccompProfile(Object, frozen=True):
    """securityContext.seccompProfile."""

    type: str = "Unconfined"


class SecurityContext(Object, frozen=True):
    """securityContext of a container; of a pod, with its own fields."""

    capabilities: Capabilities = Capabilities()
    privileged: bool = False
    run_as_user: int | None = None
    run_as_group: int | None = None
    run_as_non_root: bool | None = None
    read_only_root_filesystem: bool = False
    allow_privilege_escalation: bool = True
    fs_group: int | None = None
    seccomp_profile: SeccompProfile | None = None


class Container(Object, frozen=True):
    """One container of a pod spec."""

    name: str
    image: str = ""
    command: list[str] = []
    args: list[str] = []
    working_dir: str = ""
    env: list[EnvVar] = []
    env_from: list[EnvFrom] = []
    ports: list[ContainerPort] = []
    volume_mounts: list[VolumeMount] = []
    liveness_probe: Probe | None = None
    readiness_probe: Probe | None = None
    startup_probe: Probe | None = None
    security_context: SecurityContext = SecurityContext()
    termination_message_policy: str = "File"


class KeyToPath(Object, frozen=True):
    """items of a secret or configMap volume."""

    key: str
    path: str
    mode: int | None = None


class SecretVolume(Object, frozen=True):
    """volumes[].secret."""

    secret_name: str = ""
    items: list[KeyToPath] = []
    default_mode: int = 0o644
    optional: bool = False


class ConfigMapVolume(Object, frozen=True):
    """volumes[].configMap."""

    name: str = ""
    items: list[KeyToPath] = []
    default_mode: int = 0o644
    optional: bool = False


class Volume(Object, frozen=True):
    """One entry of a pod's volumes: secret, configMap or emptyDir."""

    name: str
    secret: SecretVolume | None = None
    config_map: ConfigMapVolume | None = None
    empty_dir: dict[str, object] | None = None


class Toleration(Object, frozen=True):
    """One entry of a pod's tolerations."""

    key: str = ""
    operator: str = "Equal"
    value: str = ""
    effect: str = ""


class PodSpec(Object, frozen=True):
    """Pod.spec."""

    containers: list[Container] = []
    init_containers: list[Container] = []
    volumes: list[Volume] = []
    node_name: str = ""
    node_selector: dict[str, str] = {}
    affinity: Affinity = Affinity()
    tolerations: list[Toleration] = []
    host_network: bool = False
    restart_policy: str = "Always"
    termination_grace_period_seconds: int = 30
    service_account_name: str = "default"
    automount_service_account_token: bool = True
    security_context: SecurityContext = SecurityContext()


class Waiting(Object, frozen=True):
    """state.waiting."""

    reason: str = ""
    message: str = ""


class Running(Object, frozen=True):
    """state.running."""


class Terminated(Object, frozen=True):
    """state.terminated."""

    exit_code: int = 0
    signal: int = 0
    reason: str = ""
    message: str = ""


class ContainerState(Object, frozen=True):
    """Exactly one of the three."""

    waiting: Waiting | None = None
    running: Running | None = None
    terminated: Terminated | None = None


class ContainerStatus(Object, frozen=True):
    """One entry of status.containerStatuses."""

    name: str
    state: ContainerState = ContainerState()
    last_state: ContainerState = ContainerState()
    ready: bool = False
    started: bool = False
    restart_count: int = 0
    image: str = ""
    container_id: str = msgspec.field(default="", name="containerID")


class PodIp(Object, frozen=True):
    """One entry of status.podIPs."""

    ip: str = ""


class PodStatus(Object, frozen=True):
    """Pod.status."""

    phase: str = ""
    pod_ip: str = msgspec.field(default="", name="podIP")
    pod_ips: list[PodIp] = msgspec.field(default_factory=list, name="podIPs")
    host_ip: str = msgspec.field(default="", name="hostIP")
    start_time: str = ""
    conditions: list[Condition] = []
    container_statuses: list[ContainerStatus] = []


class Pod(Object, frozen=True):
    """A v1 Pod."""

    metadata: Meta = Meta()
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def ready(self) -> bool:
        """Is its Ready condition True?"""
        return any(c.type == "Ready" and c.status == "True" for c in self.status.conditions)

    @property
    def finished(self) -> bool:
        """Has it run to its end?"""
        return self.status.phase in ("Succeeded", "Failed")


class PodTemplate(Object, frozen=True):
    """spec.template of a workload; `spec` stays raw, since it is copied into Pods whole."""

    metadata: ObjectMeta = ObjectMeta()
    spec: msgspec.Raw = msgspec.Raw(b"{}")


class Secret(Object, frozen=True):
    """A v1 Secret; values are decoded from base64."""

    metadata: ObjectMeta = ObjectMeta()
    data: dict[str, bytes] = {}


class ConfigMap(Object, frozen=True):
    """A v1 ConfigMap."""

    metadata: ObjectMeta = ObjectMeta()
    data: dict[str, str] = {}
    binary_data: dict[str, bytes] = {}

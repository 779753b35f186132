"""The names in the log that all processes share. Each docstring is a row of docs/reference/logs.md."""

from enum import StrEnum


class CommonLog(StrEnum):
    """The log events of more than one kind of process."""

    API_TROUBLE = "apiTrouble"
    """Reading from the API server failed. If `error` says forbidden, reapply the manifest."""
    API_RECOVERED = "apiRecovered"
    """Reading from the API server works again."""
    STATE_SYNCED = "stateSynced"
    """The initial read of all objects is complete."""
    OBJECT_SKIPPED = "objectSkipped"
    """An unreadable object is ignored."""
    CONFIG_LOADED = "configLoaded"
    """The configuration is active."""
    LAST_VALID_USED = "lastValidUsed"
    """The process started from [the record](resources.md#the-stored-pools), because an object or an annotation is
    invalid.
    """
    LAST_VALID_NOT_READ = "lastValidNotRead"
    """The record is damaged or unavailable."""
    CONFIG_STALE = "configStale"
    """The configuration is missing or [at least partly refused](trouble.md#configrefused)."""
    NO_CONFIG = "noConfig"
    """No [address pool](resources.md) is configured yet."""
    WAITING_FOR_POOL = "waitingForPool"
    """An address lost its pool or advertisement, and its [grace period](resources.md#when-a-change-takes-effect) began.

    Or a Service waits for the pools to settle.
    """
    STATUS_NOT_WRITTEN = "statusNotWritten"
    """Writing a resource's status failed; addresses are unaffected. Reapply the CRDs and the manifest."""
    WRITES_UNDONE = "writesUndone"
    """[Another program](trouble.md#writesundone) keeps undoing the writes to these `objects`, so their corrections back
    off.
    """
    FLAGS_IGNORED = "flagsIgnored"
    """The listed MetalLB flags and variables have no effect."""
    SECURE_METRICS_LISTENING = "secureMetricsListening"
    """The [HTTPS port](metrics.md#https-with-a-login) is open."""
    SECURE_METRICS_UNAVAILABLE = "secureMetricsUnavailable"
    """That port is busy or had a fault and is tried again, or the `--tls-*` flags cannot be met.

    Everything else works.
    """
    METRICS_CERTIFICATE_LOADED = "metricsCertificateLoaded"
    """The files in `--metrics-cert-dir` are in use."""
    METRICS_CERTIFICATE_REFUSED = "metricsCertificateRefused"
    """The files in `--metrics-cert-dir` cannot be loaded, so the last certificate stays."""
    METRICS_REVIEW_FAILED = "metricsReviewFailed"
    """The API server did not review a token.

    Check that it answers, and the [rights](metrics.md#https-with-a-login) of the Pod's account.
    """
    EVENTS_LOST = "eventsLost"
    """Kubernetes Events were dropped.

    Without `about`, an overloaded speaker missed membership changes and resynchronised.
    """
    LINES_LOST = "linesLost"
    """Log lines were dropped because nothing read them."""
    LIBRARY = "library"
    """A library issued a warning."""


class Operation(StrEnum):
    """The values of `op`, which MetalLB's lines have in place of `event`."""

    STARTUP = "startup"
    """The process starts."""
    SHUTDOWN = "shutdown"
    """The process stops. `failed` marks an exit on error."""
    RUN = "run"
    """A fatal error occurred."""
    ALLOCATE_IP = "allocateIP"
    """The controller cannot assign an address."""
    UPDATE_SERVICE_STATUS = "updateServiceStatus"
    """Writing a Service's status failed. The controller retries after `retry_s`."""

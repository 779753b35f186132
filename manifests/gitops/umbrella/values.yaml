# Helm passes these values to the dependency of this name.
metallb:
  speaker:
    logLevel: warn

# Weekly pull requests for the actions and the Python packages (docs/internals/releasing.md#updates-of-dependencies).
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ["*"]
  # Dependabot reads a lock file only if its name ends in .txt, in this directory or one below it.
  - package-ecosystem: pip
    directory: /
    schedule:
      interval: weekly
    # The lower bounds in pyproject.toml follow the locks.
    versioning-strategy: increase
    groups:
      python:
        patterns: ["*"]

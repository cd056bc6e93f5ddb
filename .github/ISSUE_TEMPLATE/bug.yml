name: Bug report
description: Something doesn't work as documented.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        If intentlog sent a request again although the contract doesn't allow a retry, or wrongly
        concluded that a request had no effect, please report it privately as SECURITY.md describes.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
      description: Include the complete error message and, if you can, a small program that reproduces the problem.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `go list -m github.com/intentlog/intentlog` and `go version`.
    validations:
      required: true
  - type: input
    id: log
    attributes:
      label: Where is the log stored?
      placeholder: SQLite on a Docker volume, PostgreSQL 17 behind PgBouncer, Fluss 1.0.0
    validations:
      required: true
  - type: textarea
    id: contract
    attributes:
      label: The target and its contract
      description: Leave out credentials.
      render: go
  - type: textarea
    id: trace
    attributes:
      label: The job's history
      description: |
        The output of `intentctl trace --hide JOB`, which omits request and response bodies. It still shows IDs, paths and headers, so check those first.
        Check it for private data before you post it.
      render: text

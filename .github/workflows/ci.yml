name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  quick:
    # An early result for pull requests, which needs neither root nor Java. With -short, the tests
    # don't use the Java and PostgreSQL that the runner happens to have.
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 } # for the tags of releases
      - uses: actions/setup-go@v7
        with: { go-version: 1.27.x }
      - run: go test -short ./...
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 } # for the tags of releases
      - uses: actions/setup-java@v5
        with: { distribution: temurin, java-version: 25 }
      - uses: actions/setup-python@v6
        with: { python-version: "3.15" }
      - uses: actions/setup-go@v7
        with: { go-version: 1.27.x }
      # Some tests mount file systems, so they need root. sudo resets the environment.
      - run: sudo env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" bash .ci/run
  embedded:
    # Most users develop on these systems, with a SQLite log.
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: { go-version: 1.27.x }
      - run: go vet ./...
      - run: go run ./examples/crash
      - run: go test . ./intent ./receipt/... ./recovery ./store ./store/memstore ./store/sqlitestore ./store/storetest ./worker ./cmd/...

version: "2"

run:
  relative-path-mode: cfg

formatters:
  enable: [gofumpt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/intentlog]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: standard
  enable: [depguard, misspell, nolintlint, revive, unconvert]
  exclusions:
    presets: [std-error-handling]
    rules:
      # These return an error only when there is nothing left to do about it.
      - linters: [errcheck]
        source: '^\s*(defer|go) '
      - linters: [errcheck]
        path: _test\.go$
      # Services spell their statuses as they like.
      - linters: [misspell]
        path: ^receipt/provider/
  settings:
    staticcheck:
      # QF are suggestions for editors. An error may begin with the name of a field.
      checks: [all, -QF*, -ST1005]
    misspell:
      locale: US
    revive:
      rules:
        - name: context-as-argument
          arguments: [{ allowTypesBefore: "*testing.T,testing.TB" }]
        - name: exported
        - name: package-comments
        - name: var-naming

    # Imports run one way. Each rule is a layer, from the ground up. To give the library another
    # dependency, argue for it here; whatever needs many becomes a module of its own.
    depguard:
      rules:
        # Small helpers know nothing of intents.
        helpers:
          list-mode: strict
          files: ["${base-path}/internal/backoff/*.go", "${base-path}/internal/duration/*.go", "${base-path}/internal/faillog/*.go", "${base-path}/internal/headers/*.go", "${base-path}/internal/httpbody/*.go", "${base-path}/internal/ids/*.go", "${base-path}/internal/pattern/*.go", "${base-path}/internal/protect/*.go", "${base-path}/internal/safelog/*.go", "${base-path}/internal/httpcall/wire/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/headers
            - github.com/intentlog/intentlog/internal/ids
            - golang.org/x/net/http/httpguts
            - golang.org/x/text # bodies in UTF-16
        # Neither does the Fluss client.
        fluss:
          list-mode: strict
          files: ["${base-path}/internal/fluss/*.go", "${base-path}/internal/fluss/record/*.go", "${base-path}/internal/fluss/wire/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/faillog
            - github.com/intentlog/intentlog/internal/fluss
            - github.com/klauspost/compress # batches of other writers
            - github.com/pierrec/lz4/v4
            - google.golang.org/protobuf
        # What to send, what came back, and where both are kept.
        vocabulary:
          list-mode: strict
          files: ["${base-path}/intent/*.go", "${base-path}/receipt/*.go", "${base-path}/receipt/provider/*.go", "${base-path}/store/*.go", "${base-path}/internal/httpreq/*.go", "${base-path}/internal/ready/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/duration
            - github.com/intentlog/intentlog/internal/headers
            - github.com/intentlog/intentlog/internal/httpbody
            - github.com/intentlog/intentlog/internal/ids
            - github.com/intentlog/intentlog/internal/pattern
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/receipt$
        # The root defines what packages recovery and worker share, and imports neither them nor the engine.
        root:
          list-mode: strict
          files: ["${base-path}/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/httpreq
            - github.com/intentlog/intentlog/internal/protect
            - github.com/intentlog/intentlog/internal/ready
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/receipt$
        # What the events add up to, and the next step. Neither does I/O.
        rules:
          list-mode: strict
          files: ["${base-path}/internal/history/*.go", "${base-path}/internal/decide/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/headers
            - github.com/intentlog/intentlog/internal/httpbody
            - github.com/intentlog/intentlog/internal/ids
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/receipt$
            - github.com/intentlog/intentlog/store$
            - github.com/intentlog/intentlog$
            - github.com/intentlog/intentlog/internal/history
            - github.com/intentlog/intentlog/internal/ready
        # A store never decides or sends.
        stores:
          list-mode: strict
          files: ["${base-path}/store/*/*.go", "${base-path}/internal/sqlitedriver/*.go", "${base-path}/internal/sqlstore/*.go", "${base-path}/internal/storeadmin/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/backoff
            - github.com/intentlog/intentlog/internal/duration
            - github.com/intentlog/intentlog/internal/faillog
            - github.com/intentlog/intentlog/internal/headers # to hide URLs in the errors of OnOutcome
            - github.com/intentlog/intentlog/internal/ids
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/receipt$
            - github.com/intentlog/intentlog/store$
            - github.com/intentlog/intentlog/internal/history
            - github.com/intentlog/intentlog/internal/storeadmin
            - github.com/intentlog/intentlog/internal/safelog
            - github.com/intentlog/intentlog/internal/sqlitedriver
            - github.com/intentlog/intentlog/internal/sqlstore
            - github.com/intentlog/intentlog/internal/fluss$
            - github.com/intentlog/intentlog/internal/fluss/record
            - github.com/intentlog/intentlog/internal/fluss/wire
            - github.com/gofrs/flock # which workers of a SQLite log are alive
            - github.com/jackc/pgx/v5
            - github.com/tidwall/btree # the due jobs of a Fluss log
            - github.com/moby/sys/mountinfo # which file system holds a SQLite log
            - golang.org/x/sync/semaphore
            - golang.org/x/sys/unix # statx
            - modernc.org/sqlite
        # What performs the steps.
        engine:
          list-mode: strict
          files: ["${base-path}/internal/httpcall/*.go", "${base-path}/internal/engine/*.go", "${base-path}/internal/limit/*.go", "${base-path}/internal/runner/*.go", "${base-path}/internal/sdkcall/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog/internal/backoff
            - github.com/intentlog/intentlog/internal/duration
            - github.com/intentlog/intentlog/internal/faillog
            - github.com/intentlog/intentlog/internal/headers
            - github.com/intentlog/intentlog/internal/httpbody
            - github.com/intentlog/intentlog/internal/ids
            - github.com/intentlog/intentlog/internal/pattern
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/receipt$
            - github.com/intentlog/intentlog/store$
            - github.com/intentlog/intentlog/internal/history
            - github.com/intentlog/intentlog/internal/decide
            - github.com/intentlog/intentlog$
            - github.com/intentlog/intentlog/internal/httpcall
            - github.com/intentlog/intentlog/internal/httpreq
            - github.com/intentlog/intentlog/internal/protect
            - github.com/intentlog/intentlog/internal/ready
            - github.com/intentlog/intentlog/internal/limit
            - github.com/intentlog/intentlog/internal/storeadmin # to postpone many jobs in one commit
            - github.com/intentlog/intentlog/internal/engine
            - golang.org/x/sync
        # What recovery.Erase and intentctl erase share.
        erase:
          list-mode: strict
          files: ["${base-path}/internal/erase/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog$
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/store$
            - github.com/intentlog/intentlog/internal/ids
            - github.com/intentlog/intentlog/internal/history
            - github.com/intentlog/intentlog/internal/decide
            - github.com/intentlog/intentlog/internal/engine
            - github.com/intentlog/intentlog/internal/storeadmin
            - golang.org/x/sync
        # Package recovery drives the engine itself, without package worker.
        recovery:
          list-mode: strict
          files: ["${base-path}/recovery/*.go", "${base-path}/receipt/receipttest/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/intentlog/intentlog$
            - github.com/intentlog/intentlog/intent$
            - github.com/intentlog/intentlog/receipt$
            - github.com/intentlog/intentlog/store$
            - github.com/intentlog/intentlog/internal/history
            - github.com/intentlog/intentlog/internal/decide
            - github.com/intentlog/intentlog/internal/duration
            - github.com/intentlog/intentlog/internal/httpcall
            - github.com/intentlog/intentlog/internal/engine
            - github.com/intentlog/intentlog/internal/ids
            - github.com/intentlog/intentlog/internal/erase
            - github.com/intentlog/intentlog/internal/storeadmin # whether a store can erase
            - github.com/intentlog/intentlog/internal/backoff
            - github.com/intentlog/intentlog/internal/faillog
            - github.com/intentlog/intentlog/internal/protect
            - github.com/intentlog/intentlog/internal/ready
            - github.com/intentlog/intentlog/internal/safelog
            - golang.org/x/sync
        # Package worker does so without package recovery. It works with any store, and links none.
        worker:
          list-mode: lax
          files: ["${base-path}/worker/*.go", "!$test"]
          deny:
            - { pkg: github.com/intentlog/intentlog/recovery, desc: share code through the root or the engine }
            - { pkg: github.com/intentlog/intentlog/store/, desc: the program chooses its store }
            - { pkg: github.com/intentlog/intentlog/internal/ops, desc: only the console and intentctl link it }
        worker-tools:
          list-mode: lax
          files: ["${base-path}/worker/*/*.go", "${base-path}/internal/ops/*/*.go", "!$test"]
          deny:
            - { pkg: github.com/intentlog/intentlog/recovery, desc: share code through the root or the engine }
        # The operators' code, in the order of internal/ops/doc.go. Each rule keeps one package out of
        # those before it.
        ops-payload:
          list-mode: lax
          files: ["${base-path}/internal/ops/display/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/payload, desc: it comes later }]
        ops-match:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/match, desc: it comes later }]
        ops-jobs:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/jobs, desc: it comes later }]
        ops-filters:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/filters, desc: it comes later }]
        ops-explain:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs,filters}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/explain, desc: it comes later }]
        ops-table:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs,filters,explain}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/table, desc: it comes later }]
        ops-search:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs,filters,explain,table}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/search, desc: it comes later }]
        ops-backlog:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs,filters,explain,table,search}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/backlog, desc: it comes later }]
        ops-rulings:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs,filters,explain,table,search,backlog}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/rulings, desc: it comes later }]
        ops-webui:
          list-mode: lax
          files: ["${base-path}/internal/ops/{display,payload,match,jobs,filters,explain,table,search,backlog,rulings}/*.go", "!$test"]
          deny: [{ pkg: github.com/intentlog/intentlog/internal/ops/webui, desc: it comes later }]
        # Only tests, examples and test tools may use the test tools.
        shipped:
          list-mode: lax
          files: ["$all", "!${base-path}/internal/test/**", "!${base-path}/internal/fluss/flusstest/**", "!${base-path}/examples/**", "!$test"]
          deny:
            - { pkg: github.com/intentlog/intentlog/internal/test, desc: it is for tests }
            - { pkg: github.com/intentlog/intentlog/internal/fluss/flusstest, desc: it is for tests }
            - { pkg: github.com/stretchr/testify, desc: it is for tests }

# No target needs root or installs anything. If a test needs something that is missing, such as Java,
# it skips and says why. Set INTENTLOG_REQUIRE to make it fail instead; see
# docs/contributing/testing.md.

GOLANGCI_LINT ?= go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
ACTIONLINT ?= go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
GOVULNCHECK ?= go run golang.org/x/vuln/cmd/govulncheck@v1.11.0
FUZZTIME ?= 20000x
# The bin directories of other versions of PostgreSQL, for make nightly.
OTHER_POSTGRES ?=

# These are separate modules, so that users of the library don't inherit their dependencies.
modules := examples/mcp examples/mysql examples/queue examples/webhook worker/console/browser worker/otelintentlog
slow_modules := $(addprefix internal/test/,arrowgo bench/peers drivertest ormtest sdktest)

# The race detector makes tests up to ten times slower, so make test uses it only on the two APIs,
# the packages that schedule and send their requests, the PostgreSQL store and the proxy. make nightly
# uses it on every package.
raced := . ./recovery ./worker/... ./internal/test/wrapped ./store/memstore ./store/pgstore \
	$(addprefix ./internal/,engine httpcall/... limit runner sqlstore) ./cmd/intentctl/internal/proxy

# $(call each,MODULES,COMMAND) runs a command in each module.
each = set -e; for module in $(1); do (cd $$module && echo "\# $$module" && $(2)); done

# api checks the exported API against its baselines, or updates them with -write.
api = go run ./internal/test/api $(1) internal/test/api/intentlog.txt && \
	go run ./internal/test/api $(1) -module worker/otelintentlog internal/test/api/otelintentlog.txt

.PHONY: test test-all test-race test-modules lint vulnerabilities generate bench nightly sweeps soak comparison mutations fuzz slow-modules installs versions platforms
.NOTPARALLEL:

# The first command is the README's, and includes the long tests if INTENTLOG_REQUIRE has "time", as
# in CI. Those mostly simulate hours or wait for Java, so only make nightly repeats them with -race.
test: test-all test-race test-modules

test-all:
	go test -timeout 45m ./...

test-race:
	INTENTLOG_REQUIRE=$(subst time,,$(INTENTLOG_REQUIRE)) go test -race -timeout 45m $(raced)

test-modules:
	@$(call each,$(modules),go test ./...)

# actionlint would also run shellcheck and pyflakes where they happen to be installed, and its result
# would then depend on the machine.
lint:
	@$(call each,. $(modules),$(GOLANGCI_LINT) run)
	go mod tidy -diff
	.ci/tidy $(modules)
	go run ./internal/test/readable
	$(call api)
	$(ACTIONLINT) -shellcheck= -pyflakes= .github/workflows/*.yml

# Checks the modules that users import. It needs the network, and its result changes without a commit,
# so it isn't part of lint.
vulnerabilities:
	@$(call each,. worker/otelintentlog,$(GOVULNCHECK) ./...)

generate:
	go generate ./...
	$(GOLANGCI_LINT) fmt
	$(call api,-write)

# See docs/benchmarks.md for the other benchmarks.
bench:
	go run ./internal/test/bench calls
	go run ./internal/test/bench start

# The slow checks, which CI runs once a day. Each of them can also be run by itself.
nightly: sweeps soak comparison mutations fuzz slow-modules installs versions platforms

# Every package with the race detector, and the exhaustive versions of tests that normally run a
# sample: more random seeds, a fault at every system call, more kills, and every version of Flink.
sweeps:
	INTENTLOG_REQUIRE=$(INTENTLOG_REQUIRE),time go test -race -timeout 45m ./...
	go test -timeout 30m ./worker -run '^TestOutageCost$$' -long
	INTENTLOG_REQUIRE=time go test -timeout 45m ./internal/test/simulation -runs 1500
	go test -timeout 45m ./internal/test/explorer -long
	go test -timeout 60m -p 1 ./internal/test/diskfault ./store/sqlitestore ./examples/orders ./examples/flink ./internal/test/flinktest -long

soak:
	go test -timeout 30m ./store/flussstore -run '^TestSoak$$' -soak 3

# Four programs file tickets on a real Gitea under the same faults.
comparison:
	go test -timeout 50m ./examples/gitea -run '^TestComparison$$' -v -compare

mutations:
	go run ./internal/test/mutation

# FUZZTIME is a number of inputs, because go test occasionally fails if a time limit expires in the
# middle of one.
fuzz:
	@git grep -oE '^func Fuzz\w+' -- '*_test.go' | while IFS=': ' read -r file _ target; do \
		echo "# $$target"; \
		go -C "$$(dirname $$file)" test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x || exit; \
	done

# The nested modules build against the version of the library that they require.
installs:
	.ci/pin

# The first tag leaves out the parts of Google's SDK that the tests don't use.
slow-modules:
	.ci/tidy $(slow_modules)
	@$(call each,$(slow_modules),go test -tags disable_grpc_modules -timeout 30m ./...)
	go -C internal/test/sdktest test -race ./wrapped
	go -C internal/test/drivertest test -tags intentlog_nosqlitedriver ./...

# Tests the older release of Fluss, and other versions of PostgreSQL.
versions:
	INTENTLOG_FLUSS=0.9.1-incubating go test -timeout 30m ./internal/fluss/... ./store/flussstore
	@test -n "$(OTHER_POSTGRES)" || echo "# skipped: OTHER_POSTGRES names no other version of PostgreSQL"
	@set -e; for bin in $(OTHER_POSTGRES); do \
		echo "# $$bin"; \
		INTENTLOG_POSTGRES=$$bin go test ./store/pgstore; \
	done

platforms:
	@set -e; for platform in darwin/arm64 windows/amd64 freebsd/amd64 linux/386; do \
		echo "# $$platform"; \
		GOOS=$${platform%/*} GOARCH=$${platform#*/} go vet ./...; \
	done

# Needs Go, git, make, bash and curl only; `make ci` also Node.js 26, Chromium, qemu-user and a C compiler,
# which .ci/run installs.
GO        ?= go
BIN       := bin/selvedge
FUZZTIME  ?= 10s
SEEDS     ?= 200
LOCATIONS ?= 25
QUERIES   ?= 100000
COUNT     ?= 20
LOAD      ?= $(shell getconf _NPROCESSORS_ONLN)
PREFIX    ?= /usr/local
PLATFORMS ?= linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64
VERSION   := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)

# The program that people install is static. CI compiles everything this way, so that all clones share one build cache.
# Other targets keep Go's defaults, and so reuse what `go run` has compiled.
build ci: export CGO_ENABLED := 0
build ci: export GOFLAGS := -trimpath -gcflags=all=-dwarf=false $(GOFLAGS)
BUILD = $(GO) build -ldflags '-s -w -X main.version=$(VERSION)'

# An npm tree is installed when it is missing or older than its lock file.
INSTALLED := node_modules/.package-lock.json
%/$(INSTALLED): %/package.json %/package-lock.json
	cd $* && npm ci --no-audit --no-fund

.PHONY: build install dist packages vet format lint static test test-full test-binary test-arm64 race race-virtual race-rest race-compile stress ci ci-foreground ci-background nightly
.PHONY: jsc8 arangojs redis redis-workers openapi client-js board console planet-200 console-check quickjs-check console-lint screenshots bench bench-go sim pipeline-kills region-faults fleet differ redis-differ layouts fuzz clean
.DEFAULT_GOAL := build

build:
	GOGC=400 $(BUILD) -o $(BIN) ./cmd/selvedge

$(BIN):
	$(MAKE) build

# Only builds what is missing, so that `make && sudo make install` needs no Go for root.
install: | $(BIN)
	install -d $(addprefix '$(DESTDIR)$(PREFIX)'/,bin share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d)
	install -m 0755 $(BIN) '$(DESTDIR)$(PREFIX)/bin/selvedge'
	$(BIN) man '$(DESTDIR)$(PREFIX)/share/man/man1'
	$(BIN) completion bash >'$(DESTDIR)$(PREFIX)/share/bash-completion/completions/selvedge'
	$(BIN) completion zsh >'$(DESTDIR)$(PREFIX)/share/zsh/site-functions/_selvedge'
	$(BIN) completion fish >'$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/selvedge.fish'

# What people install: archives, packages and images with their checksums (docs/operate/install.md).
dist:
	$(GO) run -C packaging . -out '$(CURDIR)/dist' -platforms '$(PLATFORMS)'

# Installs the packages on this Debian machine, upgrades from the previous release and removes them; root or sudo.
packages: build
	GO='$(GO)' packaging/check.sh

vet:
	GOGC=400 $(GO) vet -tags packages ./...

format:
	@test -z "$$(GOGC=400 gofmt -l $$(git ls-files '*.go'))" || { echo 'gofmt these files:'; gofmt -l $$(git ls-files '*.go'); exit 1; }

# Uncached, because the rules depend on files that the test cache does not see.
lint: vet format
	$(GO) test -count=1 ./internal/lint

# New files only: those of older.txt were written before this check. A finding from the cache may name a file by the path that it had in another checkout.
static:
	@$(GO) tool staticcheck -version
	@found=$$(GOGC=400 GOMEMLIMIT=3GiB $(GO) tool staticcheck ./...) || [ $$? -eq 1 ] && printf '%s\n' "$$found" | \
		awk -F: 'NR == FNR { older[$$1]; next } { file = $$1; sub("^([.][.]/)+", "/", file); while (file ~ "^/" && !(substr(file, 2) in older) && sub("^/[^/]*", "", file)); sub("^/", "", file) } $$1 && !(file in older) { print; bad = 1 } END { exit bad }' internal/lint/testdata/older.txt -

# quick leaves out the long tests, short has all tests with few seeds, and full has all seeds (internal/testsize).
TEST_SIZE ?= quick
TEST_BIN  := bin/test/selvedge
# The locations that tests start share the compiled JavaScript engine.
test race race-virtual race-rest stress jsc8 arangojs redis client-js console: export SELVEDGE_TEST_ENGINE := $(CURDIR)/bin/engine
# The compiler, the tests and the servers that they start have small heaps and much garbage, so they collect it less often.
GOTEST = GOGC=400 GOMEMLIMIT=3GiB TEST_SIZE=$(TEST_SIZE) SELVEDGE_BINARY='$(CURDIR)/$(TEST_BIN)' $(GO) test -vet=off -count=1 -timeout 60m
# These packages start real processes, which have real deadlines. So they run after the others, which fill the processors.
STORIES = ./apptest ./docs

# The suite to run before a commit. Tests in real time mostly wait, so more run at once than there are processors.
test: test-binary
	all=$$($(GO) list ./...) && $(GOTEST) -parallel 4 $$(echo "$$all" | grep -vxF "$$($(GO) list $(STORIES))")
	$(GOTEST) -parallel 4 $(STORIES)

test-full:
	$(MAKE) test TEST_SIZE=full

# Compares the vector kernels of arm64 with plain Go, in an emulator.
test-arm64:
	GOARCH=arm64 CGO_ENABLED=0 $(GOTEST) -exec qemu-aarch64 ./fabric/vectors/kernel

test-binary:
	$(BUILD) -o $(TEST_BIN) ./cmd/selvedge

# Repeats the tests RUN of the packages PKG, COUNT times, beside LOAD busy loops.
stress: TEST_SIZE = short
stress: test-binary
	@test -n '$(PKG)' || { echo 'name a package: make stress PKG=./node RUN=TestLeaving'; exit 2; }
	$(GO) list -export -test $(PKG) >/dev/null
	@trap 'kill $$loops' EXIT; trap 'exit 130' INT TERM; loops=; \
		for i in $$(seq $(LOAD)); do while :; do :; done & loops="$$loops $$!"; done; \
		$(GOTEST) -count=$(COUNT) -failfast -timeout 2h -parallel 8 -run '$(value RUN)' $(PKG)

# The race detector looks at the packages that have goroutines or locks, or start locations; others cannot race.
# A test that it leaves out says so (internal/testrace).
CONCURRENT = $(sort $(dir $(addprefix ./,$(shell git grep -lE '"sync(/atomic)?"$$|/waitlock"$$|go func|[.]Go.func' -- '*.go' ':!*_test.go' ':!*/testdata/*'; \
	git grep -l '/testplanet"$$' -- '*.go'))))
# The detector watches all of our code, but not the inside of the libraries below, which are slow with it. RACE_ALL=1 includes them.
# Without intrinsics, their atomic operations still tell the detector about order. Those of the first list publish nothing that way.
# A package with the directive go:nocheckptr cannot be listed: its callers would inline the function, and check it.
ifndef RACE_ALL
ARITHMETIC = $(addprefix crypto/internal/fips140/,edwards25519/... mlkem sha3 sha256 sha512 hmac hkdf pbkdf2 nistec/... bigmod) crypto/ecdh \
	$(addprefix golang.org/x/crypto/,argon2 blake2b blowfish) $(PEBBLE)/internal/arenaskl \
	$(addprefix github.com/tetratelabs/wazero/internal/engine/wazevo/,ssa frontend backend/...)
INTERNALS  = $(PEBBLE) $(addprefix $(PEBBLE)/,$(addprefix internal/,base batchskl cache compact genericcache invalidating invariants keyspan/... manual) \
	batchrepr bloom sstable/... objstorage/... record vfs wal) \
	encoding/json/jsontext encoding/json/internal/... encoding/base64 regexp/... compress/... go.yaml.in/yaml/... google.golang.org/grpc/internal/channelz \
	$(addprefix github.com/,golang/snappy klauspost/compress/... andybalholm/brotli/... hashicorp/go-msgpack/... santhosh-tekuri/jsonschema/... yuin/goldmark/... evanw/esbuild/internal/...)
endif
# Go's own linker is quicker than the C compiler's, but cannot link the zstd written in C. The static program has the one in Go too.
RACEFLAGS  = -race -modfile=$(RACEMOD) -tags pebblegozstd -ldflags=-linkmode=internal \
	$(foreach p,$(ARITHMETIC),'-gcflags=$p=-dwarf=false -race=false') $(foreach p,$(INTERNALS),'-gcflags=$p=-dwarf=false -race=false -d=ssa/intrinsics/off')
# Those libraries would call allocators that do not tell the detector that memory is new, and it would report races that are none.
RACEENV    = CGO_ENABLED=1 GOEXPERIMENT=nosizespecializedmalloc
# With the detector, Pebble records a stack trace whenever it reads a table, which only lengthens its error about a leaked iterator, and
# it searches its whole block cache to check its own evictions. The tests use a copy that does neither, because Go allows no overlay in its module cache.
# The checks of our source skip a hidden folder, and the check of links finds no pages in the copy.
PEBBLE  := github.com/cockroachdb/pebble/v2
RACEMOD := bin/.race/go.mod
$(RACEMOD): go.mod go.sum Makefile
	$(GO) mod download $(PEBBLE)
	rm -rf $(@D) && mkdir -p $(@D) && cp go.sum $(@D)
	from=$$($(GO) list -m -f '{{.Dir}}' $(PEBBLE)) && cp -R "$$from" $(@D)/pebble && chmod -R u+w $(@D) && \
		sed 's/invariants[.]RaceEnabled/false/' "$$from/file_cache.go" >$(@D)/pebble/file_cache.go && \
		sed 's/invariants[.]Sometimes(1)/false/' "$$from/internal/cache/clockpro.go" >$(@D)/pebble/internal/cache/clockpro.go
	find $(@D) -name '*.md' -delete
	{ cat go.mod; echo 'replace $(PEBBLE) => ./$(@D)/pebble'; } >$@
# By default the detector makes every process sleep for a second before it exits, and maps the shadow of each large allocation again.
# It does not slow the garbage collector, and is quicker on a small heap.
RACETEST = GORACE='atexit_sleep_ms=50 clear_shadow_mmap_threshold=67108864' $(RACEENV) $(GOTEST) $(RACEFLAGS) -timeout 2h -exec 'env GOGC=100'
# All tests of these packages run in virtual time, so they pass however long they wait for a processor.
VIRTUAL = ./apptest/layouts/ ./node/failovertest/ ./node/settest/
# Threads can share the detector's state for the timers of a synctest bubble, which has crashed the detector.
# If that is the only kind of failure, those packages run again on one processor.
race: RACED = $(CONCURRENT)
race-virtual: RACED = $(VIRTUAL)
race-rest: RACED = $(filter-out $(VIRTUAL),$(CONCURRENT))
race race-virtual race-rest: TEST_SIZE = short
race race-virtual race-rest: test-binary $(RACEMOD)
	log=$$(mktemp) && trap 'rm -f "$$log" "$$log.ok"' EXIT && { $(RACETEST) $(RACED) 2>&1 && touch "$$log.ok"; } | tee "$$log" && { [ -e "$$log.ok" ] || { \
		crashed=$$(awk '/^ThreadSanitizer: CHECK failed/ { crash = 1 } /--- FAIL|DATA RACE/ { bad = 1 } /^FAIL\t/ { if (crash) print $$2; else bad = 1; crash = 0 } END { exit bad }' "$$log") && \
		[ -n "$$crashed" ] && GOMAXPROCS=1 $(RACETEST) $$crashed; }; }

# Fills the build cache for `race`.
race-compile: $(RACEMOD)
	GOGC=400 $(RACEENV) $(GO) list $(RACEFLAGS) -export -test $(CONCURRENT) >/dev/null

# Everything that decides a merge. With CI set, a test that would skip fails.
# .ci/run adds `packages` as CI_EXTRA. It installs a service, which developers may not want on their own machines.
ci: export CI := true
ci: export SELVEDGE_KILLS ?= 20
ci: export TEST_SIZE := short
ci: build test-binary $(RACEMOD)
	$(MAKE) -k -j2 ci-foreground ci-background

ci-foreground:
	$(MAKE) -j1 format test console-check console-lint jsc8 arangojs redis openapi client-js $(CI_EXTRA) console race-rest

# These checks have no deadlines, so they run while the others wait.
ci-background:
	nice -n 19 $(MAKE) -j1 vet static race-compile test-arm64 quickjs-check race-virtual

# What takes hours, or repeats a check of `make ci` at a larger size.
nightly:
	$(MAKE) -k -j1 RACE_ALL=1 test-full race sim layouts differ redis-differ redis-workers pipeline-kills region-faults fleet planet-200 fuzz

# Published clients, and a public validator of OpenAPI documents, against the real binary.
jsc8 arangojs redis openapi: %: build apptest/%/$(INSTALLED)
	cd apptest/$@ && npm test

# Celery, RQ and Sidekiq at two locations, through a cut.
redis-workers: build
	cd apptest/redis && node workers.js

# The JavaScript client in Node.js and in a browser, which the tests of the console bring along.
client-js: build apptest/console/$(INSTALLED) client/js/$(INSTALLED)
	cd client/js && npm run build && npm run lint && npm test

# The example of the JavaScript client: a task board at two locations.
board: build client/js/$(INSTALLED)
	cd client/js && npm run build
	cd examples/board && npm install --no-package-lock --no-audit --no-fund && npm start

# The console in a browser (Debian's Chromium, or $CHROMIUM); PAGES="planet data" runs only these.
console: build apptest/console/$(INSTALLED)
	cd apptest/console && node run.mjs $(PAGES)

# The Planet page and its story in a browser, on a dev planet of 200 locations; `make console` has 40.
planet-200: export PLANET_LOCATIONS := 200
planet-200: override PAGES := large
planet-200: console

# The pictures of the documentation, taken by the same tests.
screenshots: export SHOTS := 1
screenshots: console

# eslint and tsc over the console's new files.
console-lint: apptest/console/$(INSTALLED) console/vendor/$(INSTALLED)
	cd apptest/console && npm run lint

# Bundles the libraries of the console anew, in a folder of their own, and compares with what is committed.
console-check:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp -R console/vendor "$$dir/vendor" && cd "$$dir/vendor" && rm -f *.js uplot.css world.json LICENSES.txt && \
		npm ci --no-audit --no-fund --ignore-scripts && node build.mjs && cd '$(CURDIR)' && \
		diff -rq -x node_modules "$$dir/vendor" console/vendor && echo 'console/vendor is what its lock file gives'

# Builds the JavaScript engine of functions and its libraries from their packages, and compares with what is committed.
quickjs-check:
	@for folder in compute/quickjs/vendor compute/globals/polyfills compute/globals/intl/vendor; do ( \
		dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp $$folder/package*.json $$folder/*.mjs "$$dir" && cd "$$dir" && \
		npm ci --no-audit --no-fund --ignore-scripts && node build.mjs && cd '$(CURDIR)' && \
		diff -rq -x node_modules "$$dir" $$folder && echo "$$folder is what its lock file gives" ) || exit; done

# All figures of docs/benchmarks.md; some hours on a quiet machine.
bench:
	GO='$(GO)' bench/run.sh

# The Go benchmarks alone, for benchstat.
bench-go: bench/peers/testdata/zod/$(INSTALLED)
	$(GO) test -run '^$$' -bench . -benchmem ./...

sim: build
	$(BIN) sim --seeds $(SEEDS) --locations $(LOCATIONS)
	$(BIN) sim --sets --seeds $(SEEDS) --duration 10s
	$(BIN) sim --deploys --seeds $(SEEDS) --duration 30s
	$(BIN) sim --failover --seeds $(SEEDS) --locations 7

# Kills locations while pipelines run, 20 times.
pipeline-kills:
	SELVEDGE_PIPELINE_KILLS=20 $(GO) test -count=1 -v -run PipelinesCountOnceThroughKills ./apptest

# Kills and cuts locations while data subjects are moved and erased, for 20 rounds.
region-faults:
	SELVEDGE_REGION_FAULTS=20 $(GO) test -count=1 -timeout 30m -run RegionalShop ./apptest

# The guide about a fleet with all its vehicles.
fleet:
	SELVEDGE_FLEET='1000 120 1s' $(GO) test -count=1 -v -timeout 20m -run 'Fleet$$' ./apptest

# Random queries through the planner and through the evaluator without one; counts what they reached.
differ:
	$(GO) test -count=1 -timeout 2h -v -run 'RandomQueries$$' ./query/querytest/planned -queries $(QUERIES)

# Random commands at a location and in redis-server; compares their replies.
redis-differ: TEST_SIZE = full
redis-differ: test-binary
	$(GOTEST) -timeout 2h -v -run RedisMatchesRedisServer ./apptest -redis-commands 1000000 -redis-seed $(or $(SEED),1)

# Random programs on a plain fabric, and on shards, regions and machines; counts answers and refusals.
layouts: SEEDS = 500
layouts:
	GOGC=400 $(GO) test -count=1 -timeout 2h -v ./apptest/layouts -seeds $(SEEDS)

fuzz:
	@grep -rhoE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . >/dev/null || { echo 'no fuzz targets found'; exit 1; }
	@set -e; grep -rloE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . | while read -r file; do \
		for target in $$(grep -oE '^func Fuzz[A-Za-z0-9_]+' "$$file" | cut -c6-); do \
			echo "$$(dirname "$$file") $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$(dirname "$$file")"; \
		done; \
	done

clean:
	rm -rf bin dist

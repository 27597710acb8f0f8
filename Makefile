# Needs Go, git, make and bash only; `make ci` also Node.js, Chromium and a C compiler,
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
# The race detector looks at packages that have goroutines or locks; others cannot race.
RACE       = $(shell grep -rlE '"sync["/]|go func|[.]Go.func' --include='*.go' --exclude='*_test.go' access store internal/env internal/multiplex fabric mesh replication api client query/*.go query/exec stream compute gateway node/backup node/machine/rpc | xargs -n1 dirname | sort -u | sed 's|^|./|')
VERSION   := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)

export CGO_ENABLED ?= 0
# Every go command gets the same flags, also those that tests and scripts start, so a package is compiled once, and once more for the race detector.
# Nothing here reads DWARF. The compiler, the linker and vet collect garbage less often.
export GOFLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400' $(GOFLAGS)

# An npm tree is installed when it is missing or older than its lock file.
INSTALLED := node_modules/.package-lock.json
%/$(INSTALLED): %/package.json %/package-lock.json
	cd $* && npm ci --no-audit --no-fund

.PHONY: build install dist packages packages-tools vet format lint static test test-full test-units test-planets test-models test-sim race race-units race-node race-build stress ci ci-packages
.PHONY: jsc8 arangojs openapi client-js board console planet-200 console-check quickjs-check console-lint screenshots bench bench-go sim pipeline-kills region-faults fleet differ fuzz clean
.DEFAULT_GOAL := build

build:
	$(GO) build -ldflags '-s -w -X main.version=$(VERSION)' -o $(BIN) ./cmd/selvedge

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

packages-tools:
	$(GO) tool -C packaging/tools -n nfpm

vet:
	GOGC=400 $(GO) vet ./...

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

# Random tests run fewer seeds when it is short, and all when it is full (internal/testsize).
TEST_SIZE ?= short
# Tests, and the servers that they start, have small heaps and much garbage, so they collect it less often.
TESTENV = GOGC=400 GOMEMLIMIT=3GiB TEST_SIZE=$(TEST_SIZE)
# Linked test binaries are kept here (.ci/toolexec). An empty value turns that off.
LINK_CACHE ?= $(shell $(GO) env GOCACHE)/selvedge-tests
# Without vet, which is a stage of its own.
RUNTESTS = $(TESTENV) LINK_CACHE='$(LINK_CACHE)' $(GO) test -toolexec='"$(CURDIR)/.ci/toolexec"' -vet=off -count=1
GOTEST   = SELVEDGE_BINARY='$(CURDIR)/$(BIN)' $(RUNTESTS)
# The locations of these stages share one cache of the compiled JavaScript engine, instead of one in each new data folder.
test-planets stress jsc8 arangojs client-js console: export SELVEDGE_TEST_ENGINE := $(CURDIR)/bin/engine
# These packages start planets or servers and mostly wait for them, so more of their tests run at once than there are cores.
PLANETS = ./apptest ./node ./cmd/selvedge ./docs ./gateway/http
# These packages saturate the processor and read no real clock.
MODELS  = ./codec ./crdt ./geo ./compute/circuit ./compute/pipeline/... ./docs/site ./fabric/overlay ./fabric/state ./internal/lint \
	./placement/... ./query/graph ./query/plan ./query/querytest/... ./replication/plan ./rowfile/...
# So does the simulator, except for these tests.
CLOCKED = ^TestSessions

test:
	@MAKE='$(MAKE)' .ci/stages 'test-planets test-units' 'format vet test-models & test-sim'

# The same, with all seeds of the random tests.
test-full:
	$(MAKE) test TEST_SIZE=full

# All other packages.
test-units: build
	all=$$($(GO) list ./...) && $(GOTEST) -timeout 15m $$(echo "$$all" | grep -vxF "$$($(GO) list $(PLANETS) $(MODELS) ./sim)")
	$(GOTEST) -timeout 15m -parallel 4 -run '$(CLOCKED)' ./sim

# These stories of apptest take the most processor time. They run in CI and in test-full.
LONG_STORIES = ^Test(Fleet|QueriesOverFlights|TicketShopThroughAnUpgrade|RollingUpgradeOfRegionsAndMachines)$$
test-planets: build
	$(GOTEST) -timeout 30m -p 3 -parallel 4 $(if $(CI),,$(if $(filter short,$(TEST_SIZE)),-skip '$(LONG_STORIES)')) $(PLANETS)

# At the low priority that .ci/stages gives them, the next two targets can last as long as the whole run.
test-models:
	$(GOTEST) -timeout 90m $(MODELS)

# The simulator's mutants run in CI and in test-full.
test-sim:
	$(GOTEST) -timeout 90m -skip '$(CLOCKED)$(if $(CI),,$(if $(filter short,$(TEST_SIZE)),|^TestMutants$$))' ./sim

# Repeats the tests RUN of the packages PKG, COUNT times, beside LOAD busy loops.
stress: build
	@test -n '$(PKG)' || { echo 'name a package: make stress PKG=./node RUN=TestLeaving'; exit 2; }
	$(GO) list -export -test $(PKG) >/dev/null
	@trap 'kill $$loops' EXIT; trap 'exit 130' INT TERM; loops=; \
		for i in $$(seq $(LOAD)); do while :; do :; done & loops="$$loops $$!"; done; \
		$(GOTEST) -count=$(COUNT) -failfast -timeout 2h -parallel 8 -run '$(value RUN)' $(PKG)

# Left to `make test` are tests that take long here and have one goroutine, or many that do what those of other tests do: they break a store at each point in turn,
# ask one request after the other, measure memory, or compare random runs with a model.
UNRACED    = CrashWhileRotating|Damage|OpenRemovesPartialFlushOnFullDisk|EveryFault|AgreesWithMemory|KeptIteratorsAgreeWithMemory \
	|TenPlacesSellOneItem|IndexesLeaveNoDocumentOut|ChecksSurviveMerges|EventsChangeNoDocument|Matrix|ReadMatrix|ReadMatrixInRegions|MatrixOfWritesInRegions|RandomQueriesMatchFilteredStore|ReferencesTellNothingOfOthers|ContentIsHidden \
	|RandomSchedules|RandomSchedulesOverFewLinks|RandomQueriesOverAFabric|RandomQueriesThroughTheEngine|DistinctIsEstimated|Profile|RowsComeInBatches \
	|PointsConverge|FeedCopiesConvergeToCollections|Compaction|MessagesConverge|ReplicasConverge|ReferencesNeverDangle|LateDeclarationsConverge|Auctions|RivalDeclarations \
	|IncrementalSchemaMatchesRebuiltSchema|EachChangeIsPublishedOnce|AHalfSnapshotIsNothing|ChosenKeys|ManyReadsBecomeCoarse|PartsAreEven|DocumentsMoveBetweenManyGroups \
	|CrashWhileOpening|VerifyFindsDamageAnywhereInATable|CatchUpAfterMonthOffline|ClaimsBypassFeederLoop|BatchesAndJobsAreLimited|PagesForBrowsers \
	|MachinesGrowAndShrinkALocation|MachineRecoversFromItsDisk|MachinesAvoidWrongClocksAndLeaveTogether|MachineAlerts|ErasureIsConfirmedOnlyAfterAllMachinesPurge|RegionalRequestsFindTheirMachine|RandomFaults|CheckersCatchMutants \
	|ReadMatrixHasEveryDerivedStream|ReadMatrixHasEveryPath|AlertRules|MemoryIsLimited|MemoryOfPlaces|MemoryIsGivenBack|PeakIsWithinTheLimit|TopRowsAreThoseOfASort
# The detector leaves out wazero's code generator, which works on one goroutine and is slow with it. It still sees wazero's runtime.
RACEFLAGS  = -race $(foreach p,ssa frontend backend/...,'-gcflags=github.com/tetratelabs/wazero/internal/engine/wazevo/$p=-dwarf=false -race=false')
# By default the detector makes every process sleep for a second before it exits, and maps the shadow of each large allocation anew, which costs page faults.
RACETEST   = GORACE='atexit_sleep_ms=50 clear_shadow_mmap_threshold=67108864' CGO_ENABLED=1 $(RUNTESTS) $(RACEFLAGS) -timeout 20m -skip '^Test($(subst $() ,,$(UNRACED)))$$'
race: race-units race-node

# gateway/http takes longest. It is named first, so that it does not run alone at the end.
race-units:
	$(RACETEST) ./gateway/http $(RACE)

race-node:
	$(RACETEST) -parallel 4 ./node

# Only compiles what `make race` runs.
race-build:
	CGO_ENABLED=1 $(GO) list $(RACEFLAGS) -export -test $(RACE) ./node >/dev/null

# These stages mostly use one core, as do `packages` and `race-node`, so the latter runs beside them. They run in turn because some share an npm tree.
ONE_CORE = console-check quickjs-check console-lint jsc8 arangojs openapi client-js

# The longer run: CI makes a test that would skip fail instead. The background stages have no deadlines (.ci/stages).
# Stages that saturate the processor come last, when the background has little work left to fill waits with.
ci: export CI := true
ci: export SELVEDGE_KILLS ?= 20
ci:
	@MAKE='$(MAKE)' .ci/stages \
		'format test-units test-planets; $(ONE_CORE) $(CI_FOREGROUND) & race-node; race-units console' \
		'$(CI_BACKGROUND) race-build vet static & test-models test-sim'

# What .ci/run makes. `packages` installs and removes a service, which developers may not want on their own machines.
ci-packages: CI_FOREGROUND := packages
ci-packages: CI_BACKGROUND := packages-tools
ci-packages: ci

# Published JavaScript clients, and a public validator of OpenAPI documents, against the real binary.
jsc8 arangojs openapi: %: build apptest/%/$(INSTALLED)
	cd apptest/$@ && npm test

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
console-lint: apptest/console/$(INSTALLED)
	cd apptest/console && npm run lint

# Bundles the libraries of the console anew, in a folder of their own, and compares with what is committed.
console-check:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp -R console/vendor "$$dir/vendor" && cd "$$dir/vendor" && rm -f *.js uplot.css world.json LICENSES.txt && \
		npm ci --no-audit --no-fund --ignore-scripts && node build.mjs && cd '$(CURDIR)' && \
		diff -rq -x node_modules "$$dir/vendor" console/vendor && echo 'console/vendor is what its lock file gives'

# Makes the JavaScript engine of functions anew from its package, and compares with what is committed.
quickjs-check:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp compute/quickjs/vendor/*.json compute/quickjs/vendor/build.mjs "$$dir" && cd "$$dir" && \
		npm ci --no-audit --no-fund --ignore-scripts && node build.mjs && cd '$(CURDIR)' && \
		diff -rq -x node_modules "$$dir" compute/quickjs/vendor && echo 'compute/quickjs/vendor is what its lock file gives'

# All figures of docs/benchmarks.md; some hours on a quiet machine.
bench:
	GO='$(GO)' bench/run.sh

# The Go benchmarks alone, for benchstat.
bench-go:
	$(GO) test -run '^$$' -bench . -benchmem ./...

sim: build
	$(BIN) sim --seeds $(SEEDS) --locations $(LOCATIONS)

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

fuzz:
	@grep -rhoE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . >/dev/null || { echo 'no fuzz targets found'; exit 1; }
	@set -e; grep -rloE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . | while read -r file; do \
		for target in $$(grep -oE '^func Fuzz[A-Za-z0-9_]+' "$$file" | cut -c6-); do \
			echo "$$(dirname "$$file") $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$(dirname "$$file")"; \
		done; \
	done

clean:
	rm -rf bin dist $(if $(LINK_CACHE),'$(LINK_CACHE)'/*.test '$(LINK_CACHE)'/*.test.race)

# Needs Go, git and make only; `make ci` also Node.js, Chromium and a C compiler,
# which .ci/run installs.
GO        ?= go
BIN       := bin/selvedge
FUZZTIME  ?= 10s
SEEDS     ?= 200
LOCATIONS ?= 25
QUERIES   ?= 100000
PREFIX    ?= /usr/local
PLATFORMS ?= linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64
# The race detector looks at packages that have goroutines or locks; others cannot race.
RACE       = $(shell grep -rlE '"sync["/]|go func|[.]Go.func' --include='*.go' --exclude='*_test.go' store internal/env fabric mesh replication api client query/*.go query/exec compute gateway | xargs -n1 dirname | sort -u | sed 's|^|./|')
VERSION   := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)

export CGO_ENABLED ?= 0

.PHONY: build install dist packages test lint vet static race ci jsc8 arangojs openapi client-js board console planet-200 console-check quickjs-check console-lint screenshots bench bench-go sim pipeline-kills fleet differ fuzz clean
.DEFAULT_GOAL := build

build:
	$(GO) build -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o $(BIN) ./cmd/selvedge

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
	$(GO) vet ./...

# Uncached, because the rules depend on files that the test cache does not see.
lint: vet
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { echo 'gofmt these files:'; gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) test -count=1 ./internal/lint

# New files only: those of older.txt were written before this check. A finding from the cache may name a file by the path that it had in another checkout.
static:
	@$(GO) tool staticcheck -version
	@found=$$($(GO) tool staticcheck ./...) || [ $$? -eq 1 ] && printf '%s\n' "$$found" | \
		awk -F: 'NR == FNR { older[$$1]; next } { file = $$1; sub("^([.][.]/)+", "/", file); while (file ~ "^/" && !(substr(file, 2) in older) && sub("^/[^/]*", "", file)); sub("^/", "", file) } $$1 && !(file in older) { print; bad = 1 } END { exit bad }' internal/lint/testdata/older.txt -

# Without vet, which lint has run over everything.
test: lint
	$(GO) test -vet=off -count=1 -timeout 15m ./...

# Left to `make test` are tests that take long here and have one goroutine, or many that do what those of other tests do: they break a store at each point in turn,
# ask one request after the other, measure memory, or compare random runs with a model.
UNRACED    = CrashWhileRotating|Damage|OpeningUndone|EveryFault|AgreesWithMemory|KeptIteratorsAgreeWithMemory \
	|TenPlacesSellOneItem|IndexesLeaveNoDocumentOut|ChecksSurviveMerges|EventsChangeNoDocument|Matrix|ReadMatrix|ReferencesTellNothingOfOthers|ContentIsHidden \
	|RandomSchedules|RandomSchedulesOverFewLinks|RandomQueriesOverAFabric|RandomQueriesThroughTheEngine|DistinctIsEstimated|Profile|RowsComeInBatches \
	|MemoryIsLimited|MemoryOfPlaces|MemoryIsGivenBack|PeakIsWithinTheLimit|TopRowsAreThoseOfASort
race:
	CGO_ENABLED=1 $(GO) test -race -vet=off -count=1 -timeout 20m -skip '^Test($(subst $() ,,$(UNRACED)))$$' $(RACE)

# The longer run: CI makes a test that would skip fail instead. CI runs `packages` as well (.ci/run); that one installs and removes a service, which a
# developer may not want on the own machine.
ci: export CI := true
ci: export SELVEDGE_KILLS ?= 20
ci: build static console-check quickjs-check console-lint test race jsc8 arangojs openapi client-js console

# Published JavaScript clients, and a public validator of OpenAPI documents, against the real binary.
jsc8 arangojs openapi: build
	cd apptest/$@ && npm ci --no-audit --no-fund && npm test

# The JavaScript client in Node.js and in a browser, which the tests of the console bring along.
client-js: build
	[ -d apptest/console/node_modules ] || (cd apptest/console && npm ci --no-audit --no-fund)
	cd client/js && npm ci --no-audit --no-fund && npm run build && npm run lint && npm test

# The example of the JavaScript client: a task board at two locations.
board: build
	cd client/js && npm ci --no-audit --no-fund && npm run build
	cd examples/board && npm install --no-package-lock --no-audit --no-fund && npm start

# The console in a browser (Debian's Chromium, or $CHROMIUM); PAGES="planet data" runs only these.
console: build
	cd apptest/console && npm ci --no-audit --no-fund && node run.mjs $(PAGES)

# The Planet page and its story in a browser, on a dev planet of 200 locations; `make console` has 40.
planet-200: export PLANET_LOCATIONS := 200
planet-200: override PAGES := large
planet-200: console

# The pictures of the documentation, taken by the same tests.
screenshots: export SHOTS := 1
screenshots: console

# eslint and tsc over the console's new files.
console-lint:
	cd apptest/console && npm ci --no-audit --no-fund && npm run lint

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

# All figures of docs/benchmarks.md; a quarter of an hour on a quiet machine.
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
	rm -rf bin dist

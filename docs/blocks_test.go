package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tested are the kinds of blocks that a test runs, reads or compares, by page. Blocks without a kind only show
// something.
var tested = map[string]string{
	"README.md":                  "",    // docs/README.md, the map
	"compat.md":                  "sql", // compute/pipeline
	"start/quickstart.md":        "sh",
	"start/ten-locations.md":     "sh",      // apptest
	"consistency/ticket-sale.md": "sh",      // apptest
	"streams/mqtt.md":            "sh ini",  // apptest
	"clients/redis-scripts.md":   "sh",      // apptest
	"live/change-feeds.md":       "http js", // the script: apptest/console
	"live/live-queries.md":       "http js", // likewise
	"live/presence.md":           "http js", // likewise
	"clients/clients.md":         "sh js python text",
	"streams/events.md":          "sh go c8ql",
	"auth/end-users.md":          "js json",        // gateway/http
	"auth/test-users.md":         "js yaml",        // apptest/console
	"pipelines/fleet.md":         "sh sql go c8ql", // apptest
	"clients/command-line.md":    "sh",
	"queries/search.md":          "sh yaml js http c8ql",
	"queries/embeddings.md":      "sh yaml js c8ql",
	"data/files.md":              "sh yaml js",
	"data/exporting.md":          "sh",
	"clients/redis.md":           "sh",
	"clients/redis-moving.md":    "sh",
	"streams/devices.md":         "sh sql js ini yaml",
	"start/demos.md":             "sh c8ql",
	"clients/go.md":              "sh go text",
	"live/offline.md":            "js jsx text",    // client/js
	"clients/javascript.md":      "sh js jsx text", // client/js
	"pipelines/kafka.md":         "sql",            // compute/pipelinerunner
	"pipelines/connectors.md":    "sql",            // likewise
	"pipelines/formats.md":       "sql",            // likewise
	"pipelines/calls.md":         "sql",            // likewise
	"functions/bundling.md":      "js",             // cmd/selvedge/bundle
	"apps/migrations.md":         "c8ql js",        // gateway/http
	"apps/testing.md":            "ts js yaml",     // client/js
	"clients/console.md":         "",
	"operate/mesh.md":            "yaml sh", // apptest
	"operate/machines.md":        "yaml",    // apptest
	"operate/sets.md":            "yaml",    // apptest
	"operate/backup.md":          "sh yaml",
	"operate/s3-backup.md":       "sh yaml", // cmd/selvedge
	"operate/encryption.md":      "sh yaml",
	"operate/install.md":         "sh env", // apptest
	"operate/links.md":           "sh http",
	"operate/limits.md":          "http",
	"operate/placement.md":       "sh csv",
	"operate/tenants.md":         "http sh yaml",       // node
	"operate/sign-in.md":         "yaml",               // node
	"operate/tracing.md":         "yaml",               // node
	"operate/proxies.md":         "yaml nginx haproxy", // apptest
	"operate/monitoring.md":      "yaml",
	"reference/alert-rules.md":   "yaml", // node
	"reference/quotas.md":        "http",
	"operate/security.md":        "sh",
	"operate/troubleshooting.md": "sh",
	"reference/c8ql.md":          "http c8ql explain",
	"reference/search.md":        "http c8ql",
	"reference/redis.md":         "http",
	"reference/functions.md":     "c8ql",      // query/fn
	"reference/rest.md":          "http json", // gateway/http; the one of JSON shows a form
	"reference/errors.md":        "json",      // api
	"reference/configuration.md": "yaml",      // node
	"reference/cli.md":           "sh text",   // cmd/selvedge
	"reference/pipelines.md":     "sql",       // compute/pipeline/flow

	"regions/compute.md":            "sql",                       // node
	"reference/function-globals.md": "js",                        // compute/quickjs
	"reference/function-intl.md":    "js",                        // likewise
	"start/tutorial.md":             "sh diff ts c8ql yaml text", // cmd/selvedge
	"reference/project.md":          "yaml",                      // likewise
	"reference/definition.md":       "json",                      // api/apply

	"auth/row-level-security.md":       "sh", // apptest
	"reference/incremental-queries.md": "http",
	"reference/offline.md":             "js text", // client/js
	"reference/permissions.md":         "http",

	"functions/README.md":        "http js yaml",
	"functions/actions.md":       "http js yaml",
	"functions/functions.md":     "http js yaml",
	"functions/http-handlers.md": "http js yaml",
	"functions/requests.md":      "http js yaml",
	"functions/deciding.md":      "http js yaml",
	"functions/timers.md":        "http js yaml",
	"functions/triggers.md":      "http js yaml",
}

// TestEveryBlockIsTested demands that each block with a kind is of one that a test looks at, so that none is added that nobody
// runs.
func TestEveryBlockIsTested(t *testing.T) {
	t.Parallel()
	count := 0
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".md" {
			return err
		}
		kinds, found := tested[file]
		if folder, _, _ := strings.Cut(file, "/"); !found && (slices.Contains(sections, folder) || folder == "testdata") {
			kinds = "http c8ql explain sh" // TestExamples
			if folder == "pipelines" {
				kinds += " sql" // also TestProgramsOfPipelines
			}
		}
		for _, b := range blocks(t, file) {
			kind, _, _ := strings.Cut(b.kind, " ")
			count++
			if kind != "" && !slices.Contains(strings.Fields(kinds), kind) {
				t.Errorf("%s, line %d: no test looks at blocks of kind %q there", file, b.line, kind)
			}
		}
		return nil
	})
	if err != nil || count < 500 {
		t.Errorf("%d blocks: %v", count, err)
	}
}

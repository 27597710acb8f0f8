package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tested are the kinds of blocks that a test runs, reads or compares, by page or by folder. Blocks without a kind only show
// something.
var tested = map[string]string{
	"README.md":                  "",    // docs/README.md, the map
	"compat.md":                  "sql", // compute/pipeline
	"concepts/":                  "http sh",
	"guides/":                    "http c8ql explain sh",
	"guides/quickstart.md":       "sh",
	"guides/ten-locations.md":    "sh",      // apptest
	"guides/promises.md":         "sh",      // apptest
	"guides/permissions.md":      "sh",      // apptest
	"guides/mqtt.md":             "sh ini",  // apptest
	"guides/redis-scripts.md":    "sh",      // apptest
	"guides/change-feeds.md":     "http js", // the script: apptest/console
	"guides/live-queries.md":     "http js", // likewise
	"guides/presence.md":         "http js", // likewise
	"guides/actions.md":          "http js", // the script: gateway/http
	"guides/clients.md":          "sh js python text",
	"guides/events.md":           "sh go c8ql",
	"guides/end-users.md":        "js json",        // gateway/http
	"guides/test-users.md":       "js yaml",        // apptest/console
	"guides/fleet.md":            "sh sql go c8ql", // apptest
	"guides/command-line.md":     "sh",
	"guides/search.md":           "sh yaml js http c8ql",
	"guides/embeddings.md":       "sh yaml js c8ql",
	"guides/files.md":            "sh yaml js",
	"guides/exporting.md":        "sh",
	"guides/redis.md":            "sh",
	"guides/devices.md":          "sh sql js ini yaml",
	"guides/demos.md":            "sh c8ql",
	"guides/go-client.md":        "sh go text",
	"guides/offline.md":          "js jsx text",    // client/js
	"guides/javascript.md":       "sh js jsx text", // client/js
	"guides/kafka.md":            "sql",            // compute/pipelinerunner
	"guides/connectors.md":       "sql",            // likewise
	"guides/pipeline-formats.md": "sql",            // likewise
	"guides/event-time.md":       "sql",            // likewise
	"guides/pipeline-calls.md":   "sql",            // likewise
	"guides/bundling.md":         "js",             // cmd/selvedge/bundle
	"guides/migrations.md":       "c8ql js",        // gateway/http
	"guides/console.md":          "",
	"guides/pipelines.md":        "http sql",
	"operate/mesh.md":            "yaml", // apptest
	"operate/machines.md":        "yaml", // apptest
	"operate/sets.md":            "yaml", // apptest
	"operate/backup.md":          "sh yaml",
	"operate/s3-backup.md":       "sh yaml", // cmd/selvedge
	"operate/encryption.md":      "sh yaml",
	"operate/install.md":         "sh env", // apptest
	"operate/links.md":           "sh http",
	"operate/limits.md":          "http sh",
	"operate/placement.md":       "sh csv",
	"operate/tenants.md":         "http yaml",          // node
	"operate/sign-in.md":         "yaml",               // node
	"operate/tracing.md":         "yaml",               // node
	"operate/proxies.md":         "yaml nginx haproxy", // apptest
	"operate/monitoring.md":      "yaml",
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

	"guides/regional-compute.md":    "sql",             // node
	"reference/function-globals.md": "js",              // compute/quickjs
	"reference/function-intl.md":    "js",              // likewise
	"guides/first-application.md":   "sh diff ts c8ql", // cmd/selvedge
	"reference/project.md":          "yaml",            // likewise
	"reference/definition.md":       "json",            // api/apply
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
		if !found {
			folder, _, _ := strings.Cut(file, "/")
			kinds = tested[folder+"/"]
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

package apptest

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestFunctionHints makes the mistakes of a new user, and checks the hints that the command line prints.
func TestFunctionHints(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	folder, port := t.TempDir(), testport.Take(t, 1)
	// This location caches the JavaScript engine in its data folder, as those of users do.
	start(t, folder, []string{"SELVEDGE_TEST_ENGINE="}, "dev", "--port", fmt.Sprint(port), "--locations", "fra", "--api-key", apiKey, "--data", "planet").waitReady()
	environment := []string{"SELVEDGE_URL=" + url(port), "SELVEDGE_API_KEY=" + apiKey}
	wantOutput := func(line string, wants ...string) string {
		t.Helper()
		_, output := command(t, folder, environment, strings.Fields(line)...)
		for _, want := range wants {
			if !strings.Contains(output, want) {
				t.Errorf("%s does not say %q: %s", line, want, output)
			}
		}
		return output
	}
	must(t, os.WriteFile(filepath.Join(folder, "f.js"), []byte(`export default (event, db) => { if (event.url) db.request(event.url) }`), 0o600))
	wantOutput("collection create orders")
	wantOutput("fn deploy f.js --stream orders", "orders:events")
	wantOutput("fn deploy f.js --stream orders:events", "selvedge collection events orders")
	wantOutput("collection events orders")
	wantOutput("fn deploy f.js --stream orders:events --public", "is deployed")
	if cached, err := os.ReadDir(filepath.Join(folder, "planet", "SELVEDGE-ENGINE")); len(cached) == 0 {
		t.Errorf("the engine is not cached in the data folder: %v", err)
	}
	wantOutput("fn rollback f 99", `no version "99"`, "selvedge fn show f")
	wantOutput(`fn call f {"url":"`+url(port)+`"}`, "--host", "selvedge fn logs f")
	wantOutput("fn call none", "selvedge fn list")
	wantOutput("stream create later")
	wantOutput("fn deploy f.js --name g")
	wantOutput("fn deploy f.js --name g --stream later")
	_, err := at(t, port).Stream("later").Publish(t.Context(), client.StreamMessage{Value: json.RawMessage("1"), Due: math.MaxInt32 * 1000})
	must(t, err)
	for _, line := range []string{"fn deploy f.js --name g", "fn deploy f.js --name g --stream orders:events", "fn rollback g", "fn webhook g https://example.org --stream orders:events"} {
		wantOutput(line, "nothing was changed", "(1)", "--stream later", "--drop-backlog")
	}
	wantOutput("fn deploy f.js --name g --stream later --public", "is deployed")
	wantOutput("fn deploy f.js --name g --drop-backlog", "is deployed")
	wantOutput("fn deploy f.js", "is deployed", "--stream orders:events", "--public", "selvedge fn rollback f ")
	until(t, "the subscription of the former trigger is removed", func() string {
		if left, err := at(t, port).Stream("orders:events").Subscriptions(t.Context()); err != nil || len(left) > 0 {
			return fmt.Sprint(left, err)
		}
		return ""
	})
	if output := wantOutput("fn deploy f.js --schedule @never"); strings.Contains(output, "rollback") {
		t.Errorf("a refused deployment suggests a rollback: %s", output)
	}
	program := "CREATE STREAM s (v LONG); INSERT INTO o SELECT sum(v) AS sum FROM s WINDOW TUMBLING_TIME(2 sec);"
	must(t, os.WriteFile(filepath.Join(folder, "p.sql"), []byte(program), 0o600))
	wantOutput("pipeline deploy p.sql")
	wantOutput(`stream publish s {"v":1}`)
	until(t, "pipeline show has the watermark", func() string {
		if output := wantOutput("pipeline show p"); !strings.Contains(output, "WATERMARK") {
			return output
		}
		return ""
	})
}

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
)

// TestFunctionHints makes the mistakes of a new user, and reads what the command line says.
func TestFunctionHints(t *testing.T) {
	t.Parallel()
	folder, port := t.TempDir(), testport.Take(t, 1)
	// This location caches the JavaScript engine in its data folder, as those of users do.
	start(t, folder, []string{"SELVEDGE_TEST_ENGINE="}, "dev", "--port", fmt.Sprint(port), "--locations", "fra", "--api-key", apiKey, "--data", "planet").waitReady()
	environment := []string{"SELVEDGE_URL=" + url(port), "SELVEDGE_API_KEY=" + apiKey}
	says := func(line string, wants ...string) string {
		t.Helper()
		_, said := command(t, folder, environment, strings.Fields(line)...)
		for _, want := range wants {
			if !strings.Contains(said, want) {
				t.Errorf("%s does not say %q: %s", line, want, said)
			}
		}
		return said
	}
	must(t, os.WriteFile(filepath.Join(folder, "f.js"), []byte(`export default (event, db) => { if (event.url) db.request(event.url) }`), 0o600))
	says("collection create orders")
	says("fn deploy f.js --stream orders", "orders:events")
	says("fn deploy f.js --stream orders:events", "selvedge collection events orders")
	says("collection events orders")
	says("fn deploy f.js --stream orders:events --public", "is deployed")
	if cached, err := os.ReadDir(filepath.Join(folder, "planet", "SELVEDGE-ENGINE")); len(cached) == 0 {
		t.Errorf("the engine is not cached in the data folder: %v", err)
	}
	says("fn rollback f 99", `no version "99"`, "selvedge fn show f")
	says(`fn call f {"url":"`+url(port)+`"}`, "--host", "selvedge fn logs f")
	says("fn call none", "selvedge fn list")
	says("stream create later")
	says("fn deploy f.js --name g")
	says("fn deploy f.js --name g --stream later")
	_, err := at(t, port).Stream("later").Publish(t.Context(), client.StreamMessage{Value: json.RawMessage("1"), Due: math.MaxInt32 * 1000})
	must(t, err)
	for _, line := range []string{"fn deploy f.js --name g", "fn deploy f.js --name g --stream orders:events", "fn rollback g", "fn webhook g https://example.org --stream orders:events"} {
		says(line, "nothing was changed", "(1)", "--stream later", "--drop-backlog")
	}
	says("fn deploy f.js --name g --stream later --public", "is deployed")
	says("fn deploy f.js --name g --drop-backlog", "is deployed")
	says("fn deploy f.js", "is deployed", "--stream orders:events", "--public", "selvedge fn rollback f ")
	until(t, "the subscription of the former trigger is removed", func() string {
		if left, err := at(t, port).Stream("orders:events").Subscriptions(t.Context()); err != nil || len(left) > 0 {
			return fmt.Sprint(left, err)
		}
		return ""
	})
	if said := says("fn deploy f.js --schedule @never"); strings.Contains(said, "rollback") {
		t.Errorf("a refused deployment removes nothing: %s", said)
	}
	program := "CREATE STREAM s (v LONG); INSERT INTO o SELECT sum(v) AS sum FROM s WINDOW TUMBLING_TIME(2 sec);"
	must(t, os.WriteFile(filepath.Join(folder, "p.sql"), []byte(program), 0o600))
	says("pipeline deploy p.sql")
	says(`stream publish s {"v":1}`)
	until(t, "pipeline show has the watermark", func() string {
		if said := says("pipeline show p"); !strings.Contains(said, "WATERMARK") {
			return said
		}
		return ""
	})
}

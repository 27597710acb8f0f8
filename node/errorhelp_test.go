package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/store/kv"
)

func TestDamagedTableStopsTheStartWithAdvice(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		p.Restart("fra") // recovery flushes the log to a table
		p.Stop("fra")
		tables, _ := filepath.Glob(filepath.Join(p.Machine("fra").Config.Data, "*.sst"))
		for _, table := range tables {
			data, err := os.ReadFile(table)
			if err == nil {
				data[10] ^= 1
				err = os.WriteFile(table, data, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		err := p.TryStart("fra")
		if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), ".sst") || !strings.HasSuffix(err.Error(), "copies the data from the others") {
			t.Errorf("starting with a damaged table: %v", err)
		}
	})
}

// During a network partition, errors give fitting advice, and reveal a counter's value only to callers who may see the whole
// collection. The error rights-unreachable is not about permissions: a write to a bounded counter needs escrow from a location
// that cannot be reached.
func TestErrorsDuringPartition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"shows","crdt":{"left":{"type":"counter","min":0}}}`, `{"name":"c"}`)
		fra.expect(202, "", "POST", "document/shows", `{"_key":"gala","left":0}`)
		fra.expect(200, "", "PUT", "functions/book", `{"code":"export default (event, db) => { db.update('shows', 'gala', {left: -1}) }"}`)
		fra.expect(200, "", "PUT", "role/runner", `{"workers":{"book":["run"]}}`)
		ticket, _ := fra.expect(201, "", "POST", "ticket", `{"roles":["runner"]}`)
		runner := []string{"Authorization", "bearer " + field(t, ticket, "ticket"), "Selvedge-Deadline", ""}
		fra.expect(200, "", "PUT", "role/clerk", `{"fabric":["read","write"],"fields":{"shows":{"hide":["cost"]}}}`)
		clerk, _ := fra.expect(201, "", "POST", "ticket", `{"roles":["clerk"]}`)
		same(t, p.Fabric("fra", "_system"), p.Fabric("syd", "_system"))
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		syd.expect(409, "out-of-bounds", "POST", "functions/book/call", "{}")
		syncAndPartition(t, p)

		text, _ := syd.expect(503, "left is 0", "POST", "functions/book/call", "{}", "Selvedge-Deadline", "")
		if strings.Count(text, "shows/gala") != 1 {
			t.Errorf("root gets %s", text)
		}
		text, _ = syd.expect(503, "rights-unreachable", "POST", "functions/book/call", "{}", runner...)
		if strings.Contains(text, "gala") || strings.Contains(text, "left is") {
			t.Errorf("a caller who may only run the function gets %s", text)
		}
		text, _ = syd.expect(503, "rights-unreachable", "PATCH", "document/shows/gala", `{"left":-1}`, "Authorization", "bearer "+field(t, clerk, "ticket"), "Selvedge-Deadline", "")
		if strings.Contains(text, "left is") {
			t.Errorf("a caller with hidden fields gets %s", text)
		}

		id := syd.begin(`{"collections":{"write":["c"]}}`, "Selvedge-Durability", "2")
		syd.expect(202, "", "POST", "document/c", `{}`, inTransaction, id)
		for range 2 {
			text := syd.expectTimeout(504, "repeat the commit", "PUT", "transaction/"+id, "")
			if strings.Contains(text, "Idempotency-Key") {
				t.Errorf("the commit gets %s", text)
			}
		}
	})
}

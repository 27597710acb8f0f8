package http_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const smallBase = "/_fabric/small/_api"

// newSmallWorld has a collection of key-values with events, c, in a fabric whose transactions hold maxWrites documents.
func newSmallWorld(t *testing.T, maxWrites int) *world {
	w := newWorld(t, with(func(c *fabric.Config) {
		if c.Name == "small" {
			c.Options.Limits.Writes = maxWrites
		}
	}))
	w.good(201, "POST", base+"/database", `{"name":"small"}`)
	w.good(200, "POST", smallBase+"/kv/c?group=true", "{}")
	w.good(200, "PUT", smallBase+"/collection/c/properties", `{"events":true}`)
	return w
}

func fillGroup(w *world, entries int) {
	for first := 0; first < entries; first += 20 {
		var pairs []string
		for i := first; i < min(first+20, entries); i++ {
			pairs = append(pairs, fmt.Sprintf(`{"_key":"k%d","value":1,"groupID":"g"}`, i))
		}
		w.good(202, "PUT", smallBase+"/kv/c/value", "["+strings.Join(pairs, ",")+"]")
	}
}

func TestTruncationsInBatchesWarnOrAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		request       string
		limit, stored int
		want          string // in the reply; if it is empty, the reply has no warning
		left          int
	}{
		{"PUT /collection/c/truncate", 20, 20, "", 0},
		{"PUT /collection/c/truncate", 20, 21, "several transactions", 0},
		{"PUT /collection/c/truncate-atomically", 20, 20, "", 0},
		{"PUT /collection/c/truncate-atomically", 20, 21, "nothing was removed", 21},
		{"PUT /collection/c/truncate?atomic=true", 20, 1, "/truncate-atomically", 1},
		{"PUT /kv/c/truncate", 20, 21, "several transactions", 0},
		{"PUT /kv/c/truncate-atomically", 20, 20, "", 0},
		{"PUT /kv/c/truncate-atomically", 20, 21, "nothing was removed", 21},
		{"DELETE /kv/c/groups?groupID=g", 0, 1000, "", 0},
		{"DELETE /kv/c/groups?groupID=g", 0, 1001, "several transactions", 0},
		{"PUT /kv/c/truncate-atomically?groupID=g", 0, 1001, "", 0},
		{"PUT /kv/c/truncate-atomically?groupID=g", 20, 21, "nothing was removed", 21},
		{"PUT /kv/c/truncate-atomically?groupID=other", 20, 1, "", 1},
		{`POST /import?collection=c&overwrite=true {"_key":"new","value":1}`, 20, 20, "", 1},
		{`POST /import?collection=c&overwrite=true {"_key":"new","value":1}`, 20, 21, "several transactions", 1},
		{`POST /transaction {"action":"function () { require('internal').db.c.truncate() }"}`, 20, 20, "", 0},
		{`POST /transaction {"action":"function () { require('internal').db.c.truncate() }"}`, 20, 21, "more than 20 documents", 21},
	} {
		t.Run(fmt.Sprint(c.request, " of ", c.stored), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newSmallWorld(t, c.limit)
				fillGroup(w, c.stored)
				parts := append(strings.SplitN(c.request, " ", 3), "")
				got := w.sendAsRoot(parts[0], smallBase+parts[1], parts[2])
				left := field(t, w.good(200, "GET", smallBase+"/kv/c/count", ""), "count").String()
				if !strings.Contains(got.body, c.want) || c.want == "" && (got.status >= 300 || strings.Contains(got.body, "warnings")) || left != fmt.Sprint(c.left) {
					t.Errorf("%s rows are left: %d %s", left, got.status, got.body)
				}
			})
		})
	}
}

func TestFlushIsOneTransactionOrRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSmallWorld(t, 20)
		w.good(200, "POST", smallBase+"/collection", `{"name":"r","strong":true}`)
		redis := func(command string) string { return w.call("POST", smallBase+"/redis/r", command).body }
		for i := range 21 {
			redis(fmt.Sprintf(`["SET","k%d","v"]`, i))
		}
		if flushed, size := redis(`["FLUSHDB"]`), redis(`["DBSIZE"]`); !strings.Contains(flushed, `"error":true`) || !strings.Contains(size, ":21") {
			t.Errorf("FLUSHDB gives %s, and DBSIZE %s", flushed, size)
		}
	})
}

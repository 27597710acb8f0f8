package http_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// With consistency=stable, a consumer reads a collection's changes in one order that is the same at every location. It must
// still get inserts that are no longer among the recent changes kept in memory.
func TestStableConsumerGetsInsertsThatHaveLeftMemory(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		for _, name := range []string{"people", "filler"} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
		}
		w.good(202, "POST", base+"/document/people", `{"_key":"kim"}`)
		w.good(202, "POST", base+"/document/people", `{"_key":"lee"}`)
		w.good(202, "PATCH", base+"/document/people/lee", `{"n":2}`)
		for i := range 10 { // more than the 8 MiB of changes that stay in memory
			w.good(202, "POST", base+"/document/filler", `{"_key":"k`+strconv.Itoa(i)+`","text":"`+strings.Repeat("x", 900<<10)+`"}`)
		}
		f := w.fabric("_system")
		f.SetStable(f.Seen()) // as if every location had all writes
		f.SetWatermark(f.Seen().Newest())
		consumer := w.openSocket(address, "reader/persistent/demo/c8local._system/people?messageId=earliest&consistency=stable&")
		for _, key := range []string{"kim", "lee"} {
			m := receiveJSON(t, consumer)
			if field(t, m, "key").Str() != key || field(t, m, "properties.op").Str() != "INSERT" || !strings.HasPrefix(field(t, m, "messageId").Str(), "stable-") {
				t.Errorf("a message %s, want the insert of %s", m, key)
			}
		}
	})
}

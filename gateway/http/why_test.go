package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	members "github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// TestWhy lets a local write lose to a concurrent remote one. The /why route must report the lost value, and restore it.
func TestWhy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		f := w.fabric("_system")
		if err := f.AppendMember(t.Context(), members.Change{Kind: members.Join, Origin: 2, Name: "syd"}); err != nil {
			t.Fatal(err)
		}
		w.good(200, "POST", base+"/collection", `{"name":"w"}`)
		w.good(202, "POST", base+"/document/w", `{"_key":"k","a":1,"b":1}`)
		before := f.Seen().Clone() // the version vector without the next write
		w.good(202, "PATCH", base+"/document/w/k", `{"a":2}`)

		c, _ := f.Collection("w")
		body := codec.AppendChange(nil, codec.Change{Kind: codec.Document, Collection: c.Name, Generation: c.Generation, Key: "k",
			Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{"a"}, Value: value.Int(3)}}})
		at := f.Seen().Newest() + 1
		refused, err := f.ApplyRemote([]codec.Entry{{Stamp: clock.Stamp{Time: at, Origin: 2}, Deps: before, Body: body, Chain: codec.ChainNext(0, at, codec.BodyHash(body))}})
		if err != nil || len(refused) > 0 {
			t.Fatal(err, refused)
		}
		if err := f.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}

		w.good(200, "POST", base+"/collection", `{"name":"other"}`)
		for parameter, want := range map[string]int{"?collection=w": 1, "?collection=other": 0} {
			if got := w.good(200, "GET", base+"/conflicts"+parameter, ""); field(t, got, "result").Len() != want {
				t.Errorf("conflicts%s: %s", parameter, got)
			}
		}

		why := w.good(200, "GET", base+"/why/w/k", "")
		if !strings.Contains(why.String(), `"paths":[["a"]]`) || field(t, why, "lost").Len() != 1 {
			t.Fatalf("why: %s", why)
		}
		lost := field(t, why, "lost").Items()[0]
		if had, _ := lost.Get("lost"); !strings.Contains(had.String(), `"value":2`) {
			t.Errorf("lost: %s", lost)
		}
		restore, _ := lost.Get("restore")
		w.good(202, "POST", base+"/why/w/k", `{"restore":`+restore.String()+`}`)
		if got := w.good(200, "GET", base+"/document/w/k", ""); !strings.Contains(got.String(), `"a":2,"b":1`) {
			t.Errorf("restored: %s", got)
		}
		w.bad(400, 10, "POST", base+"/why/w/k", `{"restore":"00"}`)
		w.bad(404, 1202, "GET", base+"/why/w/none", "")
	})
}

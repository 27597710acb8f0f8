package functions

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestLiteralWrites(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`export default (e, db) => { db.insert("a", {n: 1}); env.kv.set('b', "k", 1) }`: "[[a b]]",
		`if (e.a) db.insert("a", e); else db.insert("b", e)`:                            "[[a] [b]]",
		`if (e.a) { db.insert("a", e) } else { db.insert("b", e) }`:                     "[[a] [b]]",
		"if (e.a) return db.insert('a', e)\ndb.insert('b', e)":                          "[[a] [b]]",
		`e.a ? db.insert("a", e) : db.insert("b", e)`:                                   "[[a] [b]]",
		`const m = { a() { db.insert("a", e) }, b() { db.insert("b", e) } }`:            "[[a] [b]]",
		`db.insert("a", e); /* db.insert("b", e) */ log('db.insert("c", e)')`:           "[[a]]",
		`db.insert("a", e); try { db.insert("b", e) } catch {}`:                         "[]",
		`db.insert("a" + e.suffix, e)`:                                                  "[]",
	} {
		if got := fmt.Sprint(literalWrites(source)); got != want {
			t.Errorf("%s: %s, want %s", source, got, want)
		}
	}
}

func TestReadsVersion1(t *testing.T) {
	t.Parallel()
	doc := value.Lazy([]byte(`{"expireAt":1,"location":"fra","scope":"eu","split":true,"version":1}`))
	if p, err := decodePointer(doc); err != nil || p != (effect.Target{Scope: "eu", Member: "fra", Split: true}) {
		t.Errorf("the pointer is %+v, %v", p, err)
	}
	if _, err := decodePointer(doc.With("version", value.Int(2))); !hasCode(err, errcode.UpgradeNeeded) {
		t.Errorf("a newer pointer: %v", err)
	}
	uncopied, err := decodeUncopied(value.Lazy([]byte(`{"commits":[{"commit":"v","scope":"eu"}],"expireAt":1,"version":1}`)))
	if err != nil || len(uncopied) != 1 || uncopied[0] != (uncopiedWrite{"eu", "v"}) {
		t.Errorf("the uncopied writes are %+v, %v", uncopied, err)
	}
	var confirm struct {
		request
		response
	}
	err = json.Unmarshal([]byte(`{"Kind":"confirm","Commit":"v","Former":"fra","Fate":2}`), &confirm)
	if err != nil || !confirm.isComplete() || confirm.Former != "fra" || confirm.Fate != effect.Lost {
		t.Errorf("the question about a write and its answer are %+v, %v", confirm, err)
	}
	var sent struct {
		Job job
		End txResult
	}
	if err = json.Unmarshal([]byte(`{"Job":{"Shared":true},"End":{"Uncopied":"v"}}`), &sent); err != nil || !sent.Job.Shared || sent.End.Uncopied != "v" {
		t.Errorf("the job and the end of a transaction are %+v, %v", sent, err)
	}
	var r request
	err = json.Unmarshal([]byte(`{"Kind":"run","From":{"ReplyVia":"nyc"},"Job":{"Function":{"Name":"f","Roles":[]},"Event":{"a":1},"Routing":{"Moves":1},"Key":"ab cd","Visitor":{"User":"ann"}}}`), &r)
	if err != nil || !r.isComplete() || r.From.ReplyVia != "nyc" || r.Job.Function.Roles == nil || r.Job.Key.ID != "ab" || r.Job.Visitor.User != "ann" || string(r.Job.Event) != `{"a":1}` {
		t.Errorf("the request is %+v, %v", r, err)
	}
}

func TestSalvageLeavesOutWhatOthersRedo(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	err = cmp.Or(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}), reserved.Ensure(t.Context(), f, function.Replies))
	want, before := map[clock.Stamp]bool{}, f.Seen().At(1)
	for _, record := range []struct {
		key, doc string
		redone   bool
	}{
		{"a", `{"expireAt":9999999999,"shared":true,"version":1}`, true},
		{"b", `{"expireAt":9999999999,"version":1}`, false},
		{"a-at", `{"expireAt":9999999999,"location":"fra","scope":"eu","split":false,"version":1}`, true},
		{"c", `{"expireAt":9999999999,"event":"ab","result":{"shared":true}}`, false},
	} {
		receipt, commitErr := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, function.Replies, record.key, value.Lazy([]byte(record.doc)))}})
		want[receipt.Stamp], err = record.redone, cmp.Or(err, commitErr)
	}
	_, members := f.Membership()
	got := map[clock.Stamp]bool{}
	err = cmp.Or(err, f.EachUnsent(before, func(stamp clock.Stamp, record []byte) (err error) {
		got[stamp], err = IsRedone(members, stamp, record)
		return err
	}))
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestKeysOfMarkers(t *testing.T) {
	t.Parallel()
	c, call := &api.Call{FabricName: "shop"}, compute.Invocation{Message: "input/1-0"}
	for incarnation, want := range map[catalog.Incarnation]string{0: action.ID("shop", "f", "7", "input/1-0"), 2: action.ID("shop", "f", "input/1-0")} {
		if got := markerOf(c, &Deployment{Name: "f", Created: 7, Incarnation: incarnation}, call); got != want {
			t.Errorf("incarnation %d has the marker %s, want %s", incarnation, got, want)
		}
	}
}

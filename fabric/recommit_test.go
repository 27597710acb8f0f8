package fabric_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/value"
)

// salvageFixture holds two copies of a fabric: that of a location that was evicted before it replicated its writes, and that of
// a surviving location, where the tests commit these writes again.
type salvageFixture struct {
	t                 *testing.T
	evicted, survivor *fabric.Fabric
	recommit          fabric.Recommit
}

func newSalvageFixture(t *testing.T) *salvageFixture {
	db, err := pebble.Open(t.TempDir(), pebble.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	old, err := fabric.Open(fabric.Config{Name: "test", DB: db, Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = old.Close() })
	w := &salvageFixture{t: t, evicted: old, survivor: open(t, t.TempDir())}
	w.recommit = fabric.Recommit{Fabric: w.survivor, IsSystemCollection: func(name string) bool { return strings.HasPrefix(name, "_") }}
	if err := old.Create(t.Context(), member.Change{Kind: member.Create, Origin: 2, Fabric: "test", Name: "old", Address: "a:2"}); err != nil {
		t.Fatal(err)
	}
	for _, change := range []member.Change{{Kind: member.Join, Origin: 2, Name: "old", Address: "a:2"}, {Kind: member.Evict, Origin: 2}, {Kind: member.End, Origin: 2}} {
		if err := w.survivor.AppendMember(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	w.onBoth(func(f *fabric.Fabric) {
		create(t, f, "c", map[string]value.Value{"n": parse(t, `{"type":"counter"}`)})
		spec := fabric.CollectionSpec{Name: "points", Type: fabric.DocumentCollection, Series: &series.Declaration{Keys: []string{"of"}, Time: "at", Values: []string{"v"}}}
		if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
			t.Fatal(err)
		}
	})
	return w
}

func (w *salvageFixture) onBoth(do func(f *fabric.Fabric)) { do(w.evicted); do(w.survivor) }

// parseWrites parses one write per line: "insert KEY JSON", "update KEY JSON", "increment KEY JSON", "remove KEY" or "point JSON".
func (w *salvageFixture) parseWrites(text string) (out []fabric.Write) {
	for line := range strings.Lines(text) {
		op, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, doc, _ := strings.Cut(rest, " ")
		switch op {
		case "insert":
			out = append(out, fabric.NewWrite(fabric.Insert, "c", key, parse(w.t, doc)))
		case "update":
			out = append(out, fabric.NewWrite(fabric.Update, "c", key, parse(w.t, doc)))
		case "increment":
			out = append(out, fabric.NewWrite(fabric.Increment, "c", key, parse(w.t, doc)))
		case "remove":
			out = append(out, fabric.NewWrite(fabric.Remove, "c", key, value.Value{}))
		case "point":
			out = append(out, fabric.NewWrite(fabric.Insert, "points", "", parse(w.t, rest)))
		}
	}
	return out
}

// recommitAfter commits the evicted location's transactions after the given time at the survivor, and returns their outcomes.
func (w *salvageFixture) recommitAfter(after clock.Time) (outcomes []fabric.RecommitOutcome) {
	w.t.Helper()
	err := w.evicted.EachUnsent(after, func(stamp clock.Stamp, record []byte) error {
		outcome, err := w.recommit.ReplayEntry(context.Background(), stamp, record)
		outcomes = append(outcomes, outcome)
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return outcomes
}

// conflicts lists the conflicts of refused transactions.
func (w *salvageFixture) conflicts() string {
	records, _, err := w.survivor.Conflicts(context.Background(), "", "", 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	var out strings.Builder
	for _, r := range records {
		if !strings.HasPrefix(r.Reason, "salvaged: ") {
			w.t.Errorf("a conflict with the reason %q", r.Reason)
		}
		out.WriteString(r.Key + " " + r.Path + " " + string(value.AppendJSON(nil, r.Lost.Value)) + "\n")
	}
	return out.String()
}

func TestRecommitRefusesOnlyConflictingTransactions(t *testing.T) {
	t.Parallel()
	const done, rejected = fabric.RecommitDone, fabric.RecommitRefused
	for _, c := range []struct {
		name   string
		before string   // written at both locations
		old    []string // transactions at the evicted location
		since  string   // written at the survivor
		want   []fabric.RecommitOutcome
		texts  map[string]string
		lost   []string
	}{
		{name: "new document", old: []string{`insert a {"x":1}`}, want: []fabric.RecommitOutcome{done}, texts: map[string]string{"a": `{"x":1}`}},
		{name: "another field was written", before: `insert a {"x":1,"y":1}`, old: []string{`update a {"x":2}`, `update a {"x":3}`}, since: `update a {"y":2}`,
			want: []fabric.RecommitOutcome{done, done}, texts: map[string]string{"a": `{"x":3,"y":2}`}},
		{name: "the field was written", before: `insert a {"x":1,"y":1}`, old: []string{`update a {"x":2,"y":2}`}, since: `update a {"x":3}`,
			want: []fabric.RecommitOutcome{rejected}, texts: map[string]string{"a": `{"x":3,"y":1}`}, lost: []string{`a x 2`, `a y 2`}},
		{name: "the key was taken", old: []string{"insert a {\"x\":1}\ninsert b {\"x\":1}"}, since: `insert a {"x":2}`,
			want: []fabric.RecommitOutcome{rejected}, texts: map[string]string{"a": `{"x":2}`, "b": ``}, lost: []string{`a  {"x":1}`, `b  {"x":1}`}},
		{name: "a counter", before: `insert a {"n":1}`, old: []string{`update a {"n":4}`}, since: `update a {"n":3}`,
			want: []fabric.RecommitOutcome{done}, texts: map[string]string{"a": `{"n":6}`}},
		{name: "first increments", old: []string{`increment a {"n":4,"of":"x"}`, `increment a {"n":1}`, `increment b {"n":1}`}, since: `increment a {"n":3,"of":"x"}`,
			want: []fabric.RecommitOutcome{done, done, done}, texts: map[string]string{"a": `{"n":8,"of":"x"}`, "b": `{"n":1}`}},
		{name: "a first increment with more fields", old: []string{`increment a {"n":4,"of":"x","o":{"p":"q"}}`, `increment a {"n":1}`}, since: `increment a {"n":3}`,
			want: []fabric.RecommitOutcome{done, done}, texts: map[string]string{"a": `{"n":8,"o":{"p":"q"},"of":"x"}`}},
		{name: "a first increment of another owner", old: []string{`increment a {"n":4,"of":"x"}`, `increment a {"n":1}`}, since: `increment a {"n":3,"of":"y"}`,
			want: []fabric.RecommitOutcome{rejected, rejected}, texts: map[string]string{"a": `{"n":3,"of":"y"}`}, lost: []string{`a  {"n":4,"of":"x"}`, `a n 4`}},
		{name: "what follows a refused first increment", old: []string{"increment a {\"n\":4}\ninsert b {}", `increment a {"n":1}`}, since: "increment a {\"n\":3}\ninsert b {\"w\":1}",
			want: []fabric.RecommitOutcome{rejected, done}, texts: map[string]string{"a": `{"n":4}`}, lost: []string{`a n 7`, `b  {}`}},
		{name: "a removal", before: `insert a {"x":1}`, old: []string{`remove a`}, want: []fabric.RecommitOutcome{done}, texts: map[string]string{"a": ``}},
		{name: "a removal of what was written", before: `insert a {"x":1}`, old: []string{`remove a`}, since: `update a {"x":2}`,
			want: []fabric.RecommitOutcome{rejected}, texts: map[string]string{"a": `{"x":2}`}, lost: []string{`a  null`}},
		{name: "what was removed", before: `insert a {"x":1}`, old: []string{`update a {"x":2}`}, since: `remove a`,
			want: []fabric.RecommitOutcome{rejected}, texts: map[string]string{"a": ``}, lost: []string{`a x 2`}},
		{name: "what follows a refused one", before: `insert a {"x":1}`, old: []string{"update a {\"x\":2}\ninsert b {}", `update a {"x":3}`, `update b {"z":1}`, `insert c {}`},
			since: `insert b {"w":1}`, want: []fabric.RecommitOutcome{rejected, rejected, rejected, done}, texts: map[string]string{"a": `{"x":1}`, "b": `{"w":1}`, "c": `{}`},
			lost: []string{`a x 2`, `b  {}`, `a x 3`, `b z 1`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newSalvageFixture(t)
			if c.before != "" {
				w.onBoth(func(f *fabric.Fabric) { commit(t, f, w.parseWrites(c.before)...) })
			}
			after := w.evicted.Seen().At(2)
			for _, text := range c.old {
				commit(t, w.evicted, w.parseWrites(text)...)
			}
			if c.since != "" {
				commit(t, w.survivor, w.parseWrites(c.since)...)
			}
			for i, outcome := range w.recommitAfter(after) {
				if outcome != c.want[i] {
					t.Errorf("transaction %d: %d, want %d", i, outcome, c.want[i])
				}
			}
			for key, want := range c.texts {
				if got := text(t, w.survivor, "c", key); got != want {
					t.Errorf("%s is %s, want %s", key, got, want)
				}
			}
			lost := w.conflicts()
			for _, want := range c.lost {
				if !strings.Contains(lost, want+"\n") {
					t.Errorf("not among the conflicts: %s", want)
				}
			}
			if strings.Count(lost, "\n") != len(c.lost) {
				t.Errorf("the conflicts are\n%s", lost)
			}
		})
	}
}

func TestUnsentTransactionsAreCommittedOnce(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) { commit(t, f, w.parseWrites(`insert a {"n":1}`)...) })
	after := w.evicted.Seen().At(2)
	commit(t, w.evicted, w.parseWrites("update a {\"n\":2}\npoint {\"of\":\"x\",\"at\":1000,\"v\":1}")...)
	request := fabric.Transaction{Writes: w.parseWrites(`insert b {}`), Idempotency: "request"}
	w.onBoth(func(f *fabric.Fabric) {
		if _, err := f.Commit(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	})
	for range 2 {
		if outcomes := w.recommitAfter(after); len(outcomes) != 2 || outcomes[0] != fabric.RecommitDone || outcomes[1] != fabric.RecommitSkipped {
			t.Errorf("the outcomes are %d", outcomes)
		}
	}
	if got := text(t, w.survivor, "c", "a"); got != `{"n":2}` {
		t.Errorf("a is %s, want 2: the counter was changed once", got)
	}
	v := w.survivor.View()
	defer func() { _ = v.Close() }()
	if n, err := v.Count("points"); n != 1 || err != nil {
		t.Errorf("%d points, %v; want 1", n, err)
	}
	if lost := w.conflicts(); lost != "" {
		t.Errorf("the conflicts are\n%s", lost)
	}
}

func TestUnsentCollectionsAreCreatedAgain(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	after := w.evicted.Seen().At(2)
	create(t, w.evicted, "new", nil)
	if _, _, err := w.evicted.CreateIndex(t.Context(), "new", fabric.IndexSpec{Name: "x", Type: "persistent", Fields: []string{"x"}}); err != nil {
		t.Fatal(err)
	}
	commit(t, w.evicted, fabric.NewWrite(fabric.Insert, "new", "a", parse(t, `{"x":1}`)))
	if err := w.evicted.SchemaUpdate(t.Context(), fabric.DropCollection("c")); err != nil {
		t.Fatal(err)
	}
	if outcomes := w.recommitAfter(after); !slices.Equal(outcomes, []fabric.RecommitOutcome{fabric.RecommitDone, fabric.RecommitDone, fabric.RecommitDone, fabric.RecommitRefused}) {
		t.Errorf("the outcomes are %d", outcomes)
	}
	if got := text(t, w.survivor, "new", "a"); got != `{"x":1}` {
		t.Errorf("the document is %s", got)
	}
	if c, ok := w.survivor.Collection("new"); !ok || len(c.Indexes) != 1 {
		t.Error("the new collection has no index")
	}
	if _, ok := w.survivor.Collection("c"); !ok {
		t.Error("a collection was dropped again, with what others may have written to it")
	}
}

// A location acknowledges a message of a global subscription and is evicted before that replicates. The others will redeliver
// the message, so its effects must not be salvaged.
func TestHandledMessagesAreNotCommittedAgain(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	key := fabric.PartitionKey("one", "0")
	w.onBoth(func(f *fabric.Fabric) {
		if _, err := f.CreateCollection(t.Context(), streamSpec("s", false), nil); err != nil {
			t.Fatal(err)
		}
		if err := reserved.Ensure(t.Context(), f, reserved.Partitions); err != nil {
			t.Fatal(err)
		}
	})
	term := value.Object(value.Member{Name: "term", Value: value.String("old")})
	begun, err := w.evicted.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, key, term)}})
	if err != nil {
		t.Fatal(err)
	}
	for _, tx := range []fabric.Transaction{
		{Writes: w.parseWrites(`insert result {"x":1}`), Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf("result")}},
			Positions: []fabric.PositionWrite{{Stream: "s", Partition: &fabric.PartitionWrite{Key: key, Term: "old", Checkpoint: fabric.Checkpoint{Done: clock.VectorOf(clock.Row{Origin: 2, Time: 1})}}}}},
		{Writes: w.parseWrites(`insert other {"x":1}`)},
	} {
		if _, err := w.evicted.Commit(t.Context(), tx); err != nil {
			t.Fatal(err)
		}
	}
	outcomes := w.recommitAfter(begun.Stamp.Time)
	if !slices.Contains(outcomes, fabric.RecommitDone) {
		t.Errorf("outcomes %v, want the transaction without acknowledgements to be committed", outcomes)
	}
	v := w.survivor.View()
	defer func() { _ = v.Close() }()
	messages, err := v.Count("s")
	if err != nil {
		t.Fatal(err)
	}
	_, result, err := v.Get("c", "result")
	if err != nil {
		t.Fatal(err)
	}
	_, other, err := v.Get("c", "other")
	if messages != 0 || result || !other || err != nil || w.conflicts() != "" {
		t.Errorf("%d messages, the result is there: %v, the other document: %v, %v; lost %q", messages, result, other, err, w.conflicts())
	}
}

func TestRecommitFollowsRenamedCollection(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.recommit.IsSystemCollection = func(string) bool { return false }
	after := w.evicted.Seen().At(2)
	commit(t, w.evicted, w.parseWrites(`insert a {"x":1}`)...)
	commit(t, w.evicted, w.parseWrites(`insert b {"x":1}`)...)
	commit(t, w.survivor, w.parseWrites(`insert b {"x":2}`)...)
	if _, err := w.survivor.MoveCollections(t.Context(), func(_ *fabric.View, c *fabric.Collection) (bool, error) { return c.Name == "c", nil }); err != nil {
		t.Fatal(err)
	}
	create(t, w.survivor, "c", nil)
	w.recommitAfter(after)
	if moved, other := text(t, w.survivor, "_moved_c", "a"), text(t, w.survivor, "c", "a"); moved != `{"x":1}` || other != "" {
		t.Errorf("the moved collection has %q, the one that took its name %q", moved, other)
	}
	if records, _, err := w.survivor.Conflicts(t.Context(), "", "", 10); err != nil || len(records) != 1 || records[0].Collection != "_moved_c" {
		t.Errorf("conflicts %+v, %v, want one of the moved collection", records, err)
	}
}

func TestRecommitRefusesShadowedCollection(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]string{"c": `insert a {"x":1}`, "points": `point {"of":"x","at":1000,"v":1}`} {
		w := newSalvageFixture(t)
		after := w.evicted.Seen().At(2)
		commit(t, w.evicted, w.parseWrites(write)...)
		// ExtraMovedTo renames the local collection, so both have one name, as after a concurrent creation at another location.
		spec := fabric.CollectionSpec{Name: "here", Type: fabric.DocumentCollection, Local: true, Extra: map[string]string{schema.ExtraMovedTo: name}}
		if err := w.survivor.SchemaUpdate(t.Context(), fabric.CreateCollection(spec, nil)); err != nil {
			t.Fatal(err)
		}
		if outcomes := w.recommitAfter(after); !slices.Equal(outcomes, []fabric.RecommitOutcome{fabric.RecommitRefused}) || w.conflicts() == "" {
			t.Errorf("%s: outcomes %v, conflicts %q, want a refusal", name, outcomes, w.conflicts())
		}
	}
}

// move renames a collection to _moved_NAME.
func (w *salvageFixture) move(f *fabric.Fabric, name string) {
	w.t.Helper()
	if _, err := f.MoveCollections(w.t.Context(), func(_ *fabric.View, c *fabric.Collection) (bool, error) { return c.Name == name, nil }); err != nil {
		w.t.Fatal(err)
	}
}

func TestRecommitCreatesIndexInRenamedCollection(t *testing.T) {
	t.Parallel()
	for _, system := range []string{"", "c"} { // the system may have taken the old name
		w := newSalvageFixture(t)
		w.recommit.IsSystemCollection = func(name string) bool { return name == system }
		after := w.evicted.Seen().At(2)
		if _, _, err := w.evicted.CreateIndex(t.Context(), "c", fabric.IndexSpec{Name: "x", Type: "persistent", Fields: []string{"x"}}); err != nil {
			t.Fatal(err)
		}
		w.onBoth(func(f *fabric.Fabric) { w.move(f, "c") })
		create(t, w.survivor, "c", nil)
		w.recommitAfter(after)
		moved, _ := w.survivor.Collection("_moved_c")
		other, _ := w.survivor.Collection("c")
		if len(moved.Indexes) != 1 || len(other.Indexes) != 0 || w.conflicts() != "" {
			t.Errorf("system name %q: the moved collection has %d indexes, the other %d; conflicts %q", system, len(moved.Indexes), len(other.Indexes), w.conflicts())
		}
	}
}

// beforeCommit runs a function when Fabric.Commit looks up its trace, which it does before it prepares the writes.
type beforeCommit struct {
	context.Context
	run func()
}

func (c beforeCommit) Value(key any) any {
	c.run()
	return c.Context.Value(key)
}

func TestRecommitDetectsCollectionReplacedAfterPlanning(t *testing.T) {
	t.Parallel()
	for _, want := range []fabric.RecommitOutcome{fabric.RecommitDone, fabric.RecommitRefused} {
		w := newSalvageFixture(t)
		after := w.evicted.Seen().At(2)
		commit(t, w.evicted, w.parseWrites(`insert a {"x":1}`)...)
		ctx := beforeCommit{t.Context(), sync.OnceFunc(func() {
			if want == fabric.RecommitDone {
				w.move(w.survivor, "c")
			} else if err := w.survivor.SchemaUpdate(t.Context(), fabric.DropCollection("c")); err != nil {
				t.Error(err)
			}
			create(t, w.survivor, "c", nil)
		})}
		var got fabric.RecommitOutcome
		err := w.evicted.EachUnsent(after, func(stamp clock.Stamp, record []byte) (err error) {
			got, err = w.recommit.ReplayEntry(ctx, stamp, record)
			return err
		})
		if other := text(t, w.survivor, "c", "a"); got != want || err != nil || other != "" {
			t.Errorf("outcome %d, %v, want %d; the collection that took the name has %q", got, err, want, other)
		}
		if want == fabric.RecommitDone && text(t, w.survivor, "_moved_c", "a") != `{"x":1}` {
			t.Error("the moved collection lacks the document")
		}
	}
}

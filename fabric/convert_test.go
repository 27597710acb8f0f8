package fabric_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/value"
)

// downgradeIndexes rewrites a collection's index entries in the old format, which rounded integers beyond 2^53.
func (r *replica) downgradeIndexes(collection string) {
	r.t.Helper()
	keys, b := layout.NewKeys(3), r.db.NewBatch()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	c, _ := v.Collection(collection)
	for i := range c.Indexes {
		space := keys.IndexSpace(nil, c.Indexes[i].Number)
		b.DeleteRange(space, layout.End(space))
	}
	err := v.Each(collection, "", false, func(d fabric.Document) bool {
		doc, err := d.Value()
		if err != nil {
			r.t.Fatal(err)
		}
		for i := range c.Indexes {
			x := &c.Indexes[i]
			for _, entry := range index.OlderEntries(x, doc, d.Key) {
				holder := ""
				if x.Unique {
					holder = d.Key
				}
				b.Set(append(keys.IndexSpace(nil, x.Number), entry...), []byte(holder))
			}
		}
		return true
	})
	if err != nil {
		r.t.Fatal(err)
	}
	if _, err := r.db.Apply(b); err != nil {
		r.t.Fatal(err)
	}
	r.rewriteVersions(3)
}

// rewriteVersions overwrites the stored format version of all indexes, and reopens the replica.
func (r *replica) rewriteVersions(version byte) {
	r.t.Helper()
	b, states := r.db.NewBatch(), layout.NewKeys(3).State(layout.StateIndex)
	it, err := r.db.Scan(states, layout.End(states))
	if err != nil {
		r.t.Fatal(err)
	}
	for it.Next() {
		record := slices.Clone(it.Value())
		record[4] = version
		b.Set(slices.Clone(it.Key()), record)
	}
	_ = it.Close()
	if _, err := r.db.Apply(b); err != nil {
		r.t.Fatal(err)
	}
	if err := r.db.Sync(); err != nil {
		r.t.Fatal(err)
	}
	r.open()
	r.renew()
}

func valueIndexes() []fabric.IndexSpec {
	return []fabric.IndexSpec{
		{Name: "n", Type: "persistent", Fields: []string{"n"}, Unique: true, Sparse: true},
		{Name: "tags", Type: "persistent", Fields: []string{"tags[*]"}, Deduplicate: true},
		{Name: "both", Type: "persistent", Fields: []string{"small", "n"}},
		{Name: "small", Type: "persistent", Fields: []string{"small"}},
	}
}

// TestEntriesOfRoundedIntegersAreConverted writes to old-format indexes during their conversion, and compares the result with rebuilt indexes.
func TestEntriesOfRoundedIntegersAreConverted(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		r := newReplica(t, "one", rapid.Uint64().Draw(rt, "seed"))
		r.found()
		r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Local: true}, nil))
		var x fabric.Index
		for _, spec := range valueIndexes() {
			r.mustSchema(fabric.CreateIndex("c", spec, &x))
		}
		number := rapid.SampledFrom([]string{`1`, `null`, `"t"`, `369553424691494912`, `369553424691494913`, `369553424691494914`, `-9007199254740993`,
			`-9007199254740992`, `18446744073709551615`, `18446744073709551616`, `[9007199254740993]`})
		distinct := rapid.SampledFrom([]string{`1`, `null`, `369553424691494913`, `-9007199254740993`, `18446744073709551615`, `[9007199254740993]`}) // even when rounded to doubles
		key := rapid.SampledFrom([]string{"a", "b", "c", "d", "e"})
		step := func(n *rapid.Generator[string]) {
			if rapid.IntRange(0, 4).Draw(rt, "step") == 0 {
				r.write(fabric.NewWrite(fabric.Remove, "c", key.Draw(rt, "key"), value.Null()))
				return
			}
			doc := fmt.Sprintf(`{"n":%s,"tags":[%s,%s],"small":%d}`, n.Draw(rt, "n"), number.Draw(rt, "tag"), number.Draw(rt, "tag"), rapid.IntRange(0, 2).Draw(rt, "small"))
			r.write(fabric.NewWrite(fabric.Upsert, "c", key.Draw(rt, "key"), parse(t, doc)))
		}
		for range rapid.IntRange(1, 8).Draw(rt, "before") {
			step(distinct)
		}
		r.downgradeIndexes("c")
		if !r.index("small").Ready {
			rt.Fatal("an index without large integers has to be converted")
		}
		for range rapid.IntRange(0, 5).Draw(rt, "meanwhile") {
			step(number)
		}
		r.upkeep()
		for _, spec := range valueIndexes() {
			was := r.index(spec.Name)
			converted := r.entriesOf(was.Number)
			r.mustSchema(fabric.DropIndex("c", spec.Name, &x))
			r.mustSchema(fabric.CreateIndex("c", spec, &x))
			r.upkeep()
			if anew := r.entriesOf(r.index(spec.Name).Number); !was.Ready || !slices.Equal(converted, anew) {
				rt.Fatalf("index %s, ready %v: converted %q, made anew %q", spec.Name, was.Ready, converted, anew)
			}
		}
	})
}

// TestUniqueIndexIsEnforcedDuringConversion checks that a unique index under conversion accepts adjacent large integers and refuses duplicates,
// in one-shot and interactive transactions.
func TestUniqueIndexIsEnforcedDuringConversion(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "one", 3)
	r.found()
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Local: true}, nil))
	var x fabric.Index
	r.mustSchema(fabric.CreateIndex("c", valueIndexes()[0], &x))
	r.must(write(t, fabric.Insert, "c", "a", `{"n":369553424691494913}`), write(t, fabric.Insert, "c", "b", `{"n":9007199254740993}`))
	r.downgradeIndexes("c")
	if r.index("n").Ready {
		t.Fatal("the index is ready before it is converted")
	}
	refuses := func(doc string) {
		t.Helper()
		w := write(t, fabric.Insert, "c", "other", doc)
		if _, err := r.try(fabric.Transaction{Writes: []fabric.Write{w}}); fabric.CodeOf(err) != fabric.UniqueViolated {
			t.Errorf("%s: %v", doc, err)
		}
		tx := r.core.BeginTx(r.wall, fabric.TxOptions{})
		if _, err := tx.Write(w); fabric.CodeOf(err) != fabric.UniqueViolated {
			t.Errorf("%s in a transaction of several steps: %v", doc, err)
		}
		if err := tx.Rollback(); err != nil {
			t.Error(err)
		}
	}
	refuses(`{"n":369553424691494913}`)
	r.must(write(t, fabric.Insert, "c", "c", `{"n":369553424691494914}`))
	refuses(`{"n":369553424691494914}`)
	r.must(write(t, fabric.Update, "c", "b", `{"n":9007199254740992}`))
	r.must(write(t, fabric.Insert, "c", "d", `{"n":9007199254740993}`)) // b has given it up
	r.must(write(t, fabric.Remove, "c", "a", ``), write(t, fabric.Insert, "c", "e", `{"n":369553424691494913}`))
	r.crash()
	r.upkeep()
	refuses(`{"n":369553424691494913}`)
	refuses(`{"n":9007199254740993}`)
	holders := make([]string, 0, 4)
	for _, entry := range r.entriesOf(r.index("n").Number) {
		_, holder, _ := strings.Cut(entry, "=")
		holders = append(holders, holder)
	}
	if !r.index("n").Ready || !slices.Equal(holders, []string{"b", "d", "e", "c"}) {
		t.Errorf("ready %v, in order of the values: %q", r.index("n").Ready, holders)
	}
}

// TestIndexesInSnapshots checks that indexes from a snapshot are ready, unless the snapshot was installed by a release without
// a version per index type.
func TestIndexesInSnapshots(t *testing.T) {
	t.Parallel()
	one, two := newReplica(t, "one", 1), newReplica(t, "two", 2)
	one.found()
	one.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	var x fabric.Index
	one.mustSchema(fabric.CreateIndex("c", valueIndexes()[3], &x))
	one.must(write(t, fabric.Insert, "c", "a", `{"small":369553424691494913}`))
	one.join(two)
	if !two.index("small").Ready {
		t.Fatal("the index has to be filled again")
	}
	number := two.index("small").Number
	want := two.entriesOf(number)
	two.rewriteVersions(index.ToSnapshot(index.Version("persistent")))
	if two.index("small").Ready {
		t.Fatal("an index that another release maintained counts as ready")
	}
	two.upkeep()
	if got := two.entriesOf(number); !two.index("small").Ready || !slices.Equal(got, want) {
		t.Fatalf("ready %v, entries %q, want %q", two.index("small").Ready, got, want)
	}
}

package fabric_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestLargeCollectionIsTruncatedInBatches(t *testing.T) {
	t.Parallel()
	f := openOn(t, memory.New(memory.Options{}), fabric.Limits{TruncateBytes: 2000})
	create(t, f, "docs", nil)
	for i := range 10 {
		commit(t, f, write(t, fabric.Insert, "docs", fmt.Sprint(i), `{"v":"`+strings.Repeat("x", 500)+`"}`))
	}
	if err := f.Truncate(t.Context(), "docs"); err != nil {
		t.Fatal(err)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	if n, err := v.Count("docs"); n != 0 || err != nil {
		t.Errorf("%d documents are left: %v", n, err)
	}
}

// The last document of a strong collection is at a location that cannot be reached at first.
func TestTruncationOfAStrongCollectionIsAtomic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		commit(t, fra.Fabric, numberedWrites(t, 600, `{"n":%d}`)...)
		timedCommit(t, syd, write(t, fabric.Insert, "c", "last", `{}`))
		time.Sleep(time.Second)
		syd.partitioned.Store(true)
		if err := fra.Truncate(t.Context(), "c"); fabric.CodeOf(err) != fabric.HomeUnreachable || countOf(t, fra.Fabric, "c") != 601 {
			t.Errorf("%d documents are left: %v", countOf(t, fra.Fabric, "c"), err)
		}
		syd.partitioned.Store(false)
		if sizes := truncationCommits(t, syd.Fabric); !slices.Equal(sizes, []int{601}) {
			t.Errorf("the transactions remove %v documents", sizes)
		}
	})
}

func TestTruncationWithEventsIsAtomic(t *testing.T) {
	t.Parallel()
	f := inMemory(t, fabric.Limits{})
	noError(t, errorOf(f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: 2, Events: true}, nil)))
	commit(t, f, numberedWrites(t, 600, `{"n":%d}`)...)
	if sizes := truncationCommits(t, f); !slices.Equal(sizes, []int{600}) || countOf(t, f, "c:events") != 1200 {
		t.Errorf("the transactions remove %v documents, and there are %d events", sizes, countOf(t, f, "c:events"))
	}
}

func TestTruncationInSeveralTransactionsIsReportedOrRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		documents              int
		events, atomic         bool
		wantSplit, wantRefusal bool
	}{
		{documents: 0, events: true, atomic: true},
		{documents: 20, events: true},
		{documents: 20, events: true, atomic: true},
		{documents: 21, events: true, wantSplit: true},
		{documents: 21, events: true, atomic: true, wantRefusal: true},
		{documents: 21, atomic: true},
	} {
		f := inMemory(t, fabric.Limits{Writes: 20})
		noError(t, errorOf(f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: 2, Events: c.events}, nil)))
		for i := range c.documents {
			commit(t, f, put(t, "c", fmt.Sprint(i), `{}`))
		}
		split, err := f.TruncateChecked(t.Context(), "c", c.atomic)
		left := countOf(t, f, "c")
		if split != c.wantSplit || c.wantRefusal && (fabric.CodeOf(err) != fabric.TooLarge || left != 21) || !c.wantRefusal && (err != nil || left != 0) {
			t.Errorf("%+v: split %v, %d documents are left: %v", c, split, left, err)
		}
	}
}

// truncationCommits truncates c, and returns the number of documents in each of the transactions.
func truncationCommits(t *testing.T, f *fabric.Fabric) (sizes []int) {
	now, _ := fabric.ParseToken("now")
	feed, err := f.Changes(now, "c")
	noError(t, err)
	noError(t, f.Truncate(t.Context(), "c"))
	for {
		m, found, err := feed.Poll()
		if noError(t, err); !found {
			return sizes
		}
		if len(m.Changes) > 0 {
			sizes = append(sizes, len(m.Changes))
		}
	}
}

func countOf(t *testing.T, f *fabric.Fabric, collection string) int64 {
	v := f.View()
	n, err := v.Count(collection)
	noError(t, errors.Join(err, v.Close()))
	return n
}

// A ring exceeds a transaction, and so do the referrers of its first document. A schema stops the truncation near the end of the ring.
func TestInterruptedTruncationOfCyclesKeepsReferences(t *testing.T) {
	t.Parallel()
	const first, last = 100, 159
	f := inMemory(t, fabric.Limits{Writes: 20})
	noError(t, errorOf(f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: 2, Events: true, Extra: referenceOptions("next->c", "head->c")}, nil)))
	for i := last; i >= first; i-- {
		commit(t, f, put(t, "c", fmt.Sprint(i), `{}`))
	}
	for i := first; i <= last; i++ {
		n := 1
		if i == 150 {
			n = -1
		}
		commit(t, f, put(t, "c", fmt.Sprint(i), fmt.Sprintf(`{"n":%d,"head":"%d","next":"%d"}`, n, first, first+(i-first+59)%60)))
	}
	setSchema := func(text string) {
		noError(t, f.SchemaUpdate(t.Context(), fabric.SetProperties("c", fabric.Properties{Extra: map[string]string{schema.ExtraSchema: text}})))
	}
	setSchema(`{"level":"strict","rule":{"properties":{"n":{"minimum":0}}}}`)
	err := f.Truncate(t.Context(), "c")
	if fabric.CodeOf(err) != fabric.SchemaViolated || !strings.Contains(err.Error(), fmt.Sprintf("stopped after %d documents", 60-countOf(t, f, "c"))) {
		t.Fatal(err)
	}
	for i := first + 1; i <= last; i++ {
		doc, hasNext := text(t, f, "c", fmt.Sprint(i)), text(t, f, "c", fmt.Sprint(i-1)) != ""
		if doc != "" && (strings.Contains(doc, `"head":null`) || strings.Contains(doc, `"next":null`) == hasNext) {
			t.Errorf("%d is %s, and its next one exists: %v", i, doc, hasNext)
		}
	}
	cleared, _, err := f.Conflicts(t.Context(), "c", "", 100)
	noError(t, err)
	for i := first + 1; i <= last; i++ {
		isKept := slices.ContainsFunc(cleared, func(c fabric.ConflictRecord) bool {
			return c.Key == fmt.Sprint(i) && c.Path == "next" && c.Reason == "truncated" && c.Lost.Value.Str() == fmt.Sprint(i-1)
		})
		if doc := text(t, f, "c", fmt.Sprint(i)); len(cleared) == 0 || isKept != strings.Contains(doc, `"next":null`) {
			t.Fatalf("%d is %s, and the conflicts are %+v", i, doc, cleared)
		}
	}
	setSchema("")
	if err := f.Truncate(t.Context(), "c"); err != nil || countOf(t, f, "c") != 0 {
		t.Errorf("%d documents are left: %v", countOf(t, f, "c"), err)
	}
	if cleared, _, err := f.Conflicts(t.Context(), "c", "", 100); len(cleared) > 0 || err != nil {
		t.Errorf("the empty collection has the conflicts %+v: %v", cleared, err)
	}
}

// A schema that forbids null shows whether the truncation changes the documents before it removes them.
func TestTruncationLeavesSelfReferencesUnchanged(t *testing.T) {
	t.Parallel()
	f := openOn(t, memory.New(memory.Options{}), fabric.Limits{TruncateBytes: 2000, Writes: 1300})
	options := referenceOptions("boss->staff")
	options[schema.ExtraSchema] = `{"level":"strict","rule":{"properties":{"boss":{"type":"string"}}}}`
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "staff", Type: 2, Events: true, Extra: options}, nil); err != nil {
		t.Fatal(err)
	}
	writes := []fabric.Write{put(t, "staff", "0", `{"boss":"600"}`)} // a cycle of 601, and a chain that leads to it
	for i := 1; i < 1300; i++ {
		writes = append(writes, put(t, "staff", fmt.Sprint(i), fmt.Sprintf(`{"boss":"%d"}`, i-1)))
	}
	commit(t, f, writes...)
	var pairs []fabric.Write // together with the long cycle, they exceed a transaction
	for i := range 1000 {
		pairs = append(pairs, put(t, "staff", fmt.Sprint("p", i), fmt.Sprintf(`{"boss":"p%d"}`, 999-i)))
	}
	commit(t, f, pairs...)
	if err := f.Truncate(t.Context(), "staff"); err != nil {
		t.Fatal(err)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	if n, err := v.Count("staff"); n != 0 || err != nil {
		t.Errorf("%d documents are left: %v", n, err)
	}
}

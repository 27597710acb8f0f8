package fabric_test

import (
	"fmt"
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

// A truncation that cannot reach the owning location (home) of the last document reports how many it has removed.
func TestFailedTruncationReportsProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		var writes []fabric.Write
		for i := range 500 {
			writes = append(writes, write(t, fabric.Insert, "c", fmt.Sprint(i), `{}`))
		}
		commit(t, all[0].Fabric, writes...)
		timedCommit(t, all[1], write(t, fabric.Insert, "c", "last", `{}`))
		time.Sleep(time.Second)
		all[1].partitioned.Store(true)
		if err := all[0].Truncate(t.Context(), "c"); fabric.CodeOf(err) != fabric.HomeUnreachable || !strings.Contains(err.Error(), "stopped after 500 documents") {
			t.Error(err)
		}
	})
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

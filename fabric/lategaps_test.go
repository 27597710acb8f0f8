package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

func TestGapKeepsTheLogsWhileItsCollectionExists(t *testing.T) {
	t.Parallel()
	a, _, all := pair(t)
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: fabric.LateWritesCollection, Type: 2, System: true}, nil))
	a.mustSchema(fabric.SetProperties("docs", fabric.Properties{Extra: map[string]string{schema.ExtraVersions: `{"migrated":true}`}}))
	docs := a.collectionNamed("docs")
	a.must(write(t, fabric.Insert, fabric.LateWritesCollection, fabric.GapPrefix+fabric.LateWrites{Of: docs}.Prefix()+"2:1", `{}`))
	trims := func() bool {
		agree(all)
		before := a.core.Counters().Trimmed
		pass(all, 120_000)
		agree(all)
		return a.core.Counters().Trimmed > before
	}
	if trims() {
		t.Error("the logs were trimmed beside an open gap")
	}
	a.mustSchema(fabric.DropCollection("docs"))
	if !trims() {
		t.Error("the gap of a dropped collection keeps the logs")
	}
}

func TestWatchKeepsTheLogsAndConflicts(t *testing.T) {
	t.Parallel()
	a, b, all := pair(t)
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: fabric.LateWritesCollection, Type: 2, System: true}, nil))
	a.must(write(t, fabric.Insert, fabric.LateWritesCollection, fabric.WatchPrefix+"1", `{}`))
	a.must(write(t, fabric.Insert, "docs", "k", `{"n":1}`))
	b.must(write(t, fabric.Insert, "docs", "k", `{"n":2}`))
	check := func(wantKept bool) {
		t.Helper()
		agree(all)
		before := a.core.Counters().Trimmed
		pass(all, 120_000)
		agree(all)
		conflicts, _, err := a.core.Conflicts("docs", "", 10)
		if hasLogs := a.core.Counters().Trimmed == before; err != nil || hasLogs != wantKept || len(conflicts) > 0 != wantKept {
			t.Errorf("logs kept: %v, want %v; conflicts: %v, %v", hasLogs, wantKept, conflicts, err)
		}
	}
	check(true)
	a.must(fabric.Write{Op: fabric.Remove, Collection: fabric.LateWritesCollection, Key: fabric.WatchPrefix + "1"})
	check(false)
}

package planned_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/query/querytest/planned"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Spilling changes no result, not even an order that the query leaves open.
func TestRandomQueriesSpill(t *testing.T) {
	t.Parallel()
	config := spill.Config{Folder: &spool.Folder{Path: t.TempDir()}, Quota: 1 << 30}
	var spilling spill.Counts // queries by operator
	n := 0
	engine := func(ctx context.Context, store rows.Store, text string, bind map[string]value.Value) querytest.Outcome {
		n++
		var spilled spill.Counts
		before := store.(*memory.Data).Clone()
		got := planned.Run(ctx, store, text, bind, planned.Options{WorkMemory: 512 << (n % 3 * 3), Spill: config, Spilled: &spilled})
		if spilled.Total() == 0 && got.Err == nil {
			return got
		}
		for operator, bytes := range spilled {
			spilling[operator] += min(bytes, 1)
		}
		want := planned.Run(ctx, before, text, bind, planned.Options{})
		if fmt.Sprint(got.Err) != fmt.Sprint(want.Err) || !slices.EqualFunc(got.Rows, want.Rows, value.Identical) {
			t.Errorf("%s\nspilled:   %v, %v\nin memory: %v, %v", text, got.Rows, got.Err, want.Rows, want.Err)
		}
		return got
	}
	faults, err := querytest.Trial{Seed: *seed, Queries: *queries / 5, Engine: engine, Most: *most}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		t.Errorf("%s", f)
	}
	for name, operator := range map[string]spill.Operator{"sort": spill.Sort, "group": spill.Group, "DISTINCT": spill.Distinct, "join": spill.Join} {
		if t.Logf("a %s spilled in %d queries", name, spilling[operator]); spilling[operator] < int64(*queries/1000) {
			t.Errorf("a %s spills too rarely", name)
		}
	}
}

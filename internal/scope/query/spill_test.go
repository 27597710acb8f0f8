package query_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

func TestPartsSpill(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.engine = query.New(query.Config{Clock: env.RealClock(), SpillFolder: &spool.Folder{Path: t.TempDir()}})
	for text, limit := range map[string]int64{
		// A shard would not spill if it had the whole limit to itself.
		`FOR c IN clicks LET pad = REPEAT(c.user, 20000) FOR i IN 1..20 SORT i % 7, c._key, LENGTH(pad) RETURN [c._key, i, LENGTH(pad), LEFT(pad, 1)]`: 4 << 20,
		// The final part spills, also outside the shards.
		`FOR c IN clicks FOR i IN 1..20 COLLECT k = i % 10 INTO g = [c._key, REPEAT(i, 20000)] RETURN [k, g[*][0]]`: 2 << 20,
	} {
		want, run := p.result(p.run(text, query.Options{})), p.run(text, query.Options{MemoryLimit: limit})
		spilled := run.Stats().SpilledBytes
		if got := p.result(run); spilled == 0 || !slices.EqualFunc(got, want, value.Identical) {
			t.Errorf("%s spilled %d bytes\ngot  %v\nwant %v", text, spilled, got, want)
		}
	}
}

func TestOutsidersDoNotSpill(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.engine = query.New(query.Config{Clock: env.RealClock(), SpillFolder: &spool.Folder{Path: t.TempDir()}})
	const group = ` FOR i IN 1..20 COLLECT k = i % 10 INTO g = [c._key, REPEAT(i, 20000)] RETURN [k, g[*][0]]`
	for _, member := range []bool{false, true} {
		for i := range p.regions {
			p.regions[i].Member = member || p.regions[i].Name != "us"
		}
		for _, source := range []string{
			`FOR c IN customers`,
			`FOR d IN customers FOR c IN customers FILTER c._key == d.friend`,
			`FOR n IN 1..5 LET c = DOCUMENT(NOOPT("customers/us:bob"))`,
		} {
			run, err := p.start(t.Context(), source+group, query.Options{MemoryLimit: 2 << 20}, false)
			if err == nil {
				p.result(run)
			}
			if member != (err == nil) || err != nil && !strings.Contains(err.Error(), "outside a region") {
				t.Errorf("member %v, %s: %v", member, source, err)
			}
		}
	}
}

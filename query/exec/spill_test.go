package exec_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// expectSpill compares a run whose memory is too small with one without a limit.
func expectSpill(t *testing.T, text string, operator spill.Operator, c exec.Config) {
	t.Helper()
	p := compiled(t, c.Snapshot, text, c.Workers > 1)
	want := all(t, p, exec.Config{Snapshot: c.Snapshot})
	c.Spill = spill.Config{Folder: &spool.Folder{Path: t.TempDir()}, Quota: cmp.Or(c.Spill.Quota, 16<<20)}
	r := p.Start(c)
	defer r.Close()
	got, _, err := r.Values(t.Context(), 1<<20)
	if err != nil || !slices.EqualFunc(got, want, func(v value.Value, text string) bool { return v.String() == text }) {
		t.Errorf("%s: %v; the %d rows differ from the %d in memory", text, err, len(got), len(want))
	}
	if r.Spilled()[operator] == 0 {
		t.Errorf("%s: spilled %v", text, r.Spilled())
	}
	if space := (&spill.Space{Config: c.Spill}); !space.Available(c.Spill.Quota) {
		t.Errorf("%s: files are left", text)
	}
}

func TestSpillingKeepsRowsAndOrder(t *testing.T) {
	t.Parallel()
	s := snapshot(t, documents(t, 1000, &rows.Index{Name: "byB", Type: rows.Persistent, Fields: memory.Fields("b")}))
	for operator, texts := range map[spill.Operator][]string{
		spill.Sort: {
			"FOR d IN c SORT d.a DESC RETURN d",
			"FOR d IN c SORT d.a LIMIT 5, 700 RETURN d",
			"FOR d IN c FILTER d.b > '' SORT d.b, d.a LIMIT 500 RETURN d",
			"LET list = NOOPT(1..20) FOR d IN c LET x = NOOPT({d, e: [d.t, {}, '', true, false, null]}) SORT d.a RETURN [x, list[d.a]]",
			"FOR i IN 1..3 RETURN (FOR d IN c SORT d.n % (i + 1) LIMIT 600, 2 RETURN [i, d.n])",
		},
		spill.Group: {
			"FOR d IN c COLLECT k = d.n * 37 % 701 WITH COUNT INTO n FILTER n > 1 RETURN [k, n]",
			"FOR d IN c COLLECT k = d.n * 37 % 301 AGGREGATE s = SUM(d.n), p = PUSH(d.n), m = MAX(d.b) SORT null RETURN [k, s, p, m]",
			"FOR d IN c COLLECT k = d.n * 7 % 50 INTO g SORT k % 3 RETURN g",
			"FOR i IN 1..2 RETURN (FOR d IN c COLLECT k = [-d.n * i] SORT null LIMIT 500, 2 RETURN [i, k])",
		},
		spill.Distinct: {"FOR d IN c RETURN DISTINCT d.n < 900 ? [d.n * 37 % 801] : [d.n * 37 % 801, null]"},
		spill.Join: {
			"FOR d IN c FOR e IN c FILTER e.n == d.o.p.q RETURN [d, e]",
			"FOR d IN c LIMIT 15 FOR e IN c FILTER e.a == d.n RETURN [d.n, e]",
		},
	} {
		for _, text := range texts {
			expectSpill(t, text, operator, exec.Config{Snapshot: s, Memory: 96 << 10, WorkMemory: 32 << 10})
		}
	}
}

func TestParallelGroupsSpill(t *testing.T) {
	t.Parallel()
	expectSpill(t, "FOR d IN c COLLECT k = d.n % 1500 AGGREGATE s = SUM(d.n), u = UNIQUE(d.a) RETURN [k, s, u]", spill.Group,
		exec.Config{Snapshot: snapshot(t, documents(t, 4096)), Memory: 1 << 20, WorkMemory: 256 << 10, Workers: 3})
}

// The rows exceed the quota, and their groups take a fraction of it.
func TestSpilledFilesGrowWithGroupsAndNotWithRows(t *testing.T) {
	t.Parallel()
	key := "CONCAT(d.n * 37 % 61, '" + strings.Repeat("k", 500) + "')"
	c := exec.Config{Snapshot: snapshot(t, documents(t, 4096)), Memory: 384 << 10, WorkMemory: 32 << 10, Spill: spill.Config{Quota: 1200 << 10}}
	expectSpill(t, "FOR d IN c RETURN DISTINCT "+key, spill.Distinct, c)
	c.WorkMemory = 64 << 10
	expectSpill(t, "FOR d IN c COLLECT k = "+key+" WITH COUNT INTO n SORT null RETURN [k, n]", spill.Group, c)
	c.Workers, c.WorkMemory = 2, 128<<10
	expectSpill(t, "FOR d IN c COLLECT k = "+key+` AGGREGATE n = COUNT(d), s = SUM(d.n / 7), w = SUM(d.n == 50 ? 'x' : 1), a = AVG(d.n), v = VARIANCE(d.n),
		l = MIN(d.n), h = MAX(d.b), u = UNIQUE(d.n % 3), q = COUNT_DISTINCT(FLOOR(d.n / 1000)), x = BIT_XOR(d.n == 51 ? 'x' : d.n), f = FIRST(d.b, d.n)
		RETURN [k, n, s, w, a, v, l, h, u, q, x, f]`, spill.Group, c)
}

// These values change if a saved state is rounded or parsed again, or if rows change places.
func TestCombinedGroupsLoseNothing(t *testing.T) {
	t.Parallel()
	expectSpill(t, `FOR d IN c LET x = [1e300, 0.1, -1e300, 9007199254740993, 1e-300, 9223372036854775807, -3][d.n % 7], tie = d.n % 2 ? [1] : [1, null]
		COLLECT k = CONCAT(d.n * 37 % 61, '`+strings.Repeat("k", 500)+`')
		AGGREGATE s = SUM(x), b = SUM(d.big), a = AVG(x), v = STDDEV(1e9 + d.n / 3), l = MIN(tie), u = UNIQUE(tie), z = SUM(d.none), o = BIT_AND(d.none),
			f = FIRST(d.n, '0000-01-01T00:00:00Z'), e = LAST(-d.n, '9999-12-31T23:59:59.999Z')
		SORT null RETURN [k, s, b, a, v, l, u, z, o, f, e]`, spill.Group,
		exec.Config{Snapshot: snapshot(t, documents(t, 61*49)), Memory: 384 << 10, WorkMemory: 64 << 10, Spill: spill.Config{Quota: 1200 << 10}})
}

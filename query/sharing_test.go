package query_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// doublings defines a as the result of 48 steps from a first value. Each step has its predecessor in place of every #.
func doublings(first, step string) string {
	text := "LET a0 = " + first
	for i := range 48 {
		text += fmt.Sprintf(" LET a%d = %s", i+1, strings.ReplaceAll(step, "#", fmt.Sprint("a", i)))
	}
	return text + " LET a = a48 "
}

// repeated lists an expression n times, with its position in place of every #.
func repeated(expression string, n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = strings.ReplaceAll(expression, "#", fmt.Sprint(i))
	}
	return strings.Join(list, ", ")
}

// longText defines s, a text of 1 MB, and big, which shares it 200 times and so is just small enough to be built.
var longText = `LET s = NOOPT(REPEAT("x", 1000000)) LET big = [` + repeated("s", 200) + `] `

// encodingScripts encodes the arguments of each call, as the JavaScript engine does.
type encodingScripts struct{}

func (encodingScripts) Find(context.Context, string) error { return nil }

func (encodingScripts) Call(_ context.Context, _ string, arguments []value.Value) ([]byte, error) {
	return fmt.Append(nil, len(value.Array(arguments...).String())), nil
}

// tooLarge wants a query to end with error 32 because of the size of a value, and not later for the memory that it has filled.
func (b *bed) tooLarge(text string) {
	b.Helper()
	r := b.request(text)
	r.Scripts = encodingScripts{}
	if e := b.refused(r, query.NumberResource); !strings.Contains(e.Message, "larger than 256 MiB") {
		b.Errorf("...%s: %v", text[max(0, len(text)-80):], e)
	}
}

func TestDoubledValueReachesNoConsumer(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(3, 1)
	for _, first := range []string{`1`, `NOOPT(1)`, `FIRST(FOR d IN c RETURN d)`} {
		for _, consumer := range []string{
			`RETURN a`,
			`FOR d IN c RETURN {d, a}`,
			`FOR d IN c SORT [d.n, a] RETURN d.n`,
			`FOR d IN c SORT d.n DESC LIMIT 1 RETURN [d.n, a]`,
			`FOR d IN c RETURN DISTINCT [d.n, a]`,
			`FOR d IN c COLLECT k = [d.n, a] RETURN LENGTH(k)`,
			`FOR d IN c COLLECT k = d.n INTO g = a RETURN g`,
			`FOR d IN c COLLECT AGGREGATE m = MAX(a) RETURN LENGTH(m)`,
			`INSERT {a} INTO c`,
			`FOR d IN c UPDATE d WITH {a} IN c`,
			`UPSERT {a} INSERT {} UPDATE {} IN c`,
			`FOR d IN c FOR e IN c FILTER [d.n, a] == [e.n, a] RETURN 1`,
			`FOR d IN c FILTER d.a == a RETURN 1`,
			`RETURN a == NOOPT(a)`,
			`RETURN a IN [NOOPT(a)]`,
			`RETURN shop::size(a)`,
			`RETURN LENGTH(FOR d IN c RETURN NOOPT(a))`,
		} {
			b.tooLarge(doublings(first, `[#, #]`) + consumer)
		}
	}
}

func TestEveryWayOfDoublingIsRefused(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	for _, step := range []string{
		`{l: #, r: #}`, `{[NOOPT("l")]: #, r: #}`, `(1..2)[* RETURN #]`, `PUSH([#], #)`, `APPEND([#], [#])`, `UNSHIFT([#], #)`,
		`MERGE({l: #}, {r: #})`, `ZIP(["l", "r"], [#, #])`, `CALL("PUSH", [#], #)`,
	} {
		for _, first := range []string{`1`, `NOOPT(1)`} {
			b.tooLarge(doublings(first, step) + `RETURN a`)
		}
	}
	b.refused(b.request(doublings(`NOOPT(1)`, `(FOR i IN 1..2 RETURN #)`)+`RETURN a`), query.NumberResource)
}

func TestRepeatedTextIsRefused(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	for _, rest := range []string{
		`RETURN NOOPT([` + repeated("s", 300) + `])`,
		`RETURN (1..100000)[* RETURN [s]]`,
		`LET o = {[s]: 1} RETURN (1..100000)[* RETURN o]`,
		`RETURN APPEND(big, big)`,
		`RETURN shop::size(big, big)`,
		`FOR i IN 1..300 WINDOW {preceding: "unbounded"} AGGREGATE p = PUSH([i, REPEAT("x", 1000000)]) RETURN LENGTH(p)`,
	} {
		b.tooLarge(longText + rest)
	}
	for _, rest := range []string{
		`RETURN (FOR i IN 1..100000 RETURN s)`,
		`LET o = {[s]: 1} RETURN (FOR i IN 1..100000 RETURN o)`,
	} {
		b.refused(b.request(longText+rest), query.NumberResource)
	}
}

func TestPlannerDoesNotExpandRepeatedConstants(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it measures memory on large inputs")
	b := newBed(t, query.Limits{})
	text := `LET s = "` + strings.Repeat("x", 100_000) + `" RETURN [` + repeated("s", 3000) + `]`
	b.tooLarge(text)
	e, err := b.engine.Explain(b.Context(), b.request(text), false)
	if err != nil {
		t.Fatal(err)
	}
	if size := len(e.Text) + e.Plans[0].Memory(); size > 10<<20 {
		t.Errorf("the explanation has %d bytes", size)
	}
}

// Each part is small enough. They are encoded one after the other, and no array is built of them.
func TestPartsOfRowsAndKeysAddUp(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	// The first part is short, and with the second one it is too large.
	parts := longText + `LET most = APPEND(big, SLICE(big, 0, 68)) FOR i IN 1..2 LET x = NOOPT([s, i]) LET y = NOOPT(i ? most : 0) `
	for _, rest := range []string{
		`RETURN [x, y]`,
		`RETURN {x, y: [y]}`,
		`SORT x, y RETURN i`,
		`COLLECT k = x, l = y RETURN 1`,
	} {
		b.tooLarge(parts + rest)
	}
}

func TestCopiesOfSharedValuesAreCharged(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	for _, rest := range []string{
		`LET t = TO_STRING([s, i]) RETURN [LENGTH(t), LEFT(t, 1)]`,
		`LET o = {t: JSON_STRINGIFY([s, i])} RETURN LENGTH(NOOPT(o))`,
		`COLLECT k = i AGGREGATE m = MAX([s, i]) SORT null RETURN LENGTH(m)`,
	} {
		if err := b.startWithin(2<<20, `LET s = NOOPT(REPEAT("x", 100000)) FOR i IN 1..40 `+rest); !isMemoryLimit(err) {
			t.Errorf("%s: %v, want the memory limit", rest, err)
		}
	}
}

// Sharing takes no memory, so these queries work with a limit far below the expanded size of their values.
func TestSharingIsNotCharged(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	for _, rest := range []string{
		`RETURN LENGTH(big)`,
		`FOR i IN 1..2000 LET o = NOOPT({i, big}) RETURN LENGTH(o.big)`,
		`RETURN LENGTH((1..200)[* RETURN {i: CURRENT, s}])`,
		`RETURN NOT_NULL(big, big, big)[0] == s`,
		`FOR i IN 1..20 LET o = NOOPT({s, hash: MD5([s, i])}) RETURN o.hash`,
	} {
		if err := b.startWithin(4<<20, longText+rest); err != nil {
			t.Errorf("%s: %v", rest, err)
		}
	}
}

func TestHigherLimitAllowsLargerValues(t *testing.T) {
	t.Parallel()
	for _, limit := range []int64{1 << 30, -1} {
		b := newBed(t, query.Limits{Memory: limit})
		b.want(b.request(longText+`RETURN LENGTH(NOOPT([big, big]))`), `[2]`)
	}
}

func TestParametersDoNotCountTowardsTheSize(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	large := value.String(strings.Repeat("x", 1<<20))
	for range 9 {
		large = value.Array(large, large)
	}
	r := b.request(`RETURN LENGTH(NOOPT({list: @list}))`)
	r.Bind = value.Object(value.Member{Name: "list", Value: large})
	b.want(r, `[1]`)
}

// A maximum that grows and shrinks in turn must not earn memory for the other aggregates.
func TestMaximumRefundsOnlyWhatItWasCharged(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{Memory: 8 << 20})
	b.refused(b.request(`LET s = NOOPT([REPEAT("x", 60000), REPEAT("x", 70000), ""]) LET p = NOOPT(REPEAT("y", 15000))
		FOR i IN 0..4000 COLLECT AGGREGATE m = MAX([i, s[i % 3]]), kept = PUSH(p) RETURN [LENGTH(m), LENGTH(kept)]`), query.NumberResource)
}

// The JSON of big has 200 MB. The test measures the allocations of the process, so it does not run in parallel.
func TestValueAboveTheMemoryLimitIsNotEncoded(t *testing.T) {
	testrace.Exclude(t, "it measures memory on large inputs")
	b := newBed(t, query.Limits{})
	for _, rest := range []string{
		`RETURN big`,
		`FOR i IN 1..2 RETURN {i, big}`,
		`FOR i IN 1..2 LET x = NOOPT([i, s]) RETURN [` + repeated("x", 200) + `]`,
		`RETURN LENGTH(TO_STRING(big))`,
		`RETURN LENGTH(JSON_STRINGIFY(big))`,
		`RETURN LENGTH(CONCAT(big))`,
		`RETURN LENGTH(CONCAT("", big))`,
		`RETURN LENGTH(CONCAT(` + repeated("s", 200) + `))`,
		`RETURN LENGTH(CONCAT_SEPARATOR(",", big))`,
	} {
		var before, after runtime.MemStats
		var err error
		testing.AllocsPerRun(1, func() {
			runtime.ReadMemStats(&before)
			err = b.startWithin(4<<20, longText+rest)
			runtime.ReadMemStats(&after)
		})
		if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 32 || !isMemoryLimit(err) {
			t.Errorf("%.50s: %v after allocating %d MB, want the memory limit at once", rest, err, mb)
		}
	}
}

// The size of the row is 32 MB, but its JSON has only 2 MB.
func TestRowIsMeasuredByItsJSON(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	if err := b.startWithin(4<<20, `LET a = NOOPT((1..1000)[* RETURN 0]) RETURN (1..1000)[* RETURN a]`); err != nil {
		t.Error(err)
	}
}

// tree defines an object that shares its parts, and takes the given number of doublings to expand.
func tree(doublings int) string {
	text := `LET t0 = NOOPT({n: 1})`
	for i := range doublings {
		text += fmt.Sprintf(" LET t%d = {l: t%d, r: t%[2]d}", i+1, i)
	}
	return text + fmt.Sprintf(" LET tree = t%d ", doublings)
}

func TestCopiesOfNestedObjectsAreCharged(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it measures memory on large inputs")
	b := newBed(t, query.Limits{})
	for _, call := range []string{
		`MERGE_RECURSIVE(tree, tree, {i})`,
		`MERGE_RECURSIVE([tree, tree, {i}, {}, {}])`,
		`UNSET_RECURSIVE(tree, TO_STRING(i))`,
		`KEEP_RECURSIVE(tree, "l", "r", "n", TO_STRING(i))`,
	} {
		for _, c := range []struct {
			text string
			fits bool
		}{
			{tree(15) + `FOR i IN 1..1 RETURN LENGTH(CALL)`, false},                      // one copy of 8 MB
			{tree(11) + `FOR i IN 1..40 LET c = CALL RETURN [LENGTH(c), c.n]`, false},    // many copies of 500 KB at once
			{tree(11) + `FOR i IN 1..40 FILTER LENGTH(CALL) > 0 RETURN i`, true},         // one copy at a time
			{tree(15) + `FOR i IN 1..1 RETURN LENGTH(MERGE_RECURSIVE(tree, {i}))`, true}, // the result shares the branches
		} {
			err := b.startWithin(2<<20, strings.Replace(c.text, "CALL", call, 1))
			if c.fits && err != nil || !c.fits && !isMemoryLimit(err) {
				t.Errorf("%s in ...%s: %v", call, c.text[strings.Index(c.text, "LET tree"):], err)
			}
		}
	}
}

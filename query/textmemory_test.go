package query_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query"
)

// sharedArrays defines a, which takes 10 KB of memory and has 2.5 MB of JSON, because its arrays share their elements.
const sharedArrays = `LET s = NOOPT(REPEAT("x", 10000)) LET x = [s,s,s,s] LET y = [x,x,x,x] LET z = [y,y,y,y] LET a = [z,z,z,z] `

// startWithin runs a query with a memory limit in bytes.
func (b *bed) startWithin(limit int64, text string) error {
	r := b.request(text)
	r.Options.MemoryLimit = limit
	x, err := b.engine.Start(b.Context(), r)
	if err != nil {
		return err
	}
	return x.Close()
}

func isMemoryLimit(err error) bool {
	var e *query.Error
	return errors.As(err, &e) && e.Number == query.NumberResource
}

func TestTextOfValuesMustFit(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	nested := func(call string, depth int) string {
		return strings.Repeat(call+"(", depth) + `NOOPT("%")` + strings.Repeat(")", depth)
	}
	for _, expression := range []string{
		`TO_STRING(a)`, `TO_STRING({a})`, `JSON_STRINGIFY(a)`, `CONCAT(a)`, `CONCAT("", a)`, `CONCAT_SEPARATOR(",", a)`, `CONCAT_SEPARATOR(",", {a})`,
		`CONCAT_SEPARATOR(a, "")`, `CHAR_LENGTH(a)`, `LOWER(a)`, `MD5(a)`, `HASH(a)`, `LEFT(a, 1)`, `TRIM(a)`, `CONTAINS("", a)`, `FIND_FIRST(a, "")`,
		`SPLIT("", [a])`, `SUBSTITUTE("", "x", a)`, `REGEX_TEST(a, "")`, `a LIKE ""`, `HAS({}, a)`, `ZIP([a], [1])`, `{[a]: 1}`,
		nested("TO_HEX", 21), nested("JSON_STRINGIFY", 20),
	} {
		if err := b.startWithin(1<<20, sharedArrays+`RETURN IS_NULL(`+expression+`)`); !isMemoryLimit(err) {
			t.Errorf("%.40s: %v, want the memory limit", expression, err)
		}
	}
}

// The JSON of the last array has 2^60 elements, so even measuring it must stop at the limit.
func TestEndlessTextIsRefused(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	text, name := `LET a = NOOPT([]) `, "a"
	for range 60 {
		text, name = text+`LET `+name+`a = NOOPT([`+name+`, `+name+`]) `, name+"a"
	}
	if err := b.startWithin(1<<20, text+`RETURN TO_STRING(`+name+`)`); !isMemoryLimit(err) {
		t.Errorf("%v, want the memory limit", err)
	}
}

// Each row makes 100 KB of text that nothing keeps, 4 MB in all.
func TestTemporaryTextIsReleased(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	for _, call := range []string{`CHAR_LENGTH([s, i])`, `LENGTH(CONCAT(s, i))`} {
		for _, rest := range []string{
			`RETURN CALL`,
			`RETURN DISTINCT CALL`,
			`SORT CALL LIMIT 1 RETURN i`,
			`COLLECT n = CALL RETURN n`,
			`COLLECT AGGREGATE n = SUM(CALL) RETURN n`,
			`COLLECT k = i AGGREGATE n = SUM(LENGTH(REPEAT("x", 100000 + i))) OPTIONS {method: "sorted"} RETURN n`,
			`LIMIT 1 RETURN (FOR j IN 1..40 RETURN ` + strings.Replace(call, "i", "j", 1) + `)`,
		} {
			text := `LET s = NOOPT(REPEAT("x", 100000)) FOR i IN 1..40 ` + strings.Replace(rest, "CALL", call, 1)
			if err := b.startWithin(2<<20, text); err != nil {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}

func TestRetainedTextStaysCharged(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	for _, rest := range []string{
		`RETURN CONCAT(s, i)`,
		`RETURN DISTINCT CONCAT(s, i)`,
		`SORT CONCAT(s, i) RETURN i`,
		`COLLECT k = CONCAT(s, i) RETURN LENGTH(k)`,
		`COLLECT k = i AGGREGATE m = MAX(CONCAT(s, i)) SORT null RETURN LENGTH(m)`,
		`COLLECT k = i INTO g = CONCAT(s, i) RETURN LENGTH(g[0])`,
		`LIMIT 1 RETURN LENGTH(LAST(FOR j IN 1..40 RETURN CONCAT(s, j)))`,
		`LIMIT 1 RETURN LENGTH(LAST((1..40)[* RETURN [TO_STRING([s, CURRENT])]]))`,
		`LIMIT 1 RETURN LENGTH(LAST((1..40)[* RETURN {t: CONCAT("", [s, CURRENT])}]))`,
	} {
		if err := b.startWithin(2<<20, `LET s = NOOPT(REPEAT("x", 100000)) FOR i IN 1..40 `+rest); !isMemoryLimit(err) {
			t.Errorf("%s: %v, want the memory limit", rest, err)
		}
	}
}

// Each query converts 20 values of 70 KB or more, and keeps none of the texts.
func TestConversionsDoNotAddUp(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(20, 70_000)
	for _, text := range []string{
		`FOR d IN c FILTER CONTAINS(d, "y") RETURN d._key`,
		`FOR d IN c FILTER d.a >= 0 AND TO_HEX(d.text) == "" RETURN d._key`,
		`FOR d IN c FILTER CONCAT("", [d]) == "" RETURN d._key`,
		`FOR d IN c FILTER HAS({[d]: 1}, "y") RETURN d._key`,
		`FOR i IN 1..20 LET n = CHAR_LENGTH([s, i]) RETURN [n, n]`,
		`RETURN (1..20)[* RETURN {hash: MD5([s, CURRENT])}]`,
		`FOR i IN 1..20 WINDOW {preceding: 0} AGGREGATE n = SUM(CHAR_LENGTH([i, "` + strings.Repeat("x", 70_000) + `"])) RETURN n`,
		`FOR i IN 1..20 FOR d IN c FILTER d.n == LENGTH(LEFT([s, i], 1)) RETURN 1`,
		`FOR i IN 1..20 INSERT {n: CHAR_LENGTH([s, i])} INTO c`,
	} {
		if err := b.startWithin(1<<20, `LET s = NOOPT(REPEAT("x", 100000)) `+text); err != nil {
			t.Errorf("%.80s: %v", text, err)
		}
	}
}

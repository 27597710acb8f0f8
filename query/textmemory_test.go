package query_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query"
)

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
	} {
		if err := b.startWithin(2<<20, `LET s = NOOPT(REPEAT("x", 100000)) FOR i IN 1..40 `+rest); !isMemoryLimit(err) {
			t.Errorf("%s: %v, want the memory limit", rest, err)
		}
	}
}

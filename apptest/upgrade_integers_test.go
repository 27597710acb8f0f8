package apptest

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// Adjacent integers above 2^53 compare as different, also in indexes that a released version wrote.
func TestUpgradeTellsIntegersApart(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	large := []string{"-9223372036854775808", "-9007199254740993", "-9007199254740992", "9007199254740991", "9007199254740992", "9007199254740993",
		"369553424691494911", "369553424691494912", "369553424691494913", "369553424691494914", "369553424691494915",
		"9223372036854775807", "9223372036854775808", "9223372036854775809", "18446744073709551615"}
	eachSample(t, func(t *testing.T, fra *client.Client) {
		wantResult := func(text, want string) {
			t.Helper()
			if got := rowsOf(t, fra, text); got != want {
				t.Errorf("%s gives %s, want %s", text, got, want)
			}
		}
		// The first pass may run while the indexes are being converted. The second waits until queries use them.
		for _, ready := range []bool{false, true} {
			if ready {
				until(t, "the index on n", func() string { return indexInUse(t, fra, `FOR d IN ids FILTER d.n == 369553424691494913 RETURN d`) })
				until(t, "the index on tags", func() string { return indexInUse(t, fra, `FOR d IN ids FILTER 369553424691494913 IN d.tags RETURN d`) })
			}
			for _, n := range large {
				wantResult(`FOR d IN ids FILTER d.n == `+n+` RETURN d.n`, `[`+n+`]`)
				wantResult(`FOR d IN ids FILTER `+n+` IN d.tags RETURN d.n`, `[`+n+`]`)
			}
			wantResult(`FOR d IN ids FILTER d.n > 369553424691494912 AND d.n <= 369553424691494914 SORT d.n RETURN d.n`, `[369553424691494913,369553424691494914]`)
			wantResult(`FOR d IN ids COLLECT n = d.n WITH COUNT INTO c FILTER c > 1 RETURN n`, `[]`)
			wantResult(`FOR d IN accounts FILTER d.number == 369553424691494913 RETURN d._key`, `["a"]`)
		}
		_, err := fra.Insert(t.Context(), "accounts", json.RawMessage(`{"_key":"next","number":369553424691494914}`), client.WriteOptions{})
		must(t, err)
		var refused *client.Error
		if _, err := fra.Insert(t.Context(), "accounts", json.RawMessage(`{"number":369553424691494913}`), client.WriteOptions{}); !errors.As(err, &refused) {
			t.Errorf("inserting a duplicate account number: %v", err)
		}
		wantResult(`FOR d IN ids FILTER d.n == 369553424691494913 UPDATE d WITH {seen: true} IN ids RETURN NEW._key`, `["i7"]`)
		wantResult(`FOR d IN ids FILTER d.seen RETURN d.n`, `[369553424691494913]`)
	})
}

// indexInUse is a check for until: it returns "" if the query uses an index, and otherwise its plan.
func indexInUse(t *testing.T, c *client.Client, text string) (missing string) {
	t.Helper()
	plan, err := c.Explain(t.Context(), client.Query{Text: text})
	must(t, err)
	if strings.Contains(plan.Text, "IndexNode") {
		return ""
	}
	return plan.Text
}

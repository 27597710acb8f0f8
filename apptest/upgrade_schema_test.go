package apptest

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// errorNumOf returns the number of a server error, or 0 for nil.
func errorNumOf(t *testing.T, err error) int {
	t.Helper()
	var e *client.Error
	if err != nil && !errors.As(err, &e) {
		t.Fatal(err)
	}
	if e == nil {
		return 0
	}
	return e.ErrorNum
}

// Collections created by a version without schema validation have no schema after the upgrade: they keep their documents and
// accept any new ones. A schema that is set afterwards is enforced.
func TestUpgradeOfSchemas(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		hasSchema := rowsOf(t, fra, `RETURN SCHEMA_GET(orders) != null`) == `[true]`
		want := 0
		if hasSchema {
			want = 1620
		}
		_, err := fra.Insert(t.Context(), "orders", json.RawMessage(`{"_key":"fresh","total":"little"}`), client.WriteOptions{})
		if got := errorNumOf(t, err); got != want {
			t.Errorf("an order whose total is not a number: %v, want %d", err, want)
		}
		if !hasSchema {
			if got := rowsOf(t, fra, `FOR o IN orders SORT o._key RETURN o.total`); got != `["much","little",12.5]` {
				t.Errorf("the orders have %s", got)
			}
			if got := rowsOf(t, fra, `FOR o IN odd RETURN o.a`); got != `[1]` {
				t.Errorf("odd has %s", got)
			}
			_, err := fra.Insert(t.Context(), "odd", json.RawMessage(`{"a":2}`), client.WriteOptions{})
			must(t, err)
			_, err = fra.SetProperties(t.Context(), "orders", map[string]any{"schema": json.RawMessage(`{"rule":{"properties":{"total":{"type":"number"}}}}`)})
			must(t, err)
			if _, err := fra.Insert(t.Context(), "orders", json.RawMessage(`{"total":"none"}`), client.WriteOptions{}); errorNumOf(t, err) != 1620 {
				t.Errorf("an order that violates the new schema: %v", err)
			}
		}
	})
}

// CRDT declarations with wildcards, which an earlier version accepted, are kept but match no field. The other declarations still apply.
func TestUpgradeOfWildcards(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		if rowsOf(t, fra, `FOR c IN COLLECTIONS() FILTER c.name == "baskets" RETURN 1`) == `[]` {
			return // this version makes no such collection
		}
		_, err := fra.Update(t.Context(), "baskets", "b1", json.RawMessage(`{"total":7,"lines":[{"sku":"x","qty":5}],"parts":{"p":{"qty":6}}}`), client.WriteOptions{})
		must(t, err)
		if got := rowsOf(t, fra, `FOR b IN baskets RETURN [b.total, b.lines, b.parts]`); got != `[[7,[{"qty":5,"sku":"x"}],{"p":{"qty":6}}]]` {
			t.Errorf("the basket is %s", got)
		}
		c, err := fra.Collection(t.Context(), "baskets")
		must(t, err)
		if len(c.CRDT) != 3 {
			t.Errorf("the CRDT declarations are %v", c.CRDT)
		}
	})
}

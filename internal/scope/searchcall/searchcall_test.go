package searchcall_test

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/internal/scope/searchcall"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// recorder keeps the last text search.
type recorder struct {
	rows.Searcher
	got rows.TextSearch
}

func (r *recorder) Search(_ *rows.Collection, _ *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	r.got = q
	return nil, nil
}

func indexOf(t testing.TB, field string) *rows.Index {
	x, err := search.ParseIndex(value.Lazy(`{"fields":["`+field+`"]}`), func(name string) (*text.Analyzer, error) {
		a, _ := text.Builtin(name)
		return a, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return &rows.Index{Name: "search", Type: rows.Inverted, Inverted: x}
}

func encode(x *rows.Index, q rows.TextSearch) []byte {
	body, _ := json.Marshal(searchcall.Text(searchcall.Search, x, q))
	return body
}

func run(body []byte, x *rows.Index) (rows.TextSearch, error) {
	var call searchcall.Request
	if err := json.Unmarshal(body, &call); err != nil {
		return rows.TextSearch{}, err
	}
	r := &recorder{Searcher: rows.Searches(nil)}
	_, err := call.Run(r, &rows.Collection{Indexes: []*rows.Index{x}}, nil)
	return r.got, err
}

func sample(statistics search.Statistics) rows.TextSearch {
	return rows.TextSearch{Statistics: statistics, Ranked: true, Limit: 3, Scorer: &search.Scorer{K: 1.2}, After: &search.Hit{Key: "a", Score: math.Pi},
		Query: &search.Query{Op: search.Or, Min: 1, Children: []*search.Query{
			{Op: search.Range, Field: search.Field{Path: "a", Analyzer: "#\xff"}, Text: "\x00\x80", Upper: "\xfe", Boost: 0.1},
			{Op: search.Fuzzy, Text: "tea", Distance: 1, FixedPrefix: 1, Blend: true}}}}
}

func TestSearchesSurviveTheWire(t *testing.T) {
	t.Parallel()
	x := indexOf(t, "a")
	for _, statistics := range []search.Statistics{nil, {}, {{Path: "a"}: {Documents: 2, Length: 3, Terms: map[string]int64{"\x80": 1, "\x81": 2}}}} {
		want := sample(statistics)
		if got, err := run(encode(x, want), x); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v %v, want %+v", got, err, want)
		}
	}
	if _, err := run(encode(x, sample(nil)), indexOf(t, "b")); !errors.Is(err, searchcall.ErrNoIndex) {
		t.Errorf("another index of the same name: %v", err)
	}
	for _, q := range []search.Query{{Op: 200}, {Op: search.Not}, {Op: search.Fuzzy, Distance: 5}, {Op: search.Fuzzy, FixedPrefix: 1}, {Offset: -1}} {
		if _, err := run(encode(x, rows.TextSearch{Query: &q, Limit: 1}), x); !errors.Is(err, searchcall.ErrMalformed) {
			t.Errorf("%+v: %v", q, err)
		}
	}
}

func FuzzRequest(f *testing.F) {
	x := indexOf(f, "a")
	f.Add(encode(x, sample(nil)))
	f.Fuzz(func(t *testing.T, body []byte) {
		if first, err := run(body, x); err == nil {
			if second, err := run(encode(x, first), x); err != nil || string(encode(x, first)) != string(encode(x, second)) {
				t.Errorf("%s changes when it is sent on: %v", body, err)
			}
		}
	})
}

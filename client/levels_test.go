package client

import (
	"net/http"
	"testing"
)

// TestLevels checks that With sets the consistency and durability headers for the derived client only.
func TestLevels(t *testing.T) {
	t.Parallel()
	var got []string
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		got = append(got, r.Header.Get("Selvedge-Consistency")+" "+r.Header.Get("Selvedge-Durability"))
		_, _ = w.Write([]byte(`{"_key":"k"}`))
	})
	for _, one := range []*Client{c, c.With(Levels{Consistency: "bounded=500ms", Durability: 2}), c} {
		if _, err := one.Insert(t.Context(), "c", map[string]int{"a": 1}, WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != 3 || got[0] != " " || got[1] != "bounded=500ms 2" || got[2] != " " {
		t.Errorf("asked for %q", got)
	}
}

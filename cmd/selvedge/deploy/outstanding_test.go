package deploy

import (
	"net/http"
	"strings"
	"testing"
)

func TestOutstandingIsPrinted(t *testing.T) {
	t.Parallel()
	const fromApply = "warning: not switched yet: tok; a location keeps its earlier code and roles until the deploy reaches it\n"
	for want, status := range map[string]reply{
		"":        result(`{}`),
		fromApply: refusal(http.StatusForbidden, 11, "forbidden", "denied"),
		`warning: not switched yet: syd, tok; a location keeps its earlier code and roles until the deploy reaches it
warning: migration 001 has left 2 rows of orders unmigrated: it failed; for example "a", "b"
warning: migration 002 has left rows of people in eu unmigrated: it failed
`: result(`{"notSwitched": ["syd", "tok"], "unmigrated": [{"migration": "001", "collection": "orders", "reason": "it failed", "rows": 2, "keys": ["a", "b"]},
			{"migration": "002", "collection": "people", "region": "eu", "reason": "it failed", "rows": 0}]}`),
	} {
		d, err := scriptedLocation{"/application": {status}}.prepare(t, "{}", nil)
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		if ReadOutstanding(t.Context(), d.target.Client, []string{"tok"}, &got); got.String() != want {
			t.Errorf("got %q, want %q", &got, want)
		}
	}
}

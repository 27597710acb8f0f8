package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// Regions store the ids of moves, so all versions must agree on them.
func TestPlaceCallKeepsItsFormat(t *testing.T) {
	t.Parallel()
	row := movedRow{ID: moveID("people/1", fabric.Document{Key: "ana", Hash: 7}), Key: "eu:ana", Document: json.RawMessage(`{"n":1.50}`)}
	refusals, err := placeCall.Over(placeRequest{"people", []movedRow{row}}, func(method string, body []byte) ([]byte, error) {
		const want = `place-rows.1 {"Collection":"people","Rows":[{"ID":"cdb85126ed58719d3fc3aab74ba30bd1","Key":"eu:ana","Document":{"n":1.50}}]}`
		if got := method + " " + strings.TrimSpace(string(body)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		return []byte(`["duplicate-key"]`), nil
	})
	if err != nil || len(refusals) != 1 || refusals[0] != "duplicate-key" {
		t.Errorf("%q, %v", refusals, err)
	}
}

func TestFallbackClaimKeepsItsFormat(t *testing.T) {
	t.Parallel()
	claim := fallbackClaim("people/1", "eu")
	const want = `_system.placings 064dc8ad6505d44abf0cc32a19100add {"region":"eu"}`
	if got := claim.Collection + " " + claim.Key + " " + claim.Document.String(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

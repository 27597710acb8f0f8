package function

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestStoredOptions(t *testing.T) {
	t.Parallel()
	const sample = `{"action":true,"deployed":1,"limits":{"queryMillisPerSecond":2,"requestsPerSecond":1,"streams":3},` +
		`"mapDigest":"ab","runAs":"caller","strict":true,"tickets":["guest"],"user":"ada"}`
	want := Function{Name: "f", Version: "v", Deployed: 1, User: "ada", Strict: true, Action: true, RunAsCaller: true, Tickets: []string{"guest"}, Limits: Limits{1, 2, 3}, MapDigest: "ab"}
	for _, doc := range []value.Value{value.Lazy([]byte(sample)), want.document()} {
		if got := decode("f:v", doc); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestOptionsChangeTheVersionOnlyWhenSet(t *testing.T) {
	t.Parallel()
	const released = "50890e3c3772"
	if plain := (Function{Tickets: []string{}}); plain.VersionID("code") != released {
		t.Errorf("a function without options has the version %s, want %s", plain.VersionID("code"), released)
	}
	seen := map[string]bool{released: true}
	for _, f := range []Function{{Strict: true}, {Action: true}, {RunAsCaller: true}, {Tickets: []string{"a"}}, {Limits: Limits{Streams: 1}}, {MapDigest: DigestMap("a")}, {MapDigest: DigestMap("b")}} {
		id := f.VersionID("code")
		if seen[id] {
			t.Errorf("%+v shares its version", f)
		}
		seen[id] = true
	}
}

package schema

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

func mustParse(t *testing.T, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Promises, the constraints of a collection, round-trip through their stored text.
func TestPromisesRoundTrip(t *testing.T) {
	t.Parallel()
	p, err := ParseInvariants(mustParse(t, `{"unique":[["email"],["country","passport.number"]],"check":["end > start"],
		"reference":{"customer":"customers","shop":{"collection":"shops","onConflict":"child"}},"increasing":["highest.amount"]}`))
	if err != nil {
		t.Fatal(err)
	}
	p.Owner, p.Home, p.Reference[1].Since = 7, HomeCollection, 1_800_000_000_123<<16
	if got := readPromises(p.Text()); !reflect.DeepEqual(got, p) || len(p.Unique) != 2 || !p.Reference[1].HideChild {
		t.Errorf("%+v became %+v", p, got)
	}
	if none := (&Promises{Owner: 7}).Text(); none != "" {
		t.Errorf("no promises are kept as %s", none)
	}
}

func TestMalformedConstraintsAreRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{"uniqe":[["a"]]}`, `{"unique":["email"]}`, `{"unique":[[]]}`, `{"unique":[["a"],["a"]]}`, `{"unique":[["a[*].b"]]}`, `{"unique":[["_key"]]}`,
		`{"check":"a > b"}`, `{"check":[" "]}`, `{"reference":["a"]}`, `{"reference":{"a":1}}`, `{"reference":{"a":{"collection":"b","onConflict":"both"}}}`, `[1]`} {
		if p, err := ParseInvariants(mustParse(t, text)); err == nil {
			t.Errorf("%s gives %+v", text, p)
		}
	}
	for text, want := range map[string]string{`true`: HomeDocument, `false`: "", `null`: "", `{"home":"collection"}`: HomeCollection, `{"home":"region"}`: "region"} {
		if home, err := ParseStrong(mustParse(t, text)); home != want || err != nil {
			t.Errorf("strong %s is %q, %v", text, home, err)
		}
	}
	for _, text := range []string{`{"home":1}`, `"yes"`, `{"home":"_key"}`, `{"home":"region","x":1}`} {
		if home, err := ParseStrong(mustParse(t, text)); err == nil {
			t.Errorf("strong %s is %q", text, home)
		}
	}
}

// A constraint that is withdrawn and declared again must be activated again: the earlier activation does not apply.
func TestRedeclaredConstraintNeedsNewActivation(t *testing.T) {
	t.Parallel()
	declare := func(p Promises, number uint64, invariants string) Promises {
		v := mustParse(t, invariants)
		d, err := Declare(nil, &v)
		if err != nil {
			t.Fatal(err)
		}
		d.By, d.Number = clock.Origin(number), number
		return p.WithDeclaration(d)
	}
	first := declare(Promises{}, 1, `{"check":["a > 0"]}`)
	both := declare(first, 2, `{"unique":[["a"]]}`)
	again := declare(declare(both, 3, `{"check":null}`), 4, `{"check":["a > 0"]}`)
	active := Activation{Active: first.Numbers, Since: map[string]int64{"unique(a)": 1700000000000}, Broken: map[string]Violations{"unique(a)": {Number: 2, Count: 30, Keys: []string{"x", "y"}}}}
	if got := readActivation(active.Text()); !reflect.DeepEqual(got, active) {
		t.Errorf("%+v became %+v", active, got)
	}
	for _, of := range []struct {
		p      Promises
		states []State
	}{
		{first, []State{{Name: "check(a > 0)", Active: true}}},
		{both, []State{{Name: "unique(a)", Broken: active.Broken["unique(a)"]}, {Name: "check(a > 0)", Active: true}}},
		{again, []State{{Name: "unique(a)", Broken: active.Broken["unique(a)"]}, {Name: "check(a > 0)"}}},
	} {
		c := Collection{Promises: readPromises(of.p.Text()), Activation: active}
		if got := c.States(); !reflect.DeepEqual(got, of.states) || c.Promises.Owner != 1 {
			t.Errorf("of %d: %+v, want %+v", c.Promises.Owner, got, of.states)
		}
	}
}

func TestIgnoredConflictRuleIsRefusedOnlyWhenDeclared(t *testing.T) {
	t.Parallel()
	for member, refused := range map[string]bool{
		`"onconflict":"child"`: true, `"on_conflict":"child"`: true, `"onConflict":true`: true, `"onConflict":["child"]`: true,
		`"onconflict":"parent"`: false, `"onConflict":null`: false, `"onConflict":""`: false, `"note":"x"`: false,
	} {
		text := `{"reference":{"a":{"collection":"child",` + member + `}}}`
		invariants := mustParse(t, text)
		if _, err := Declare(nil, &invariants); (err != nil) != refused {
			t.Errorf("declaring %s: %v", member, err)
		}
		if p := readPromises(`{"invariants":` + text + `}`); len(p.Reference) != 1 || p.Reference[0].HideChild {
			t.Errorf("stored %s is read as %+v", member, p)
		}
	}
}

package quickjs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// stoppedClock always shows the same time.
type stoppedClock struct{ env.Clock }

func (stoppedClock) WallMs() int64 { return 1_800_000_000_000 }

func TestRandomDoesNotRepeat(t *testing.T) {
	t.Parallel()
	e, err := quickjs.New(t.Context(), stoppedClock{env.RealClock()}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }()
	const code = `const loaded = Math.random()
export default () => [Date.now(), loaded, Math.random()]`
	seen := map[string]bool{}
	for range 20 {
		i, err := e.Load(t.Context(), &host{}, "dice.js", code, quickjs.DefaultLimits())
		if err != nil {
			t.Fatal(err)
		}
		for n := range 2 {
			r, err := i.Call(t.Context(), []byte("0"), &host{})
			parts := strings.Split(strings.Trim(string(r.Value), "[]"), ",")
			if err != nil || parts[0] != "1800000000000" {
				t.Fatalf("the function gives %s, %v", r.Value, err)
			}
			for _, number := range parts[1+n:] {
				if seen[number] {
					t.Fatalf("%s came twice", number)
				}
				seen[number] = true
			}
		}
		i.Close()
	}
}

func TestLargeIntegers(t *testing.T) {
	t.Parallel()
	const a, b, c, rounded = "1234567890123456789", "1234567890123456790", "-9007199254740993", "1234567890123456800"
	for _, one := range []struct{ event, body, want string }{
		{a, `e`, a},
		{a, `[typeof e, e + 1024, String(e)]`, `["number",1234567890123457800,"` + rounded + `"]`},
		{` { "a\"]" : [ 1, "` + a + `", ` + c + `, {}, [] ], "f": 0.1234567890123456, "g": 9007199254740991 } `, `e`,
			`{"a\"]":[1,"` + a + `",` + c + `,{},[]],"f":0.1234567890123456,"g":9007199254740991}`},
		{`{"__proto__":` + c + `}`, `e`, `{"__proto__":` + c + `}`},
		{`{"id":` + c + `}`, `[JSON.parse(JSON.stringify(e)), Object.keys(e), {other: e.id}]`, `[{"id":` + c + `},["id"],{"other":` + c + `}]`},
		{`[{"id":` + a + `},{"id":` + b + `}]`, `e.reverse().map(row => ({...row, n: 1}))`, `[{"id":` + b + `,"n":1},{"id":` + a + `,"n":1}]`},
		{`[` + a + `,` + b + `]`, `(e.push(1), e)`, `[` + a + `,` + b + `,1]`},
		{`[` + a + `,` + b + `]`, `{ try { db.publish('s', e[0]) } catch (error) { return error.name } }`, `"RangeError"`},
		{a, `undefined`, `null`},
	} {
		r, _, err := call(t, "export default (e, db) => "+one.body, one.event, quickjs.DefaultLimits(), &host{})
		if err != nil || string(r.Value) != one.want {
			t.Errorf("%s for %s gives %s, %v; want %s", one.body, one.event, r.Value, err, one.want)
		}
	}
	_, i, err := call(t, "export default e => [e]", a, quickjs.DefaultLimits(), &host{})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := i.Call(t.Context(), []byte(b), &host{}); err != nil || string(r.Value) != "["+b+"]" {
		t.Errorf("the next call gives %s, %v", r.Value, err)
	}
}

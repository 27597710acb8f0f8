package predicate_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

func parsed(t testing.TB, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestPredicatesOfDocuments(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ text, fields, holds, broken string }{
		{"end > start", "[end start]", `{"start":1,"end":2} {"start":1} {"end":null,"start":1} {}`, `{"start":1,"end":1} {"start":"a","end":1}`},
		{"price >= 0 AND currency IN ['EUR','USD']", "[price currency]", `{"price":1,"currency":"EUR"} {"price":3} {"currency":"USD"}`,
			`{"price":-1} {"price":1,"currency":"XYZ"} {"currency":"XYZ"}`},
		{"address.to >= address.from OR free", "[address.to address.from free]", `{"address":{"to":1,"from":2},"free":true} {"address":{"to":1,"from":2}} {"address":3,"free":false}`,
			`{"address":{"to":1,"from":2},"free":false}`},
		{"LENGTH(seats) <= places && seats[* FILTER CURRENT.n < 0] == []", "[seats places]", `{"seats":[{"n":1}],"places":1}`, `{"seats":[{"n":1},{"n":2}],"places":1} {"seats":[{"n":-1}]}`},
		{"seats[0] != seats[-1]", "[seats]", `{"seats":[1,2]}`, `{"seats":[1]}`},
		{"LIKE(code, 'A%') && `first name` != ''", "[code first name]", `{"code":"AB","first name":"x"}`, `{"code":"B"} {"code":"A","first name":""}`},
	} {
		p, err := predicate.Compile(tc.text)
		if err != nil {
			t.Errorf("%s: %v", tc.text, err)
			continue
		}
		if got := fmt.Sprint(p.Fields()); strings.ReplaceAll(got, "`", "") != tc.fields {
			t.Errorf("%s names %s, want %s", tc.text, got, tc.fields)
		}
		var all sync.WaitGroup
		for text, want := range map[string]bool{tc.holds: true, tc.broken: false} {
			for _, doc := range strings.Split(text, " {") {
				doc = "{" + strings.TrimPrefix(doc, "{")
				all.Go(func() {
					if p.Holds(parsed(t, doc)) != want {
						t.Errorf("%s of %s: want %v", tc.text, doc, want)
					}
				})
			}
		}
		all.Wait()
	}
}

// Compile rejects malformed predicates, and those that depend on anything but the fields of one document.
func TestInvalidPredicatesAreRejected(t *testing.T) {
	t.Parallel()
	for text, why := range map[string]string{
		"": "expected", "a >": "expected", "1 < 2": "names no field", "a > @b": "no parameters", "a.@b > 1": "no parameters", "a > DATE_NOW()": "another result", "a > RAND()": "another result",
		"a IN (FOR x IN c RETURN x.a)": "one document", "DOCUMENT(a) == 1": "another result", "a != null": "require fields", "NOSUCH(a)": "unknown function",
		"CALL('RAND') < a": "another result", "a > 1 b": "expected",
	} {
		if _, err := predicate.Compile(text); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%q: %v, want %q", text, err, why)
		}
	}
	memoryHog, err := predicate.Compile("LENGTH(REPEAT(a, 100000000)) > 0")
	if err != nil {
		t.Fatal(err)
	}
	if memoryHog.Holds(parsed(t, `{"a":"xxxxxxxxxx"}`)) || !memoryHog.Holds(parsed(t, `{}`)) {
		t.Error("a predicate that takes too much memory holds")
	}
}

func TestAllocationsOfOneEvaluationAreLimitedTogether(t *testing.T) {
	t.Parallel()
	p, err := predicate.Compile("LENGTH((1..copies)[* RETURN REPEAT(text, 4000 + CURRENT)]) > 0")
	if err != nil {
		t.Fatal(err)
	}
	holds := func(copies int) bool { // each copy takes about 4 MB, and is counted by REPEAT and again by the expansion
		return p.Holds(parsed(t, fmt.Sprintf(`{"copies":%d,"text":%q}`, copies, strings.Repeat("x", 1000))))
	}
	if holds(80) {
		t.Error("an evaluation allocated 320 MB")
	}
	for i := range 3 { // together these exceed the limit
		if !holds(25) {
			t.Errorf("evaluation %d was refused 100 MB", i)
		}
	}
}

func TestTemporaryValuesOfExpansionsDoNotAddUp(t *testing.T) {
	t.Parallel()
	doc := parsed(t, fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 1000)))
	for _, clause := range []string{"FILTER", "RETURN"} {
		p, err := predicate.Compile("LENGTH((1..80)[* " + clause + " REPEAT(text, 4000 + CURRENT) != '']) == 80")
		if err != nil {
			t.Fatal(err)
		}
		if !p.Holds(doc) {
			t.Errorf("%s: 80 temporary values of 4 MB exceeded the limit", clause)
		}
	}
}

func TestCachedConstantsCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	// Each constant takes 4 MB, and stays in memory after the filter that computed it.
	conjunct := "LENGTH(items[* FILTER CURRENT != REPEAT(REPEAT('x', 1000), 4000)]) == 1"
	for constants, want := range map[int]bool{2: true, 80: false} {
		p, err := predicate.Compile(strings.Repeat(conjunct+" AND ", constants-1) + conjunct)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Holds(parsed(t, `{"items":["a"]}`)); got != want {
			t.Errorf("with %d constants the check gives %v, want %v", constants, got, want)
		}
	}
}

func TestConversionsToTextDoNotCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	p, err := predicate.Compile("IS_STRING(TO_STRING((1..17)[* RETURN [text]]))")
	if err != nil {
		t.Fatal(err)
	}
	if !p.Holds(parsed(t, fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 1<<20)))) {
		t.Error("a text of 17 MiB was refused")
	}
}

package access

import (
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/value"
)

func TestAStreamOpensOnlyIfAllConcurrentRolesOpenIt(t *testing.T) {
	t.Parallel()
	const rows, fields = `{"rows":{"s":"d.a != 1"}}`, `{"fields":{"s":{"hide":["a"]}}}`
	a, b := cutShop(t, func(a *Access) { noError(t, setClerk(t, a, `{}`)) })
	expect := func(open bool, name string) (fingerprint string) {
		t.Helper()
		for _, at := range []*Access{a, b} {
			r, err := at.buildRights("t", "shop", entitlements{roles: []string{"clerk"}, attributes: value.Object()})
			noError(t, err)
			_, visible, err := r.RedactMessage("s", "k", []byte(`{"a":2,"b":2}`))
			if err != nil || visible != open || (r.CheckStreamRules("s", policy.Read) == nil) != open {
				t.Errorf("%s: the message is visible: %t, %v", name, visible, err)
			}
			if !r.RestrictsMessages("s", policy.Read) {
				t.Errorf("%s: a collection of that name has lost its rules or its right", name)
			}
			fingerprint = r.Fingerprint()
		}
		return fingerprint
	}
	for _, c := range []struct {
		first, second string
		open          bool
	}{
		{rows, `{"rows":{"*":"d.b != 1"}}`, false},
		{`{"fields":{"*":{"hide":["b"]}}}`, rows, false},
		{fields, `{"fields":{"*":{"hide":["b"]}}}`, false},
		{rows, fields, true},
		{rows, `{"fabric":["read"]}`, true},
	} {
		noError(t, setClerk(t, a, c.first))
		noError(t, setClerk(t, b, c.second))
		heal(t, a, b)
		before := expect(c.open, c.first+" and "+c.second)
		shown, err := a.Role("t", "shop", "clerk")
		noError(t, err)
		noError(t, a.SetRole(t.Context(), "t", "shop", shown))
		heal(t, a, b)
		if after := expect(true, shown.Rules.String()); after == before && !c.open {
			t.Errorf("%s: opening the stream leaves the fingerprint unchanged", shown.Rules)
		}
	}
}

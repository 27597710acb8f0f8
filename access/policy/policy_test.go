package policy_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func mustParse(t testing.TB, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

// rights returns the rights of the user ada with the roles given as JSON.
func rights(t testing.TB, roles ...string) *policy.Rights {
	t.Helper()
	var list []policy.Role
	for _, text := range roles {
		r, err := policy.ParseRole(mustParse(t, text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		list = append(list, r)
	}
	made, err := policy.Make(list, mustParse(t, `{"user":"ada","tenant":"acme","secret":1}`))
	if err != nil {
		t.Fatal(err)
	}
	return made
}

const sampleRole = `{"fabric":["read"],"collections":{"orders":["read","write"],"*":["read"]},"workers":{"report":["run"]},` +
	`"fields":{"customers":{"hide":["password","address.street"],"change":["stock"]}},"rows":{"orders":"d.owner == @user"},"operations":{"deny":["exportCollection"]}}`

func TestRoleRoundTrip(t *testing.T) {
	t.Parallel()
	for _, text := range []string{sampleRole, `{}`, `{"collections":{"orders":["write"]}}`} {
		r, err := policy.ParseRole(mustParse(t, text))
		if err != nil {
			t.Fatal(err)
		}
		if !value.Identical(r.Value(), mustParse(t, text)) {
			t.Errorf("%s came back as %s", text, r.Value())
		}
	}
	r, err := policy.ParseRole(mustParse(t, `{"collections":{"orders":"read"}}`))
	if err != nil || r.Value().String() != `{"collections":{"orders":["read"]}}` {
		t.Errorf("a single right without an array: %s, %v", r.Value(), err)
	}
}

func TestParseRoleErrors(t *testing.T) {
	t.Parallel()
	for text, why := range map[string]string{
		`[]`:                                             "the role: an object",
		`{"colections":{}}`:                              `colections: this member is not known; did you mean "collections"?`,
		`{"zzz":1}`:                                      `there is "fabric"`,
		`{"collections":["orders"]}`:                     `collections: an object such as {"orders": ["read"]} is wanted, not an array`,
		`{"collections":{"o":["reed"]}}`:                 `collections.o: "reed" is not a valid right here; did you mean "read"?`,
		`{"collections":{"o":["run"]}}`:                  `"run" is not a valid right here`,
		`{"collections":{"":["read"]}}`:                  "a name is empty",
		`{"workers":{"o":3}}`:                            "workers.o: an array of rights",
		`{"fields":{"o":{"hid":["a"]}}}`:                 `fields.o.hid: this member is not known; did you mean "hide"?`,
		`{"fields":{"o":{"hide":["a."]}}}`:               "fields.o.hide: invalid path",
		`{"fields":{"o":{"hide":["_key"]}}}`:             "belongs to the document",
		`{"fields":{"o":{"hide":["a"],"change":["a"]}}}`: "is hidden",
		`{"rows":{"o":"d.owner = @user"}}`:               "rows.o: ",
		`{"rows":{"o":"d.owner == "}}`:                   "column",
		`{"rows":{"o":"owner == @user"}}`:                "write d.owner",
		`{"rows":{"o":true}}`:                            "a condition such as",
		`{"operations":{"alow":[]}}`:                     "operations.alow",
		`{"operations":{"deny":[1]}}`:                    "operations.deny",
	} {
		if _, err := policy.ParseRole(mustParse(t, text)); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", text, err, why)
		}
	}
}

func TestRightsOfCollectionsAndWorkers(t *testing.T) {
	t.Parallel()
	const read, write, admin, run = policy.Read, policy.Write, policy.Admin, policy.Run
	for _, of := range []struct {
		role string
		want map[string]policy.Right
	}{
		{sampleRole, map[string]policy.Right{"orders": read | write, "orders:events": read | write, "customers": read, "x": read, "_graphs": read}},
		{`{"collections":{"*":["read"],"salaries":[]}}`, map[string]policy.Right{"x": read, "salaries": 0, "_graphs": 0}},
		{`{"fabric":["read","write"]}`, map[string]policy.Right{"x": read | write, "_graphs": read}},
		{`{"fabric":["admin"],"collections":{"x":[]}}`, map[string]policy.Right{"x": read | write | admin | run, "_graphs": read | write | admin | run}},
		{`{"rows":{"orders":"d.owner == @user"}}`, map[string]policy.Right{"orders": read, "x": 0}},
		{`{"collections":{"log":["write"]}}`, map[string]policy.Right{"log": write}},
		{`{}`, map[string]policy.Right{"x": 0}},
	} {
		r := rights(t, of.role)
		for name, want := range of.want {
			if got := r.Collection(name).Right(); got != want {
				t.Errorf("%s: right to %s is %q, want %q", of.role, name, got, want)
			}
		}
	}
	r := rights(t, sampleRole)
	if r.Worker("report") != run || r.Worker("other") != read|run || r.Fabric() != read {
		t.Errorf("workers %q %q, fabric %q", r.Worker("report"), r.Worker("other"), r.Fabric())
	}
	if r.AllowsOperation("exportCollection") || !r.AllowsOperation("listCollections") {
		t.Error("denied operations are allowed, or others are not")
	}
	var unrestricted *policy.Rights
	if c := unrestricted.Collection("x"); !c.Whole() || !c.Right().Has(admin) || !unrestricted.AllowsOperation("x") || unrestricted.Fingerprint() != "" || !unrestricted.Worker("x").Has(run) {
		t.Error("nil rights do not allow everything")
	}
}

func TestShowFiltersRowsAndFields(t *testing.T) {
	t.Parallel()
	const own, open = `{"rows":{"c":"d.owner == @user"},"fields":{"c":{"hide":["pin","address.street","items.cost"]}}}`, `{"rows":{"c":"d.public"},"fields":{"c":{"hide":["owner","pin"]}}}`
	for _, of := range []struct {
		roles     []string
		doc, want string
	}{
		{[]string{own}, `{"owner":"bob"}`, ``},
		{[]string{own}, `{}`, ``},
		{[]string{own}, `{"owner":"ada","pin":1,"address":{"city":"Bern","street":"x"},"items":[{"cost":1,"n":2}]}`, `{"owner":"ada","address":{"city":"Bern"},"items":[{"n":2}]}`},
		{[]string{open}, `{"owner":"ada","pin":1,"public":true,"a":1}`, `{"a":1,"public":true}`},
		{[]string{own, open}, `{"owner":"ada","pin":1,"public":true,"address":{"street":"x"}}`, `{"owner":"ada","public":true,"address":{"street":"x"}}`},
		{[]string{own, open}, `{"owner":"ada","pin":1,"address":{"street":"x"}}`, `{"owner":"ada","address":{}}`},
		{[]string{own, `{"collections":{"c":["read"]}}`}, `{"owner":"bob","pin":1}`, `{"owner":"bob","pin":1}`},
		{[]string{`{"rows":{"c":"d.owner != @none"}}`}, `{"owner":"bob"}`, ``},
	} {
		c := rights(t, of.roles...).Collection("c")
		doc := mustParse(t, of.doc)
		got, ok := c.Redact(doc)
		stored, storedOK := c.RedactStored(&rows.Row{Collection: &rows.Collection{Name: "c"}, Text: value.AppendJSON(nil, doc), Key: []byte("k")})
		if ok != (of.want != "") || ok != storedOK {
			t.Errorf("%v: %s is seen: %v and %v", of.roles, of.doc, ok, storedOK)
		} else if want := mustParse(t, "["+of.want+"]").Items(); ok && (!value.Identical(got, want[0]) || string(stored.Text) != want[0].String()) {
			t.Errorf("%v: %s is seen as %s and %s", of.roles, of.doc, got, stored.Text)
		}
	}
}

func TestChangeEnforcesRowAndFieldRules(t *testing.T) {
	t.Parallel()
	const own, stock = `{"collections":{"c":["read","write"]},"rows":{"c":"d.owner == @user"},"fields":{"c":{"hide":["pin"]}}}`, `{"collections":{"c":["read","write"]},"fields":{"c":{"change":["stock","address.city"]}}}`
	for _, of := range []struct{ role, old, next, why string }{
		{own, `null`, `{"owner":"ada"}`, ""},
		{own, `null`, `{"owner":"bob"}`, "like this one"},
		{own, `null`, `{"owner":"ada","pin":1}`, `"pin"`},
		{own, `{"owner":"ada","pin":1}`, `{"owner":"ada","pin":1,"a":2}`, ""},
		{own, `{"owner":"ada","pin":1}`, `{"owner":"ada","pin":2}`, `"pin"`},
		{own, `{"owner":"ada"}`, `{"owner":"bob"}`, "would become"},
		{own, `{"owner":"bob"}`, `{"owner":"ada"}`, "like this one"},
		{own, `{"owner":"ada","pin":1}`, `null`, ""},
		{stock, `{"stock":1,"a":1}`, `{"stock":2,"a":1}`, ""},
		{stock, `{"stock":1,"a":1}`, `{"stock":1}`, `"a"`},
		{stock, `{"stock":1,"a":1}`, `{"stock":{"n":1},"a":1,"address":{"city":"Bern"}}`, ""},
		{stock, `{}`, `{"address":{"city":"Bern","street":"x"}}`, "address.street"},
		{stock, `{}`, `{"address":{}}`, "address"},
		{stock, `{}`, `{"approved":{"x":null}}`, "approved"},
		{stock, `{"approved":{"x":null}}`, `{}`, "approved"},
		{stock, `{"acl":{"bob":1}}`, `{"acl":{"bob":1,"eve":null}}`, "acl"},
		{own, `null`, `{"owner":"ada","pin":{"x":null}}`, "pin"},
		{stock, `{}`, `{"note":null,"address":{"city":"Bern","street":null}}`, ""},
		{stock, `{"stock":1}`, `null`, "may not be removed"},
		{stock, `null`, `{"stock":1,"_key":"k"}`, ""},
		{`{"collections":{"c":["read"]}}`, `null`, `{}`, "the right to write"},
	} {
		err := rights(t, of.role).Collection("c").Change(mustParse(t, of.old), mustParse(t, of.next))
		if (err == nil) != (of.why == "") || err != nil && !strings.Contains(err.Error(), of.why) {
			t.Errorf("%s to %s: %v, want %q", of.old, of.next, err, of.why)
		}
	}
}

func TestHiddenFieldsAreKept(t *testing.T) {
	t.Parallel()
	c := rights(t, `{"collections":{"c":["read","write"]},"fields":{"c":{"hide":["pin","address.street","items.cost"]}}}`).Collection("c")
	old := mustParse(t, `{"pin":1,"a":1,"address":{"city":"Bern","street":"x"},"items":[{"cost":1,"n":2}]}`)
	for next, want := range map[string]string{
		`{"items":[{"n":2}]}`:                          `{"pin":1,"address":{"street":"x"},"items":[{"cost":1,"n":2}]}`,
		`{"address":{"city":"Ulm"},"items":[{"n":2}]}`: `{"pin":1,"address":{"city":"Ulm","street":"x"},"items":[{"cost":1,"n":2}]}`,
		`{"pin":1}`:                   `"pin" may not be written`,
		`{"address":{"street":null}}`: `"address.street" may not be written`,
		`{"address":3}`:               `"address" may not be replaced`,
		`{"items":[]}`:                `"items" may not be replaced`,
		`{}`:                          `"items" may not be replaced`,
	} {
		got, err := c.KeepHidden(old, mustParse(t, next))
		if want[0] == '{' {
			if err != nil || !value.Identical(got, mustParse(t, want)) {
				t.Errorf("%s became %s, %v", next, got, err)
			}
		} else if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", next, err, want)
		}
	}
}

func TestFingerprints(t *testing.T) {
	t.Parallel()
	role, err := policy.ParseRole(mustParse(t, `{"rows":{"c":"d.owner == @user"}}`))
	if err != nil {
		t.Fatal(err)
	}
	rightsWith := func(attributes string) *policy.Rights {
		r, err := policy.Make([]policy.Role{role, role}, mustParse(t, attributes))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	ada, bob, again, nobody := rightsWith(`{"user":"ada"}`), rightsWith(`{"user":"bob"}`), rightsWith(`{"user":"ada","other":1}`), rightsWith(`{}`)
	if ada.Fingerprint() != again.Fingerprint() || ada.Fingerprint() == bob.Fingerprint() || ada.Shape() != bob.Shape() || ada.Shape() == nobody.Shape() {
		t.Error("want a fingerprint that depends on the values of the used attributes, and a shape that depends only on their presence")
	}
}

func FuzzParseRole(f *testing.F) {
	f.Add(sampleRole)
	f.Add(`{"rows":{"*":"NOT (d.a[0] IN [d.b, @c]) OR d.x[* FILTER CURRENT.y > 1].z ANY == @user"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		v, err := value.Parse([]byte(text), value.DefaultLimits)
		if err != nil {
			return
		}
		r, err := policy.ParseRole(v)
		if err != nil {
			return
		}
		again, err := policy.ParseRole(r.Value())
		if err != nil || !value.Identical(again.Value(), r.Value()) {
			t.Fatalf("%s is read as %s and then as %s, %v", text, r.Value(), again.Value(), err)
		}
		made, err := policy.Make([]policy.Role{r}, value.Object(value.Member{Name: "user", Value: value.String("ada")}))
		if err != nil {
			t.Fatal(err)
		}
		made.Collection("orders").Redact(v)
		_ = made.Collection("orders").Change(v, v)
	})
}

func BenchmarkShow(b *testing.B) {
	c := rights(b, `{"rows":{"c":"d.owner == @user"}}`).Collection("c")
	doc := &rows.Row{Collection: &rows.Collection{Name: "c"}, Text: []byte(`{"amount":12.5,"created":"2025-01-01T00:00:00Z","owner":"ada","status":"open"}`)}
	b.ReportAllocs()
	for b.Loop() {
		if _, ok := c.RedactStored(doc); !ok {
			b.Fatal("it is hidden")
		}
	}
}

// BenchmarkCheck measures the check that every request makes: whether the caller may read a whole collection.
func BenchmarkCheck(b *testing.B) {
	r := rights(b, `{"collections":{"orders":["read"],"other":["read","write"]},"rows":{"other":"d.owner == @user"}}`)
	b.ReportAllocs()
	for b.Loop() {
		if c := r.Collection("orders"); !c.Right().Has(policy.Read) || !c.Whole() {
			b.Fatal("it may not be read")
		}
	}
}

func TestFieldsStayHiddenWhenNoDocumentIsVisible(t *testing.T) {
	t.Parallel()
	const hide = `"fields":{"staff":{"hide":["salary"]}},"rows":{"staff":"d.team IN @teams"}`
	limit := &policy.Limit{
		Withdrawn:    func(string) policy.Right { return 0 },
		FieldSources: func(string) map[string][]string { return map[string][]string{"row": {"salary"}} },
	}
	for _, role := range []string{
		`{` + hide + `}`,
		`{` + hide + `,"memberships":{"teams":{"collection":"members","where":{"user":"@user"},"select":"team"}}}`,
		`{"fields":{"staff":{"hide":["salary","*"]}}}`,
	} {
		for _, r := range []*policy.Rights{rights(t, role), rights(t, role).WithLimit(limit)} {
			if c := r.Collection("staff"); !c.SeesNothing() || !c.Hides(value.Path{"salary"}) {
				t.Errorf("%s reveals the field", role)
			}
		}
		if rights(t, role, `{"collections":{"staff":["read"]}}`).Collection("staff").HidesFields() {
			t.Errorf("%s hides a field that another role shows", role)
		}
	}
}

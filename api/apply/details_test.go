package apply

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/roles"
	"github.com/selvedge-db/selvedge/value"
)

// wantDetails checks that each text occurs once in the details of changes, or never if it begins with "!".
func wantDetails(t *testing.T, changes []definition.Change, wants ...string) {
	t.Helper()
	var all string
	for _, c := range changes {
		all += strings.Join(c.Details, "\n") + "\n"
	}
	for _, want := range wants {
		text, absent := strings.CutPrefix(want, "!")
		if n := strings.Count(all, text); absent && n > 0 || !absent && n != 1 {
			t.Errorf("want %q in:\n%s", want, all)
		}
	}
}

func TestDetailsNameEntriesAndWiderAccess(t *testing.T) {
	t.Parallel()
	const base = `{"collections":{"a":{},"b":{},"c":{},"d":{},"e":{},"teams":{"indexes":[{"fields":["user"]}]},
			"photos":{"files":{"public":{"names":["cover"],"sizes":{"small":{"width":9}}}}},
			"s":{"schema":{"required":["first-long-field-name","second-long-field-name","third-long-field-name"]}}},
		"streams":{"q":{"subscriptions":{"one":{"private":true}}}},
		"roles":{"r":{"collections":{"e":[],"*":["read"],"a":["read","write"]},"workers":{"f":[]},"topics":{"x/#":["subscribe"]},
			"rows":{"a":"d.o == @user","b":"d.o == @user","c":"d.o == @user","d":"d.t IN @teams"},"fields":{"a":{"hide":["x.y"],"change":["n"]}},
			"memberships":{"teams":{"collection":"teams","where":{"user":"@user"},"select":"team"}},"operations":{"deny":["runQuery"]}}},
		"functions":{"f":{"code":"x","roles":["read"]}},
		"issuers":{"idp":{"issuer":"PROVIDER","audience":"app","require":{"aal":"aal2"},"roles":["r"]}}}`
	w := newFixture(t)
	declared := strings.Replace(base, "PROVIDER", keylessProvider(t), 1)
	w.must(errorOf(w.apply(w.declare(declared))))
	for _, c := range []struct{ edits, wants string }{
		{`"b":"d.o == @user",|`, "rows.b is removed|access widens: it reaches every row of b|!rows.a"},
		{`"b":"d.o == @user",||"b":{},|`, "!widen"},
		{`"b":"d.o|"b":"d.p`, "access may widen: the row rule of b becomes d.p"},
		{`"e":[],|`, "collections.e is removed|widens: it gains read on e"},
		{`"*":["read"]|"*":["admin"]`, "gains admin on the collections that it does not name|gains admin on b"},
		{`"a":["read","write"]|"a":["read"]`, "collections.a: |!widen"},
		{`"workers"|"fabric":["read"],"workers"`, "gains read on the fabric"},
		{`"f":[]|"f":["run"]`, "gains run on f"},
		{`"subscribe"|"publish"`, "rights on the topics x/#"},
		{`"x.y"|"x.y.z"`, "the field x.y of a is no longer hidden"},
		{`"x.y"|"x"`, "fields.a.hide: |!widen"},
		{`["n"]|["n","m"]`, "may change the field m of a"},
		{`,"change":["n"]|`, "every visible field of a"},
		{`,"operations":{"deny":["runQuery"]}|`, "operations.deny is removed|runQuery is no longer denied"},
		{`"select":"team"|"select":"org"`, "memberships.teams.select|may widen: the membership @teams"},
		{`"code":"x"|"code":"y"`, "code changes|!widen"},
		{`"code":"x"|"code":"x","public":true,"tickets":["read"]`, "without credentials|issue tickets for read"},
		{`,"roles":["read"]|`, "widens: it runs with all rights"},
		{`"roles":["read"]|"roles":[]`, "!widen"},
		{`"roles":["read"]|"runAs":"caller"`, "may widen: it runs with the rights of its caller"},
		{`"roles":["r"]|"roles":["write"]`, "each of its users gets the role write|loses the role r, which denies"},
		{`"app"|"other","roleClaims":{"groups":{"ops":["admin"]}}`, `"ops" in groups gets the role admin|the change of audience`},
		{`"aal2"|"aal2","sts":"active"`, "require.sts: |!widen"},
		{`"aal2"|"aal1"`, "may widen: the condition of the claim aal"},
		{`"require":{"aal":"aal2"},|`, "widens: the claim aal is no longer checked"},
		{`"names"|"originals":true,"names"`, "widens: anybody can download its files|!sizes small|!other names"},
		{`"small"|"large"`, "widens: anybody can download its images in the sizes large"},
		{`"names":["cover"],|`, "may widen: files with other names"},
		{`{"public":{"names":["cover"],"sizes":{"small":{"width":9}}}}|{"maxSize":9}`, "!widen"},
		{`"teams":{"indexes"|"new":{"files":{"public":{"originals":true}}},"teams":{"indexes"`, "widens: anybody can download its files"},
		{`"private":true|`, "widens: every caller"},
		{`"third-long-field-name"|"z"`, `schema.required gains "z" and loses "third-long-field-name"`},
	} {
		r := w.declare(strings.NewReplacer(strings.Split(c.edits, "|")...).Replace(declared))
		p, err := request(w, func(a *Application, ctx context.Context) (*plan, error) { return a.compare(ctx, r) })
		if w.must(err); len(p.problems) > 0 {
			t.Errorf("%s: %v", c.edits, p.problems)
		}
		wantDetails(t, p.changes(), strings.Split(c.wants, "|")...)
	}
}

// keylessProvider returns the address of an identity provider that publishes nothing.
func keylessProvider(t *testing.T) string {
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	return server.URL
}

func TestRoleOfAnIssuerIsNotRemoved(t *testing.T) {
	t.Parallel()
	w, address := newFixture(t), keylessProvider(t)
	wantRefused := func(text, issuer string) {
		t.Helper()
		if _, err := w.apply(w.declare(text)); err == nil || !strings.Contains(err.Error(), `the issuer "`+issuer+`" gives`) || len(w.pull().Roles) != 1 {
			t.Fatalf("%s: %v", text, err)
		}
	}
	issuers := `"issuers":{"idp":{"issuer":"` + address + `","audience":"app","roleClaims":{"groups":{"ops":["r"]}}}}`
	w.must(errorOf(w.apply(w.declare(`{"roles":{"r":{}},` + issuers + `}`))))
	wantRefused("{"+issuers+"}", "idp")
	w.must(errorOf(w.apply(w.declare(`{}`), oneStepPerRequest)))

	w.must(errorOf(w.apply(w.declare(`{"roles":{"r":{}}}`))))
	_, _, err := api.EndUsers{Service: w.service, Call: w.rootCall()}.SetIssuer(t.Context(), "byHand", api.Issuer{Issuer: address, Audience: "app", Roles: []string{"r"}})
	w.must(err)
	wantRefused(`{}`, "byHand")
	if warning := roles.Of(w.service).RemovalWarning(w.rootCall(), "r"); !strings.Contains(warning, "byHand") {
		t.Errorf("the warning of the single route is %q", warning)
	}
}

func TestPlanWarnsAboutStoredRows(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.must(errorOf(w.apply(w.declare(`{"collections":{"c":{},"kv":{"type":"keyvalue","expiration":true}},
		"seed":{"kv":[{"_key":"a","value":1,"expireAt":99999999999}]}` +
		migrationOf(`FOR i IN 1000..3999 INSERT MERGE({_key: CONCAT('k', i), i}, i % 100 == 0 ? {} : {n: 1}) INTO c`) + `}`))))
	declare := func(schema, rest string) Request {
		return w.declare(`{"collections":{"c":{"schema":` + schema + `},
			"kv":{"type":"keyvalue","expiration":true,"schema":{"not":{"required":["expireAt"]}}}}` + rest + `}`)
	}
	const required = `{"required":["n"]}`
	unhurried := schemaScans{fullTime: time.Hour, otherTime: time.Hour, spent: -time.Hour}
	for _, c := range []struct {
		schema, rest, role, wants string
		slow, late                bool
	}{
		{schema: required, wants: `rejects 30 of 3000 stored rows; their updates will fail|row "k1200": missing property 'n'|!k1300|!checked`},
		{schema: `{"required":["i"]}`, wants: "!warning"},
		{schema: `{"properties":{"i":{"maximum":3998}}}`, wants: `rejects 1 of|"k3999": at /i`},
		{schema: `{"level":"none","rule":` + required + `}`, wants: "!warning"},
		{schema: `{"level":"moderate","rule":` + required + `}`, wants: "still allows their updates"},
		{schema: required, rest: `,"migrations":[{"name":"n","language":"c8ql","code":"RETURN 1"}]`, wants: "rejects 30|unless the pending migrations"},
		{schema: required, slow: true, wants: "rejects 20 of 2000|only 2000 rows"},
		{schema: required, late: true, wants: "!rejects"},
		{schema: required, role: `"rows":{"c":"d.i >= 3900"}`, wants: "rejects 1 of 100|k3900|!k1000|that the caller may read"},
		{schema: required, role: `"fields":{"c":{"hide":["n"]}}`, wants: "!rejects|hides fields"},
		{schema: required, role: `"operations":{"deny":["runQuery"]}`, wants: "!rejects"},
	} {
		d, err := request(w, func(a *Application, ctx context.Context) (Difference, error) {
			if a.live.scans = unhurried; c.slow {
				a.live.scans.fullTime = time.Nanosecond
			} else if c.late {
				a.live.scans.spent = scanTotalTime
			}
			if c.role != "" {
				role, err := policy.ParseRole(w.json(`{"fabric":["admin"],` + c.role + `}`))
				w.must(err)
				rights, err := policy.Make([]policy.Role{role}, value.Object())
				w.must(err)
				restricted := *a.live.call
				restricted.Rights, a.live.call = rights, &restricted
			}
			return a.Diff(ctx, declare(c.schema, c.rest))
		})
		if w.must(err); len(d.Problems) > 0 {
			t.Errorf("%+v: %v", c, d.Problems)
		}
		wantDetails(t, d.Changes, strings.Split(c.wants, "|")...)
	}

	var requests []*Application
	changes, err := w.apply(declare(required, ""), oneStepPerRequest, func(a *Application) { a.live.scans, requests = unhurried, append(requests, a) })
	w.must(err)
	for i, a := range requests {
		if scanned := len(a.live.scans.done) > 0; scanned != (i == 0) {
			t.Errorf("request %d: scanned is %v", i, scanned)
		}
	}
	wantDetails(t, changes, "!checked")
}

func TestAddedAnnotationsAreNoChange(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	declare := func(column string) Request {
		return w.declare(`{"collections":{"x":{}},"pipelines":{"p":{"program":"CREATE STREAM x (v LONG); INSERT INTO o SELECT ` + column + ` AS v FROM x"}}}`)
	}
	w.must(errorOf(w.apply(declare("v"))))
	w.wantUnchanged(declare("v"))
	w.must(errorOf(w.apply(declare("v + 1")))) // it would be refused if it lost state
}

package apply

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/roles"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// wholeVersion declares a version in which each kind of object names the collection that only this version uses.
func (w *fixture) wholeVersion(name string, n int) string {
	return fmt.Sprintf(`"collections":{"a":{},"b":{}},"roles":{"app":{"collections":{%[1]q:["read","write"],"total":["read"]},"workers":{"*":["run"]}},"only-%[1]s":{}},
		"subjectLimits":{"streams":%[2]d},"materialized":{"total":{"query":"FOR d IN %[1]s RETURN {of: '%[1]s'}"}},"seed":{"a":[{"_key":"1"}],"b":[{"_key":"1"}]},
		"issuers":{"login-%[1]s":{"issuer":%[3]q,"audience":"shop","roles":["only-%[1]s"]}},
		"queries":{"put":{"query":"INSERT {} INTO %[1]s RETURN '%[1]s'"}},
		"functions":{"order":{"roles":["app"],"code":"export default (e, db) => { db.insert('%[1]s', {}); return db.query('FOR d IN total LIMIT 1 RETURN d.of')[0] + '%[1]s' }"},
			"mine":{"runAs":"caller","code":"export default (e, db) => { db.insert('%[1]s', {}); return '%[1]s' }"},
			"pay":{"action":true,"roles":["app"],"code":"export default async (e, db) => { db.insert('%[1]s', {}); db.insert('%[1]s', {}); return '%[1]s' }"},
			"payMine":{"action":true,"runAs":"caller","code":"export default async (e, db) => { db.insert('%[1]s', {}); return '%[1]s' }"}}`, name, n, w.providerURL())
}

// providerURL returns the address of an identity provider that lasts as long as the test.
func (w *fixture) providerURL() string {
	if w.provider == nil {
		w.provider = httptest.NewServer(new(issuertest.Provider))
		w.t.Cleanup(w.provider.Close)
	}
	return w.provider.URL
}

// ticketWith returns the credential of a ticket that has one role.
func (w *fixture) ticketWith(role string) string {
	w.t.Helper()
	ticket, _, err := w.access.Delegate(w.t.Context(), "apikey "+rootKey, false, access.Scope{Fabric: w.name, Roles: []string{role}}, time.Hour)
	w.must(err)
	return "bearer " + ticket
}

// as runs a verb through Service.Do.
func (w *fixture) as(key, op, resource string, verb func(context.Context, *api.Call) error) error {
	r := api.Request{Operation: operation.Find(op), Resource: resource, Call: &api.Call{}, Envelope: &api.Envelope{Authorization: key, Fabric: w.name}}
	return w.service.Do(w.t.Context(), &r, func(ctx context.Context, r *api.Request) error { return verb(ctx, r.Call) })
}

func TestOneCommitSwitchesEverything(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(w.wholeVersion("a", 1))
	var commits [][]string
	stop := w.fabric.Observers().Add(func(r *changelog.Record) {
		for _, tx := range r.Transactions {
			var switched []string
			for _, c := range tx.Changes {
				isActive := c.Name == reserved.EndUsers && (strings.HasPrefix(c.Key, "issuer:login-b") || c.Key == ":limits") || c.Name == reserved.QueryWorkers || c.Name == reserved.Roles
				if isActive || c.Name == reserved.AppliedData && strings.HasPrefix(c.Key, "role:") {
					switched = append(switched, c.Name)
				}
			}
			if switched != nil {
				commits = append(commits, sortedSet(switched))
			}
		}
	})
	w.deploy(w.wholeVersion("b", 2))
	stop()
	if want := []string{reserved.QueryWorkers, reserved.AppliedData, reserved.EndUsers}; len(commits) != 1 || !slices.Equal(commits[0], want) {
		t.Errorf("the commits have changed %v, want one with %v", commits, want)
	}
	w.wantUnchanged(w.declare("{" + w.wholeVersion("b", 2) + "}"))
}

func TestFailedSwitchChangesNothing(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(w.wholeVersion("a", 1))
	before := w.pull()
	next := w.declare("{" + strings.Replace(w.wholeVersion("b", 2), `"queries":{`, `"queries":{"q":{"query":"RETURN 1"},`, 1) + "}")
	_, err := w.apply(next, func(a *Application) {
		do := a.live.runOperation
		a.live.runOperation = func(id, resource string, verb func() error) error {
			if id == "saveWorker" { // the commit finds the name taken
				w.must(errorOf(w.service.SaveQuery(t.Context(), w.rootCall(), &api.SaveRequest{Name: "q", Text: "RETURN 2"})))
			}
			return do(id, resource, verb)
		}
	})
	w.wantText(fmt.Sprint(err), `switch\", before the switch`)
	w.must(w.service.RemoveQuery(t.Context(), w.rootCall(), "q"))
	if after := w.pull(); !equalJSON(before, after) {
		t.Errorf("the failed switch has changed %v", differences(before, after))
	}
}

// hookedRunner calls a hook before it runs a function.
type hookedRunner struct {
	program.Runner
	hook func()
}

func (r *hookedRunner) Run(ctx context.Context, f *sandbox.Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if hook := r.hook; hook != nil {
		r.hook = nil
		hook()
	}
	return r.Runner.Run(ctx, f, event, host)
}

func TestACallHasTheRightsOfItsVersion(t *testing.T) {
	t.Parallel()
	runner := &hookedRunner{Runner: engine()}
	w := newFixtureWith(t, runner)
	versions := []string{"a", "b"}
	w.deploy(w.wholeVersion("a", 1))
	key := w.ticketWith("app")
	switchVersion := func() { slices.Reverse(versions); w.deploy(w.wholeVersion(versions[0], 1)) }
	call := func(name string, admitted func()) (result string, err error) {
		err = w.as(key, "callFunction", name, func(ctx context.Context, c *api.Call) error {
			if admitted(); name == "put" {
				b, err := w.service.RunQuery(ctx, c, name, &api.QueryRequest{})
				result = string(b.Rows)
				return err
			}
			text, err := functions.Of(w.service).Call(ctx, c, name, []byte("{}"))
			result = string(text)
			return err
		})
		return strings.Trim(result, `"`), err
	}
	for _, name := range []string{"order", "mine", "pay", "payMine", "put"} {
		if got, err := call(name, switchVersion); got == "" || strings.Trim(got, versions[0]) != "" {
			t.Errorf("%s, admitted before the switch to %s: got %q, %v", name, versions[0], got, err)
		}
	}
	for _, name := range []string{"pay", "payMine"} {
		runner.hook = switchVersion
		if got, err := call(name, func() {}); got != versions[1] {
			t.Errorf("%s, begun before the switch to %s: got %q, %v", name, versions[0], got, err)
		}
	}
	runner.hook = func() { w.setRole("app", `{"workers":{"*":["run"]}}`) }
	if _, err := call("pay", func() {}); err == nil {
		t.Error("a running action has kept a right that was withdrawn by hand")
	}
	_, err := call("order", func() { w.deploy(strings.Replace(w.wholeVersion("a", 1), `"*":["run"]`, `"pay":["run"]`, 1)) })
	if api.AsError(err).Code != api.Forbidden {
		t.Errorf("a caller of the old version has run the code of the new one: %v", err)
	}
}

func (w *fixture) setRole(name, rules string) {
	w.t.Helper()
	w.must(errorOf(roles.Of(w.service).SetRole(w.t.Context(), w.rootCall(), name, w.json(rules))))
}

func (w *fixture) wantRole(name, want string) {
	w.t.Helper()
	r, err := w.access.Role(w.tenant, w.name, name)
	if want == "" && err == nil || want != "" && !value.Equal(r.Rules, w.json(want)) {
		w.t.Errorf("role %s: got %s, %v, want %s", name, r.Rules, err, want)
	}
}

func TestRolesByHandAndByDeploy(t *testing.T) {
	t.Parallel()
	const read, write, both = `{"fabric":["read"]}`, `{"fabric":["write"]}`, `{"fabric":["read","write"]}`
	w := newFixture(t)
	w.setRole("own", read)
	w.setRole("r", read)
	w.deploy(`"roles":{"r":` + both + `}`)
	w.wantRole("own", read)
	w.wantRole("r", both)
	w.setRole("r", write)
	w.wantRole("r", write)
	w.deploy(`"roles":{"r":` + both + `,"s":` + read + `}`)
	w.wantRole("r", both)
	for _, name := range []string{"r", "s"} {
		w.must(roles.Of(w.service).DropRole(t.Context(), w.rootCall(), name))
		w.wantRole(name, "")
	}
	w.deploy(`"roles":{"r":` + read + `}`)
	w.wantRole("r", read)
	w.setRole("r", write)
	w.deploy(`"collections":{}`)
	w.wantRole("r", "")
	w.setRole("r", both)
	w.deploy(`"collections":{"a":{}}`)
	w.wantRole("r", both)
	w.wantRole("own", read)
}

func TestBesideTheOlderReleaseNoVersionGetsTheRightsOfTheOther(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	mixed := func(a *Application) { a.live.mixed = true }
	w.must(errorOf(w.apply(w.declare("{"+w.wholeVersion("a", 1)+"}"), mixed)))
	var order []string
	stop := w.fabric.Observers().Add(func(r *changelog.Record) {
		for _, tx := range r.Transactions {
			for _, c := range tx.Changes {
				if c.Name == reserved.QueryWorkers || c.Name == reserved.Roles && strings.HasSuffix(c.Key, ":app") || c.Name == reserved.AppliedData && strings.HasPrefix(c.Key, "role:") {
					order = append(order, c.Name)
				}
			}
		}
	})
	next := w.declare("{" + w.wholeVersion("b", 2) + "}")
	w.must(errorOf(w.apply(next, mixed)))
	stop()
	if want := []string{reserved.Roles, reserved.QueryWorkers, reserved.Roles}; !slices.Equal(order, want) {
		t.Errorf("got changes of %v, want %v", order, want)
	}
	w.wantUnchanged(next)
}

func TestNewChecksHoldFromTheSwitchOn(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"collections":{"a":{}},"seed":{"a":[{"_key":"1"}]},"queries":{"q":{"query":"RETURN 1"}}`)
	next := w.declare(`{"collections":{"a":{"invariants":{"check":["n > 0"]}}},"queries":{"q":{"query":"RETURN 2"}}` + migrationOf("FOR d IN a UPDATE d WITH {n: 1} IN a") + "}")
	stopAfterSwitch := func() {
		pointer := changeset.SwitchedAt(w.fabric)
		_, err := w.apply(next, func(a *Application) {
			do := a.live.runOperation
			a.live.runOperation = func(id, resource string, verb func() error) error {
				if changeset.SwitchedAt(w.fabric) != pointer {
					return api.Fail(api.ShuttingDown, "")
				}
				return do(id, resource, verb)
			}
		})
		w.wantText(fmt.Sprint(err), "after the switch")
	}
	insert := func() error {
		return errorOf(w.service.Query(t.Context(), w.rootCall(), &api.QueryRequest{Text: "INSERT {n: 0} INTO a"}))
	}
	stopAfterSwitch()
	w.wantText(fmt.Sprint(insert()), "does not hold")
	w.deploy(`"collections":{"a":{}},"queries":{"q":{"query":"RETURN 2"}}` + migrationOf("FOR d IN a UPDATE d WITH {n: 1} IN a"))
	w.must(insert())
}

// The next holder of the lock has only the commits that have written it.
func TestEachSwitchWritesTheLock(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"roles":{"r":{"fabric":["read"]}}`)
	var writesLock []bool
	stop := w.fabric.Observers().Add(func(r *changelog.Record) {
		for _, tx := range r.Transactions {
			var hasRole, hasLock bool
			for _, c := range tx.Changes {
				hasRole = hasRole || c.Name == reserved.AppliedData && strings.HasPrefix(c.Key, "role:")
				hasLock = hasLock || c.Name == reserved.Application && c.Key == "lock"
			}
			if hasRole {
				writesLock = append(writesLock, hasLock)
			}
		}
	})
	w.deploy(`"collections":{"a":{}},"roles":{"r":{"fabric":["read"],"fields":{"a":{"hide":["pin"]}}}}`) // the role is first denied the new collection
	stop()
	if !slices.Equal(writesLock, []bool{true, true}) {
		t.Errorf("got %v, want two switches that write the lock", writesLock)
	}
}

// A crash can follow each commit, and machines without the fabric have only the system fabric.
func TestTheSystemFabricHasAWithdrawalBeforeItsSwitch(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"roles":{"r":{"fabric":["read"]},"s":{}}`)
	var order []string
	stop := w.fabric.Observers().Add(func(r *changelog.Record) {
		for _, tx := range r.Transactions {
			for _, c := range tx.Changes {
				if c.Name == reserved.AppliedData && strings.HasPrefix(c.Key, "role:") {
					order = append(order, "switch")
				} else if c.Name == reserved.Config && c.Type == changelog.Write && strings.Contains(c.Key, ":announced.") {
					order = append(order, "announce")
				}
			}
		}
	})
	w.deploy(`"collections":{"a":{}},"roles":{"r":{"fabric":["read"],"fields":{"a":{"hide":["pin"]}}}}`)
	stop()
	if want := []string{"announce", "switch", "announce", "announce", "switch", "switch"}; !slices.Equal(order, want) {
		t.Errorf("got %v, want %v", order, want)
	}
}

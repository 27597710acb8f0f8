package membership_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/membership"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

const byUser = `"where":{"user":"@user"},"select":"team"`

// role returns a role with the membership "teams": a caller attribute that is looked up in the collection "members", and that
// the row condition can use.
func role(lookup, condition string) string {
	return `{"memberships":{"teams":{"collection":"members",` + lookup + `}},"rows":{"notes":"` + condition + `"}}`
}

func memberRole() string { return role(byUser, "d.team IN @teams") }

// fixture is a fabric with the collection "members", which has an index on "user".
type fixture struct {
	t        testing.TB
	store    *fabrictest.Store
	config   fabric.Config
	fabric   *fabric.Fabric
	cache    membership.Cache
	resolver *membership.Resolver
	applied  atomic.Pointer[func()] // runs once a batch is visible in the store, before observers are notified
}

func newFixture(t testing.TB) *fixture {
	x := &fixture{t: t}
	x.store = &fabrictest.Store{DB: memory.New(memory.Options{}), Applied: func() {
		if f := x.applied.Load(); f != nil {
			(*f)()
		}
	}}
	x.config = fabric.Config{Name: "test", DB: x.store, Env: env.Real(), Options: fabric.Options{Number: 1}}
	f, err := fabric.Open(x.config)
	x.must(err)
	t.Cleanup(func() { x.must(f.Close()) })
	x.fabric, x.resolver = f, x.cache.Resolver(f)
	_, err = f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "members", Type: fabric.DocumentCollection}, nil)
	x.must(err)
	x.index(fabric.IndexSpec{Name: "byuser", Type: "persistent", Fields: []string{"user"}})
	return x
}

func (x *fixture) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *fixture) parse(text string) value.Value {
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	x.must(err)
	return v
}

func (x *fixture) index(spec fabric.IndexSpec) {
	_, _, err := x.fabric.CreateIndex(x.t.Context(), "members", spec)
	x.must(err)
}

func (x *fixture) commit(writes ...fabric.Write) {
	_, err := x.fabric.Commit(x.t.Context(), fabric.Transaction{Writes: writes})
	x.must(err)
}

func (x *fixture) put(key, doc string) {
	x.commit(fabric.NewWrite(fabric.Upsert, "members", key, x.parse(doc)))
}

// caller returns the rights of a user with the given roles. The user has an attribute "teams", which a membership of that name must shadow.
func (x *fixture) caller(user string, rules ...string) *policy.Rights {
	var roles []policy.Role
	for _, text := range rules {
		r, err := policy.ParseRole(x.parse(text))
		x.must(err)
		roles = append(roles, r)
	}
	rights, err := policy.Make(roles, x.parse(`{"teams":["d"],"user":"`+user+`"}`))
	x.must(err)
	rights, err = x.resolver.Bind(rights)
	x.must(err)
	return rights
}

// visibleTeams lists the teams, out of a to d, whose notes the caller can currently see.
func visibleTeams(rights *policy.Rights) (teams string) {
	rights, err := rights.Current()
	if err != nil {
		return err.Error()
	}
	for _, team := range []string{"a", "b", "c", "d"} {
		if _, ok := rights.Collection("notes").Redact(value.Lazy(`{"team":"` + team + `"}`)); ok {
			teams += team
		}
	}
	return teams
}

func (x *fixture) expect(rights *policy.Rights, want string) {
	x.t.Helper()
	if got := visibleTeams(rights); got != want {
		x.t.Errorf("sees the teams %q, want %q", got, want)
	}
}

func (x *fixture) watch(rights *policy.Rights) context.Context {
	ctx, stop := rights.Watch(x.t.Context())
	x.t.Cleanup(stop)
	return ctx
}

func TestLookups(t *testing.T) {
	t.Parallel()
	x := newFixture(t)
	x.index(fabric.IndexSpec{Type: "persistent", Fields: []string{"users[*]"}})
	x.index(fabric.IndexSpec{Type: "persistent", Fields: []string{"owner", "since"}, Sparse: true})
	x.put("1", `{"user":"ann","team":"a","level":1.0}`)
	x.put("2", `{"user":"ann","team":"b","level":"1"}`)
	x.put("3", `{"user":"anna","team":"c"}`)
	x.put("4", `{"user":"ann"}`)
	x.put("c", `{"users":["bob","ann"],"owner":"ann"}`)
	x.put("ann", `{"in":["b",null,"c"]}`)
	const in, notIn, byArray = "d.team IN @teams", "d.team NOT IN @teams", `"where":{"users[*]":"@user"},"select":"_key"`
	for _, c := range []struct {
		name, want string
		roles      []string
	}{
		{"index", "ab", []string{memberRole()}},
		{"negation", "cd", []string{role(byUser, notIn)}},
		{"constant", "a", []string{role(`"where":{"user":"@user","level":1},"select":"team"`, in)}},
		{"array", "c", []string{role(byArray, in)}},
		{"key", "bc", []string{role(`"where":{"_key":"@user"},"select":"in"`, in)}},
		{"one name in two roles", "abc", []string{memberRole(), role(byArray, in)}},
		{"attribute in another role", "abd", []string{memberRole(), `{"rows":{"notes":"` + in + `"}}`}},
		{"no attribute", "", []string{role(`"where":{"user":"@nick"},"select":"team"`, notIn)}},
		{"no index", "", []string{role(`"where":{"team":"@user"},"select":"team"`, notIn)}},
		{"incomplete index", "", []string{role(`"where":{"owner":"@user"},"select":"_key"`, notIn)}},
		{"no collection", "", []string{strings.Replace(role(byUser, notIn), `"members"`, `"none"`, 1)}},
	} {
		if got := visibleTeams(x.caller("ann", c.roles...)); got != c.want {
			t.Errorf("%s: sees %q, want %q", c.name, got, c.want)
		}
	}
}

func TestChangesWakeAffectedWatchers(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*fixture){
		"remove":   func(x *fixture) { x.commit(fabric.NewWrite(fabric.Remove, "members", "1", value.Null())) },
		"reassign": func(x *fixture) { x.put("1", `{"user":"eve","team":"a"}`) },
		"truncate": func(x *fixture) { x.must(x.fabric.Truncate(x.t.Context(), "members")) },
		"expire":   func(*fixture) { time.Sleep(time.Minute) },
		"schema": func(x *fixture) {
			_, err := x.fabric.DropIndex(x.t.Context(), "members", "byuser")
			x.must(err)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			x := newFixture(t)
			x.index(fabric.IndexSpec{Type: "ttl", Fields: []string{"at"}, ExpireAfter: 10})
			ann, bob := x.caller("ann", memberRole()), x.caller("bob", memberRole())
			x.put("1", fmt.Sprintf(`{"user":"ann","team":"a","at":%d}`, time.Now().Unix()))
			x.expect(ann, "a")
			concerned, other := x.watch(ann), x.watch(bob)
			change(x)
			if synctest.Wait(); concerned.Err() == nil || other.Err() != nil && name != "schema" {
				t.Errorf("%s: the watch of the member has %v, that of another caller %v", name, concerned.Err(), other.Err())
			}
			x.expect(ann, "")
		})
	}
}

func TestRevocationAppliesBeforeObserversRun(t *testing.T) {
	t.Parallel()
	x := newFixture(t)
	ann := x.caller("ann", memberRole())
	x.put("1", `{"user":"ann","team":"a"}`)
	x.expect(ann, "a")
	check := func() {
		if d, _, _, _ := x.fabric.Core().Get("members", "1", 0); strings.Contains(string(d.Text), `"b"`) {
			x.expect(ann, "b")
		}
	}
	x.applied.Store(&check)
	x.put("1", `{"user":"ann","team":"b"}`)
	x.applied.Store(nil)
}

// Memberships also stay current on a follower machine, which has a read-only view of the fabric.
func TestFollowedFabric(t *testing.T) {
	t.Parallel()
	x := newFixture(t)
	followed, err := x.store.Followers.Open(x.config)
	x.must(err)
	x.resolver = x.cache.Resolver(followed)
	ann := x.caller("ann", memberRole())
	x.put("1", `{"user":"ann","team":"a"}`)
	x.expect(ann, "a")
	x.put("1", `{"user":"bob","team":"a"}`)
	x.expect(ann, "")
	x.must(followed.Close())
}

func TestEqualMembershipsShareResults(t *testing.T) {
	t.Parallel()
	x := newFixture(t)
	x.put("1", `{"user":"ann","team":"a"}`)
	x.put("2", `{"user":"bob","team":"a"}`)
	ann, bob, eve := x.caller("ann", memberRole()), x.caller("bob", memberRole()), x.caller("eve", memberRole())
	if ann.Fingerprint() != bob.Fingerprint() || ann.Fingerprint() == eve.Fingerprint() || ann.Shape() != eve.Shape() {
		t.Error("want one result for equal teams, and one plan for all")
	}
}

func TestTooManyValuesAreRefused(t *testing.T) {
	t.Parallel()
	x := newFixture(t)
	ann := x.caller("ann", memberRole())
	x.put("1", `{"user":"ann","team":[`+strings.Repeat("1,", 100_000)+`1]}`)
	var refusal *errcode.Error
	if _, err := ann.Current(); !errors.As(err, &refusal) || refusal.Code != errcode.ResourceLimit {
		t.Errorf("got %v, want a resource limit", err)
	}
	x.put("1", `{"user":"ann","team":"a"}`)
	x.expect(ann, "a")
}

// BenchmarkMillionMemberships has 5,000 watching callers. One has 5,000 memberships.
func BenchmarkMillionMemberships(b *testing.B) {
	x := newFixture(b)
	for batch := range 1000 {
		writes := make([]fabric.Write, 1000)
		for i := range writes {
			n, user := batch*1000+i, "many"
			if n >= 5000 {
				user = fmt.Sprint("u", n/10)
			}
			writes[i] = fabric.NewWrite(fabric.Insert, "members", fmt.Sprint(n), x.parse(fmt.Sprintf(`{"user":%q,"team":"t%d"}`, user, n)))
		}
		x.commit(writes...)
	}
	for i := range 5000 {
		x.watch(x.caller(fmt.Sprint("u", 500+i), memberRole()))
	}
	for name, user := range map[string]string{"10": "u500", "5000": "many"} {
		rights, err := x.caller(user, memberRole()).Current()
		x.must(err)
		b.Run("cached/"+name, func(b *testing.B) {
			for b.Loop() {
				visibleTeams(rights)
			}
		})
		b.Run("changed/"+name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				x.put(user, fmt.Sprintf(`{"user":%q,"team":"n%d"}`, user, i))
				visibleTeams(rights)
			}
		})
	}
}

package livequery_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// fixedRights is embedded by callers whose permissions do not depend on stored data, and so need no refresh.
type fixedRights struct{}

func (fixedRights) Refresh() error { return nil }

func (fixedRights) Watch(ctx context.Context) (context.Context, context.CancelFunc) {
	return ctx, func() {}
}

// keyLister stands in for the query engine: its rows are the keys of the collection "read".
type keyLister struct {
	fixedRights
	scope     livequery.Scope
	runs      int
	hiddenKey string // a key that the client may not see

	queueFullUntil time.Time
}

func (k *keyLister) Scope() livequery.Scope { return k.scope }
func (k *keyLister) Restrict(*live.ReadSet) {}

func (k *keyLister) CircuitEnv([]string) (circuitrunner.Env, bool) { return circuitrunner.Env{}, false }

func (k *keyLister) Run(_ context.Context, reads func(string), row func([]byte) error) (int64, error) {
	k.runs++
	if time.Now().Before(k.queueFullUntil) {
		return 0, errcode.Fail(errcode.QueueFull, "try again")
	}
	reads("read")
	v := k.scope.Fabric.View()
	defer func() { _ = v.Close() }()
	return 0, v.Each("read", "", false, func(d fabric.Document) bool { return d.Key == k.hiddenKey || row([]byte(d.Key)) == nil })
}

type fixture struct {
	t        *testing.T
	fabric   *fabric.Fabric
	registry livequery.Registry
}

func newFixture(t *testing.T) *fixture { return newLimitedFixture(t, fabric.Limits{}) }

func newLimitedFixture(t *testing.T, limits fabric.Limits) *fixture {
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1, Limits: limits}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	for _, name := range []string{"read", "unread"} {
		if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil); err != nil {
			t.Fatal(err)
		}
	}
	return &fixture{t: t, fabric: f}
}

func (x *fixture) open(rights string, every time.Duration) (*livequery.Query, *keyLister) {
	x.t.Helper()
	caller := &keyLister{scope: livequery.Scope{Fabric: x.fabric, Rights: rights}}
	q := x.registry.Open(x.t.Context(), env.Real().Clock, caller, livequery.Request{Text: "FOR d IN read RETURN d._key", RefreshInterval: every})
	x.expect(q, `{"result":[]}`)
	return q, caller
}

func (x *fixture) insert(collection, key string) {
	x.t.Helper()
	if _, err := x.fabric.Commit(x.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, collection, key, value.Object())}}); err != nil {
		x.t.Fatal(err)
	}
}

// expect checks the next message. An empty want means that no message may arrive within a minute.
func (x *fixture) expect(q *livequery.Query, want string) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	got := ""
	m, err := q.Next(ctx)
	if err == nil {
		got = string(m.AppendJSON(nil))
	}
	if got != want || err != nil && ctx.Err() == nil {
		x.t.Fatalf("got %s, %v; want %s", got, err, want)
	}
}

const firstInsert = `{"changes":[{"at":0,"remove":0,"insert":[1]}]}`

// Clients share the runs of a query only if they have the same fabric and permissions.
func TestOnlyEqualScopesShareRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		first, a := x.open("reader", 0)
		second, b := x.open("reader", 0)
		other, c := x.open("admin", 0)
		x.insert("read", "1")
		for _, q := range []*livequery.Query{first, second, other} {
			x.expect(q, firstInsert)
		}
		if a.runs != 2 || b.runs != 1 || c.runs != 2 {
			t.Errorf("the callers ran the query %d, %d and %d times, want 2, 1 and 2", a.runs, b.runs, c.runs)
		}
	})
}

func TestOtherCollectionsCauseNoRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		q, caller := x.open("", 0)
		x.insert("unread", "1")
		x.expect(q, "")
		if caller.runs != 1 {
			t.Errorf("the query ran %d times, want once", caller.runs)
		}
	})
}

// With Request.RefreshInterval, a query runs periodically even if no data changes.
func TestPeriodicQueryRunsWithoutChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		q, caller := x.open("", 25*time.Second)
		x.expect(q, "")
		if caller.runs != 3 {
			t.Errorf("the query ran %d times in a minute, want 3", caller.runs)
		}
	})
}

// A query moves to another shared execution when its permissions change. That execution's diffs are relative to its own
// previous result, which the client never had.
func TestChangeOfRightsDiffsAgainstTheClientsRows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		q, caller := x.open("all", 0)
		x.insert("read", "1")
		x.expect(q, firstInsert)
		caller.scope.Rights = "renamed"
		x.expect(q, "")
		caller.scope.Rights, caller.hiddenKey = "restricted", "1"
		x.expect(q, `{"changes":[{"at":0,"remove":1,"insert":[]}]}`)
	})
}

// revokedInRun is a caller that loses its permission to read the key "1" during the run that finds it.
type revokedInRun struct{ keyLister }

func (r *revokedInRun) Refresh() error {
	if r.runs > 0 {
		r.scope.Rights, r.hiddenKey = "fewer", "1"
	}
	return nil
}

func TestResultOfAnOutdatedScopeIsNotDelivered(t *testing.T) {
	t.Parallel()
	x := newFixture(t)
	x.insert("read", "1")
	x.insert("read", "2")
	caller := &revokedInRun{keyLister{scope: livequery.Scope{Fabric: x.fabric}}}
	x.expect(x.registry.Open(t.Context(), env.Real().Clock, caller, livequery.Request{Text: "FOR d IN read RETURN d._key"}), `{"result":[2]}`)
}

func TestFullQueueOnlyDelaysAnOpenQuery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		q, caller := x.open("", 0)
		caller.queueFullUntil = time.Now().Add(time.Second)
		x.insert("read", "1")
		x.expect(q, firstInsert)
		if caller.runs > 10 {
			t.Errorf("the query ran %d times in a second", caller.runs)
		}
	})
}

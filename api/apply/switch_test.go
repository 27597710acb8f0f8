package apply

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// engine is shared, because compiling it takes seconds.
var engine = sync.OnceValue(func() *sandbox.Pool { return sandbox.NewPool(env.Real().Clock, quickjs.DefaultLimits()) })

func (w *fixture) rows(query string) string {
	w.t.Helper()
	b, err := w.service.Query(w.t.Context(), w.rootCall(), &api.QueryRequest{Text: query})
	w.must(err)
	return string(b.Rows)
}

func (w *fixture) wantRows(query, want string) {
	w.t.Helper()
	if got := w.rows(query); got != want {
		w.t.Errorf("%s: got %s, want %s", query, got, want)
	}
}

func (w *fixture) callFunction(name string) (string, error) {
	result, err := functions.Of(w.service).Call(w.t.Context(), w.rootCall(), name, []byte("{}"))
	return string(result), err
}

func (w *fixture) wantNoTransition() {
	w.t.Helper()
	for _, c := range w.fabric.Schema().All() {
		if c.Transition != nil {
			w.t.Errorf("%s is left with %s", c.Name, c.Transition.Text())
		}
	}
	if !(&target{call: w.rootCall()}).mayHoldData(fabric.LateWritesCollection) {
		return
	}
	v := w.fabric.View()
	defer func() { _ = v.Close() }()
	w.must(v.Each(fabric.LateWritesCollection, "", false, func(d fabric.Document) bool {
		// These reports are warnings about migrated rows.
		if text := string(d.Text); !strings.Contains(text, "it works in place") && !strings.Contains(text, "set its runIn") {
			w.t.Errorf("a marker is left: %s", d.Text)
		}
		return true
	}))
}

// shopVersion declares a version whose schemas accept only the rows of its own code. Its migration is not idempotent, so a row that it
// skips or visits twice is invalid too.
func (w *fixture) shopVersion(n int, migration string) Request {
	text := `{"collections":{"orders":{"schema":{"required":["v"],"properties":{"v":{"const":N}}},"invariants":{"check":["v == N"]}},
		"notes":{"isLocal":true,"schema":{"required":["fieldN"]}},"onlyN":{"indexes":[{"fields":["n"]}]}},
		"seed":{"orders":[{"_key":"seedN","v":N}]},"roles":{"r":{"collections":{"onlyN":["read"]}}},
		"queries":{"order":{"query":"Insert {v: N} into orders return N"}},"files":{"N":""},
		"functions":{"order":{"code":"export default (e, db) => { db.insert('orders', {v: N}); db.insert('notes', {fieldN: 1}); db.insert('onlyN', {}); return N }"},
			"pay":{"action":true,"code":"export default async (e, db) => { await new Promise(r => setTimeout(r, 2)); db.insert('orders', {v: N}); return N }"},
			"onlyN":{"code":"export default () => N"}},"migrations":[%s]}`
	r := w.declare(fmt.Sprintf(strings.ReplaceAll(text, "N", strconv.Itoa(n)), migration))
	r.AllowDestructive = true
	return r
}

func declareMigration(name, code string) string {
	language := "c8ql"
	if strings.HasPrefix(code, "export") {
		language = "js"
	}
	return fmt.Sprintf(`{"name":%q,"language":%q,"code":%q}`, name, language, code)
}

// shopClient uses the parts of shopVersion in a random order. None may fail, and none may be older than one before it.
type shopClient struct {
	*fixture
	rng     *rand.Rand
	version string
	orders  int
}

func (c *shopClient) use(part int) (version string, err error) {
	switch part {
	case 0:
		site, err := c.service.Sites.Current(c.t.Context(), c.rootCall())
		if err != nil {
			return "", err
		}
		return strings.Join(sortedKeys(site.Files), ""), nil
	case 1:
		c.orders++
		b, err := c.service.RunQuery(c.t.Context(), c.rootCall(), "order", &api.QueryRequest{})
		return string(b.Rows), err
	}
	c.orders++
	return c.callFunction([]string{"order", "pay"}[part-2])
}

func (c *shopClient) round() {
	for _, part := range c.rng.Perm(4) {
		version, err := c.use(part)
		if err != nil || version < c.version {
			c.t.Errorf("part %d has version %q after %q: %v", part, version, c.version, err)
		}
		c.version = version
	}
}

func (c *shopClient) during(work func()) {
	var stop atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stop.Load() && !c.t.Failed() {
			c.round()
		}
		c.round()
	})
	defer running.Wait()
	defer stop.Store(true)
	work()
}

func writesLock(t changelog.Transaction) bool {
	return slices.ContainsFunc(t.Changes, func(c changelog.Change) bool { return c.Name == reserved.Application })
}

// kill ends an apply at its nth write of the lock, which precedes each step and is part of each batch.
func (w *fixture) kill(r Request, n int) {
	_, _ = request(w, func(a *Application, ctx context.Context) (Result, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer w.fabric.Observers().Add(func(record *changelog.Record) {
			if record != nil && slices.ContainsFunc(record.Transactions, writesLock) {
				if n--; n == 0 {
					cancel()
				}
			}
		})()
		a.budget = time.Hour
		return a.Apply(ctx, r)
	})
}

// An apply is killed, or fails before or after an operation, at each point in turn. Then another one finishes it.
func TestClientsMeetOneVersion(t *testing.T) {
	t.Parallel()
	migrations := []string{
		declareMigration("m", "FOR d IN orders FILTER d._key > @after AND @limit > 0 SORT d._key LIMIT 4 UPDATE d WITH {v: d.v + 1} IN orders RETURN d._key"),
		declareMigration("m", `export default (after, db) => db.query('FOR d IN orders FILTER d._key > @after SORT d._key LIMIT 4 RETURN d', {after: after ?? ''})
			.map(d => db.update('orders', d._key, {v: d.v + 1}) && d._key).at(-1)`),
	}
	for seed := range testsize.Of[uint64](2, 12) {
		served := map[string]int{}
		for point, finished := 0, false; !finished && !t.Failed(); point++ {
			t.Run(fmt.Sprint(seed, "/", point), func(t *testing.T) {
				w, rng := newFixtureWith(t, engine()), rand.New(rand.NewPCG(seed, uint64(point)))
				w.must(errorOf(w.apply(w.shopVersion(1, ""))))
				next, after := w.shopVersion(2, migrations[rng.IntN(2)]), rng.IntN(2) == 0
				first, client := w.status().Version, &shopClient{fixture: w, rng: rng}
				client.during(func() {
					if seed%2 == 0 {
						w.kill(next, point+2) // the first write takes the lock
					} else {
						w.interrupt(next, point, after)
					}
				})
				w.migrateOwn()
				finished = w.status().Version != first
				served[client.version]++
				client.during(func() { w.must(errorOf(w.apply(next))) })
				w.migrateOwn()
				w.wantRows("FOR d IN orders COLLECT v = d.v WITH COUNT INTO n RETURN [v, n]", fmt.Sprintf("[2,%d]", client.orders+2))
				w.wantNoTransition()
				w.wantUnchanged(next)
			})
		}
		if t.Log(served); served["1"] < 5 || served["2"] < 2 {
			t.Fatalf("the faults have missed one side of the switch: %v", served)
		}
	}
}

func TestDeployBetweenLookupAndStartOfAnAction(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	w.must(errorOf(w.apply(w.shopVersion(1, ""))))
	call := w.rootCall()
	call.Detach = sync.OnceValue(func() context.Context {
		w.must(errorOf(w.apply(w.shopVersion(2, declareMigration("m", "FOR d IN orders UPDATE d WITH {v: 2} IN orders")))))
		return t.Context()
	})
	if version, err := functions.Of(w.service).Call(t.Context(), call, "pay", []byte("{}")); string(version) != "2" {
		t.Errorf("version %q: %v", version, err)
	}
}

func TestRemovedTriggerIsStoppedFirst(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{"events":true},"seen":{}}`
	trigger := func(name string) string {
		return fmt.Sprintf(`,"functions":{%q:{"stream":"a:events","code":"export default (e, db) => { db.insert('seen', {by: '%[1]s'}) }"}}`, name)
	}
	w.must(errorOf(w.apply(w.declare("{" + collections + "}"))))
	w.rows("FOR i IN 1..4001 INSERT {} INTO a")
	w.must(errorOf(w.apply(w.declare("{" + collections + trigger("old") + "}"))))
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		functions.Of(w.service).RunTriggers(ctx, functions.RunnerEnv(w.service, w.tenant, w.name, w.fabric, w.delivery))
	})
	defer running.Wait()
	defer stop()
	insert := func(by string) {
		w.rows("INSERT {} INTO a")
		for w.rows("FOR d IN seen FILTER d.by == '"+by+"' RETURN 1") == "" {
			_ = env.Sleep(w.t.Context(), w.service.Compute.Clock, time.Millisecond)
		}
	}
	next := func(n string) Request {
		return w.declare("{" + collections + trigger("new") + migrationOf("FOR d IN a FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH {n: "+n+"} IN a RETURN d._key") + "}")
	}
	if _, err := w.apply(next("FAIL(d._key)")); !strings.Contains(fmt.Sprint(err), "before the switch") {
		t.Fatal(err)
	}
	insert("old")
	for functions.Of(w.service).Backlog(ctx, w.rootCall(), "old").Messages > 0 {
		_ = env.Sleep(w.t.Context(), w.service.Compute.Clock, time.Millisecond)
	}
	w.must(errorOf(w.apply(next("1"), oneStepPerRequest)))
	insert("new")
	w.wantRows("FOR d IN seen SORT d.by RETURN d.by", `"new","old"`)
}

func TestRemovedPipelineIsStoppedFirst(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const collections = `"collections":{"a":{"events":true},"seen":{}}`
	w.deploy(collections + `,"pipelines":{"p":{"program":"CREATE SOURCE a WITH (type = 'database') (_key STRING); CREATE TABLE seen (id STRING); INSERT INTO seen SELECT _key AS id FROM a;"}}`)
	next := w.declare("{" + collections + migrationOf("INSERT {} INTO a") + "}")
	next.AllowDestructive = true
	out, err := request(w, func(a *Application, ctx context.Context) (Result, error) {
		oneStepPerRequest(a)
		return a.Apply(ctx, next)
	})
	w.must(err)
	var checks atomic.Int32
	runnerEnv := functions.RunnerEnv(w.service, w.tenant, w.name, w.fabric, w.delivery)
	isPaused := runnerEnv.IsPaused
	runnerEnv.IsPaused = func(name string) bool { checks.Add(1); return isPaused(name) }
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { pipelines.Of(w.service).Run(ctx, runnerEnv) })
	defer running.Wait()
	defer stop()
	const seen = "FOR d IN seen RETURN 1"
	for checks.Load() < 4 && w.rows(seen) == "" {
		_ = env.Sleep(ctx, w.service.Compute.Clock, time.Millisecond)
	}
	w.wantRows(seen, "")
	next.Token = out.Token
	w.interrupt(next, 0, false)
	for w.rows(seen) == "" { // it resumes after the failure
		_ = env.Sleep(ctx, w.service.Compute.Clock, time.Millisecond)
	}
}

func TestFailedSwitchKeepsRoles(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"collections":{"a":{}},"roles":{"r":{"fabric":["read"]}}`)
	next := w.declare(`{"collections":{"a":{},"b":{}},"roles":{"r":{"collections":{"b":["read"]}}},"queries":{"q":{"query":"RETURN 1"}}}`)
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
	w.wantText(w.pull(), `"r":{"fabric":["read"],"collections":{"b":[]}}`)
}

// Each function of a switch counts only the committed ones, so the dry run has to find the excess.
func TestSwitchKeepsTheLimitOfFunctions(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	var declared []string
	for i := range function.MaxFunctions + 1 {
		declared = append(declared, fmt.Sprintf(`"f%d":{"code":"x"}`, i))
	}
	_, err := w.apply(w.declare(`{"functions":{` + strings.Join(declared, ",") + "}}"))
	w.wantText(fmt.Sprint(err), function.ErrTooManyFunctions.Error())
}

package functions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Migrations runs the data migrations and seed inserts of an apply, the request that makes a fabric match an application's
// definition. It adapts one API call to packages applylock and migration. The caller must administer the fabric.
type Migrations struct {
	Service *api.Service
	Call    *api.Call

	Partial, RefusesRemovals bool // see migration.Runner
}

// Lock takes the lock that keeps two applies from changing the fabric at once; see applylock.Acquire.
func (m Migrations) Lock(ctx context.Context, token string) (lock *applylock.Lock, held context.Context, err error) {
	s, c := m.Service, m.Call
	if err := c.RequireAdmin(); err != nil {
		return nil, ctx, err
	}
	c.Work().Wait(ctx, func() {
		lock, held, err = applylock.Acquire(ctx, applylock.Request{Fabric: c.Fabric, Clock: s.Compute.Clock, Rand: s.Compute.Rand, User: c.Identity.User, Location: s.Local().Name, Token: token})
	})
	return lock, held, err
}

// Pending returns the unfinished migrations in list, and any problems found in list. It changes nothing.
func (m Migrations) Pending(ctx context.Context, list []migration.Migration) ([]migration.Migration, []migration.Problem, error) {
	if err := m.Call.RequireAdmin(); err != nil {
		return nil, nil, err
	}
	status, err := applylock.Read(m.Call.Fabric, m.Service.Now())
	if err != nil {
		return nil, nil, api.AsError(err)
	}
	return migration.Pending(list, status.Migrations, func(one *migration.Migration) error {
		_, err := m.load(ctx, one)
		return err
	})
}

// Migrate runs batches of a pending migration; see migration.Runner.Migrate.
func (m Migrations) Migrate(ctx context.Context, lock *applylock.Lock, one migration.Migration, budget time.Duration) (progress migration.Progress, err error) {
	return m.runner(lock).Migrate(ctx, &one, budget)
}

// CatchUp migrates the rows that the old version has written; see migration.Runner.CatchUp.
func (m Migrations) CatchUp(ctx context.Context, lock *applylock.Lock, finished []migration.Migration, budget time.Duration) (migration.Progress, error) {
	return m.runner(lock).CatchUp(ctx, finished, budget)
}

// Seed inserts batches of seed data; see migration.Runner.Seed.
func (m Migrations) Seed(ctx context.Context, lock *applylock.Lock, seed map[string][]json.RawMessage, budget time.Duration) (seeded map[string]int, done bool, err error) {
	return m.runner(lock).Seed(ctx, seed, budget)
}

func (m Migrations) load(ctx context.Context, one *migration.Migration) (program.Program, error) {
	d := DeployRequest{Name: "migrations/" + one.Name, Source: one.Code, Language: one.Language, SourceMap: one.SourceMap, Strict: true}
	if err := checkLanguage(&d); err != nil {
		return program.Program{}, err
	}
	if err := program.CheckSource(d.Language, d.Source, d.SourceMap); err != nil {
		return program.Program{}, err
	}
	fn := d.version(m.Call.Identity.User)
	_, p, err := Of(m.Service).load(ctx, m.Call, &fn, &d)
	return p, err
}

// migrationDatabase implements migration.Database.
type migrationDatabase struct {
	Migrations
	scripts map[string]*program.Program // the migrations in JavaScript or TypeScript that have been loaded
}

func (d *migrationDatabase) script(ctx context.Context, one *migration.Migration) (*program.Program, error) {
	if d.scripts[one.Name] == nil {
		p, err := d.load(ctx, one)
		if err != nil {
			return nil, err
		}
		d.scripts[one.Name] = &p
	}
	return d.scripts[one.Name], nil
}

func (m Migrations) runner(lock *applylock.Lock) *migration.Runner {
	db := &migrationDatabase{m, map[string]*program.Program{}}
	return &migration.Runner{Fabric: m.Call.Fabric, DB: db, Lock: lock, Clock: m.Service.Compute.Clock, Rand: m.Service.Compute.Rand, Partial: m.Partial,
		RefusesRemovals: m.RefusesRemovals}
}

// Transact runs do with all rights in the fabric, so that row-level security hides no documents from a migration.
func (d *migrationDatabase) Transact(ctx context.Context, do func(migration.Tx) error) error {
	var tx migrationTx
	var relocation *migration.Relocation
	_, err := Of(d.Service).transact(api.ForMigration(ctx), d.Call, &Deployment{Name: "(migration)"}, stream.Acks{}, func(host *functionHost) error {
		tx = migrationTx{functionHost: host, db: d}
		tx.Storage().WriteAs(schema.NewVersion, schema.Author{})
		if findsScope(d.Call.Fabric) {
			host.route(&Routing{Moves: 1}) // only a write decides its scope
		}
		err := do(&tx)
		var listErr error
		if relocation, listErr = tx.relocation(); listErr != nil {
			relocation = nil
			return listErr
		} else if relocation != nil {
			return errRestart()
		}
		return err
	})
	if relocation != nil {
		return relocation
	}
	var thrown *quickjs.Error
	if !errors.As(err, &thrown) || thrown.Reason == quickjs.Canceled || api.AsError(err).RetryAfter > 0 {
		return err
	}
	e := api.Fail(errcode.MigrationFailed, "")
	e.Message = thrown.Error()
	for _, line := range tx.logs[max(len(tx.logs)-maxMigrationLogLines, 0):] {
		e.Message += "\nlog: " + line.Text
	}
	return e
}

// maxMigrationLogLines limits the log lines that are appended to the error of a failed batch.
const maxMigrationLogLines = 10

// Synchronize implements migration.Database.
func (m Migrations) Synchronize(ctx context.Context) error {
	unreachable, err := m.Service.Synchronize(ctx, m.Call)
	if unreachable == "" {
		return err
	}
	e := api.Fail(api.HomeUnreachable, "")
	e.Message = "migrations and seed data need the documents of all locations, but there is no answer from " + unreachable
	return e.WithHelp("Apply again when every location is reachable. Evict a location that is gone for good. " +
		"A migration that treats each row by itself needs only the reachable locations: set its runIn to regions in selvedge.yaml.")
}

// SynchronizeReachable implements migration.Database.
func (m Migrations) SynchronizeReachable(ctx context.Context) ([]member.Member, error) {
	return api.SynchronizeReachable(ctx, m.Service, m.Call)
}

// migrationTx implements migration.Tx. It also answers the database calls (host calls) that a migration's script makes from its sandbox.
type migrationTx struct {
	*functionHost
	db      *migrationDatabase
	rows    *migration.Selection
	code    *program.Program
	written int64
	logs    []quickjs.Line
	batch   batchScopes
}

func (t *migrationTx) Storage() *fabric.Tx { return t.call.Tx() }

func (t *migrationTx) Written() int64 { return t.written }

func (t *migrationTx) BeginBatch(m *migration.Migration, rows *migration.Selection) (err error) {
	t.rows, t.batch = rows, batchScopes{over: rows.Over, once: m.RunIn == migration.Once && rows.Over == "", maySplit: m.MaySplit(t.call.Fabric.Edition()),
		byRow: m.RunIn == migration.InRegions}
	if m.Language == migration.C8QL {
		return nil
	}
	if t.code, err = t.db.script(t.ctx, m); err == nil && rows.Trial != "" {
		t.code = t.code.Frozen(rows.Trial, rows.TrialMs)
	}
	return err
}

func (t *migrationTx) Query(text string, bind value.Value) ([]value.Value, error) {
	if _, hasViews := t.service.Scopes.Parent(t.call).Fabric.Collection(reserved.Views); hasViews && migration.FootprintOf(t.call.Fabric, text, bind).ReadsViews {
		return nil, api.Fail(api.BadParameter, "a migration cannot read a view, because it would miss the rows that arrive late: loop over a collection")
	}
	view := t.Storage().View()
	text, view.Filter = t.rows.Restrict(t.Storage(), text, bind)
	defer func() { view.Filter = nil }()
	b, err := t.queryScopes(&api.QueryRequest{Text: text, Bind: bind, BatchSize: maxFunctionRows})
	t.written += b.Stats.WritesExecuted
	switch {
	case err != nil:
		return nil, err
	case b.More || len(b.Rows) > maxHostResultBytes:
		return nil, api.Fail(api.ResourceLimit, "the query returns too much for one batch: limit its rows, or return only keys")
	}
	rows, err := value.Parse([]byte("["+string(b.Rows)+"]"), value.Limits{Bytes: len(b.Rows) + 2})
	return rows.Items(), err
}

func (t *migrationTx) Insert(collection, key string, document value.Value) error {
	kind := "insert"
	if t.call.IsKeyValue(collection) {
		kind = "kvset"
	}
	_, err := t.write(api.Operation{Kind: kind, Collection: collection, Key: key, Document: document})
	return err
}

func (t *migrationTx) Call(cursor string) (string, error) {
	r, err := t.code.Run(t.ctx, t.service.Compute.Runner, []byte(cursor), t)
	t.logs = r.Logs
	return string(r.Value), cmp.Or(t.conflict, t.batch.refusal, err) // the code may have caught them
}

// Ask answers a host call, and remembers a refusal of its scope.
func (t *migrationTx) Ask(method string, arguments []byte) []byte {
	answer := t.handleHostCall(method, arguments)
	if text, failed := bytes.CutPrefix(answer, []byte("!")); failed { // "!" precedes an encoded error
		var failure quickjs.Failure
		if json.Unmarshal(text, &failure) == nil && isScopeRefusal(api.Code(failure.Code)) {
			t.batch.refusal = cmp.Or[error](t.batch.refusal, api.Fail(api.Code(failure.Code), "%s", failure.Message))
		}
	}
	return answer
}

// handleHostCall counts writes, and refuses the methods that need a deployed function.
func (t *migrationTx) handleHostCall(method string, arguments []byte) []byte {
	var err error
	list, _ := value.Parse(arguments, value.Limits{Bytes: len(arguments)}) // functionHost reports bad arguments
	args := list.Items()
	if len(args) > 0 && args[0].Kind() == value.KindString {
		t.rows.Uses(args[0].Str())
	}
	switch method {
	case "request", "secrets.get", "secrets.sign", "timers.after", "timers.at", "timers.cancel", "files.link":
		err = api.Fail(api.Forbidden, "a migration has no %s: publish a message, and let a function handle it", method)
	case "insert", "upsert", "increment", "update", "replace", "remove", "kv.set", "kv.remove", "files.put", "files.remove":
		t.written++
	case "search":
		return askSearch(t.handleHostCall, arguments)
	case "query":
		if len(args) == 2 && args[0].Kind() == value.KindString && args[1].Kind() == value.KindObject {
			var rows []value.Value
			if rows, err = t.Query(args[0].Str(), args[1]); err == nil {
				return value.AppendJSON(nil, value.Array(rows...))
			}
		}
	}
	if err == nil {
		return t.functionHost.Ask(method, arguments)
	}
	e := api.AsError(err)
	if e.Code == api.WriteConflict {
		t.conflict = e
	}
	return (&quickjs.Failure{Message: e.Message, Code: string(e.Code), Num: e.Num}).Answer()
}

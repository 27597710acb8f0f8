package migration

import (
	"cmp"
	"context"
	"errors"
	"math/bits"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Deploying an application (an "apply") can run data migrations, such as filling a new field in all documents. A migration is a script, or
// a query in the query language C8QL. It runs in batches, each of which returns the cursor for the next. A batch commits together with a
// checkpoint, so a later apply resumes an interrupted migration. A query has several batches only if it is paged: it takes the cursor
// as @after and the batch size as @limit.

// Database runs batches with the checks and limits of a request. Package api/functions implements it.
type Database interface {
	// Transact runs do in a transaction, and again after a conflict. In the fabric it may fail with a *Relocation.
	Transact(ctx context.Context, do func(Tx) error) error
	// Synchronize waits until every location has this location's commits, and then until this location has theirs.
	Synchronize(ctx context.Context) error
	// SynchronizeReachable does so with the reachable members, and returns the others.
	SynchronizeReachable(ctx context.Context) (absent []member.Member, err error)
	// MembersOf names the locations of a region.
	MembersOf(region string) ([]string, error)
	// RegionsOf names the regions or shards of a placed collection.
	RegionsOf(collection string) ([]string, error)
	// RunIn calls Runner.Serve at a member of a region.
	RunIn(ctx context.Context, region string, t *Task) (Progress, error)
}

// Tx is the transaction of one batch.
type Tx interface {
	Storage() *fabric.Tx
	// BeginBatch says which migration the next call or query belongs to, and which rows it sees.
	BeginBatch(m *Migration, rows *Selection) error
	// Query returns the rows of a query.
	Query(text string, bind value.Value) ([]value.Value, error)
	// Call runs the migration, if it is in JavaScript or TypeScript. Cursors are JSON.
	Call(cursor string) (next string, err error)
	Insert(collection, key string, document value.Value) error
	// Written counts the writes of documents so far.
	Written() int64
}

// Runner changes the data of a fabric for the apply that holds the fabric's deployment lock.
type Runner struct {
	Fabric *fabric.Fabric
	DB     Database
	Lock   *applylock.Lock // nil in a region
	Clock  env.Clock
	Rand   env.Rand
	// Partial lets migrations that treat each row by itself run while locations are away; see gaps.go.
	Partial bool
	// RefusesRemovals makes a catch-up fail on a removed row whose copies would stay.
	RefusesRemovals bool

	over   string          // in a region: see Relocation
	level  int             // that from which the latest migration leads up
	absent []member.Member // as of the last call of synchronize
	parent *fabric.Fabric  // for MigrateOwn: the fabric with the ledger

	warnings []Skip // see noteUnnamed
}

// Progress counts the work of a migration over all applies.
type Progress struct {
	Migration     string
	Batches, Rows int64
	Done          bool
	InPlace       bool     `json:",omitempty"` // see applylock.Checkpoint
	Skipped       []Skip   `json:",omitempty"`
	Reports       []Report `json:",omitempty"` // only for Task.Report
	Split         bool     `json:"-"`          // it runs in each of several regions
}

const (
	batchRows      = 1000
	maxCursorBytes = 64 << 10
)

// Migrate runs batches until the migration is finished or the budget is spent, but at least one.
func (r *Runner) Migrate(ctx context.Context, m *Migration, budget time.Duration) (Progress, error) {
	deadline := r.Clock.Monotonic() + budget
	v := r.Fabric.View()
	c, err := applylock.CheckpointIn(v, m.Name)
	if err = cmp.Or(err, v.Close(), r.Lock.Check(ctx)); err == nil && HasLevels(r.Fabric) {
		r.level, err = r.enter(ctx, m)
	}
	if err == nil && c.Batches == 0 {
		err = r.synchronize(ctx)
	}
	if c.Digest != m.digest() {
		c.Digest = m.digest()
		forgetRegions(&c)
	}
	if err == nil && c.Regions == nil {
		err = r.runBatches(ctx, m, &c, deadline)
	}
	if to, ok := errors.AsType[*Relocation](err); ok {
		err = r.relocate(ctx, m, &c, to)
	}
	if err == nil {
		err = r.runInRegions(ctx, m, &c, deadline)
	}
	return r.progressOf(&c), err
}

// runBatches advances c in the scope r.Fabric.
func (r *Runner) runBatches(ctx context.Context, m *Migration, c *applylock.Checkpoint, deadline time.Duration) error {
	if err := r.chooseLoops(ctx, m, c); err != nil {
		return err
	}
	for limit := batchRows; !c.Done; {
		var next applylock.Checkpoint
		err := r.transactMarked(ctx, func(tx Tx) error {
			if next = *c; r.Lock == nil {
				return r.runRegionalBatch(tx, m, &next, limit)
			}
			if err := r.runCheckedBatch(tx, m, &next, limit); err != nil {
				return err
			}
			return r.Lock.SaveCheckpoint(tx.Storage(), &next)
		})
		switch _, relocates := errors.AsType[*Relocation](err); {
		case err == nil:
			if *c = next; r.Clock.Monotonic() >= deadline {
				return nil
			}
		case relocates:
			return err
		case limit > 1 && m.canShrink(err):
			limit /= 10
		default:
			return m.batchError(c, err)
		}
	}
	return nil
}

func (r *Runner) progressOf(c *applylock.Checkpoint) Progress {
	return Progress{Migration: c.Name, Batches: c.Batches, Rows: c.Rows, Done: c.Done, InPlace: c.InPlace, Skipped: r.warnings, Split: len(c.Regions) > 1}
}

// transact runs a transaction with the lock's renewals paused. They would conflict with it, so a long transaction could never commit.
func (r *Runner) transact(ctx context.Context, do func(Tx) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	watched := func(tx Tx) error {
		if err := do(tx); err != nil {
			return err
		}
		return r.renewWatch(tx.Storage())
	}
	if r.Lock == nil {
		return r.DB.Transact(ctx, watched)
	}
	return r.Lock.WithoutRenewals(func() error { return r.DB.Transact(ctx, watched) })
}

// canShrink reports whether a failed batch may succeed with a smaller @limit.
func (m *Migration) canShrink(err error) bool {
	code := errcode.From(err).Code
	if m.Language != C8QL || !isTransactionFull(err) && code != errcode.ResourceLimit && code != errcode.WriteConflict {
		return false
	}
	paged, _ := isPaged(m.Code)
	return paged
}

// isTransactionFull reports whether the writes of a batch exceed the size of a transaction. The fabric's error has the code of a document
// that is too large.
func isTransactionFull(err error) bool {
	e, ok := errors.AsType[*fabric.Error](err)
	return ok && e.TransactionFull() || errcode.From(err).Code == errcode.TransactionTooLarge
}

// OneScopeHint is the end of the error message for a batch that would write several scopes.
const OneScopeHint = "a batch is one transaction, which writes one region or shard, or only global collections: split the migration"

// batchError names the migration and the batch in an error. A transient error keeps its code.
func (m *Migration) batchError(c *applylock.Checkpoint, err error) error {
	e := errcode.From(err)
	if isTransient(e) {
		return prefixError("migration "+c.Name, e)
	}
	hint := ""
	switch e.Code {
	case errcode.CollectionNotFound:
		hint = "; if the application no longer has that collection, delete the migration"
	case errcode.WrongScope: // its own message recommends a header, which does not help here
		if m.RunIn == Once {
			hint = "; to run the rest in each region or shard, set runIn to regions and add a comment to its code"
		}
		return errcode.Fail(errcode.MigrationFailed, "%s, batch %d: it needs two scopes, and %s%s", c.Name, c.Batches+1, OneScopeHint, hint)
	}
	if isTransactionFull(err) {
		hint = "; work in smaller batches"
	}
	return errcode.Fail(errcode.MigrationFailed, "%s, batch %d: %s", c.Name, c.Batches+1, withAdvice(e.Message, hint))
}

// withAdvice adds advice to the first line of a message, because the others are the stack and the log of a script.
func withAdvice(message, advice string) string {
	first, _, _ := strings.Cut(message, "\n")
	return first + advice + message[len(first):]
}

func prefixError(step string, err error) error {
	e := *errcode.From(err)
	e.Message, e.Index = step+": "+e.Message, -1
	return &e
}

// runBatch runs one batch and advances the checkpoint.
func (m *Migration) runBatch(tx Tx, c *applylock.Checkpoint, rows Selection, limit int) (err error) {
	if err := tx.BeginBatch(m, &rows); err != nil {
		return err
	}
	var next string
	if m.Language == C8QL {
		next, err = queryBatch(tx, m.Code, cmp.Or(c.Cursor, `""`), limit)
	} else {
		next, err = tx.Call(cmp.Or(c.Cursor, "null"))
	}
	if err != nil {
		return err
	}
	c.Batches, c.Rows = c.Batches+1, c.Rows+tx.Written()
	switch {
	case next == "" || next == "null":
		c.Done, c.Cursor, c.Earlier = true, "", ""
		return nil
	case !strings.ContainsAny(next[:1], `"-0123456789`): // an arrow function easily returns the result of a write, and would repeat that write
		return errcode.Fail(errcode.BadParameter, "the migration has returned %.100s: return a string or a number as the next cursor, or nothing to end it", next)
	case len(next) > maxCursorBytes:
		return errcode.Fail(errcode.BadParameter, "the cursor has %d bytes, and the limit is %d: return only the last key", len(next), maxCursorBytes)
	case next == c.Cursor || next == c.Earlier:
		return errcode.Fail(errcode.BadParameter, "the cursor does not advance: an earlier batch has returned %.100s too; return null to end the migration", next)
	}
	if c.Cursor = next; bits.OnesCount64(uint64(c.Batches)) == 1 { // Brent's algorithm finds a cycle of any length
		c.Earlier = next
	}
	return nil
}

// queryBatch runs a query and returns the next cursor, or nothing at the end. It demands ascending strings, because with other
// values the filter on @after would skip or repeat documents without an error.
func queryBatch(tx Tx, text, cursor string, limit int) (string, error) {
	if paged, _ := isPaged(text); !paged { // Query reports an invalid text
		_, err := tx.Query(text, value.Null())
		return "", err
	}
	after, err := value.Parse([]byte(cursor), value.Limits{Bytes: len(cursor)})
	if err != nil {
		return "", err
	}
	rows, err := tx.Query(text, value.Object(value.Member{Name: "after", Value: after}, value.Member{Name: "limit", Value: value.Int(int64(limit))}))
	if err != nil || len(rows) == 0 {
		return "", err
	}
	for _, row := range rows {
		if row.Kind() != value.KindString || value.Compare(row, after) <= 0 && region.BareKey(row.Str()) <= region.BareKey(after.Str()) { // shards sort by either form
			return "", errcode.Fail(errcode.BadParameter, "the cursor does not advance: the query has returned %.100s after %.100s; return distinct strings in "+
				"ascending order, as with FILTER d._key > @after SORT d._key LIMIT @limit ... RETURN d._key", row, after)
		}
		after = row
	}
	return string(value.AppendJSON(nil, after)), nil
}

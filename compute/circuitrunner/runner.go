// Package circuitrunner keeps the results of live and materialized queries up to date (incremental view maintenance). A query is compiled
// to a circuit: dataflow operators that turn changes of documents into changes of the result. A Runner feeds it from a fabric's change
// log.
//
// A build computes the first result. It alternates between scanning the source collections in key order and applying their
// changes, so that a long build does not lose its position in the log. A scan sees data that is newer than that position: it
// "reads ahead". The result is "exact" once the position has passed everything that was read ahead. It then equals the query's
// result as of one transaction, in the order in which this location applied them.
//
// A step is one bounded batch of this work. Cells are the entries of the key-value table that holds the circuit's state.
package circuitrunner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A step ends with the transaction in which it reaches one of these limits.
const (
	maxStepDocuments = 1000
	maxStepBytes     = 4 << 20
)

// A step whose uncommitted output reaches one of these limits commits it as a part, before the next document. At twice the limit
// it commits even in the middle of a document.
const (
	PartRows  = 20_000
	PartBytes = 16 << 20
)

var (
	// ErrRebuild says that the circuit has to be rebuilt, from an empty table.
	ErrRebuild = errors.New("the changes of a collection cannot be followed any further")
	// ErrStateTooLarge means that the state table has exceeded its size limit.
	ErrStateTooLarge = errors.New("its state is larger than the limit for a state table")
)

// Env holds the permissions and resources that a circuit runs with.
type Env struct {
	// FilterDocument applies the caller's row and field permissions: it returns the visible part of a document, or false to hide it. If it is
	// nil, everything is visible.
	FilterDocument func(collection string, document value.Value) (value.Value, bool)
	// AcquireCPU waits for a CPU slot, whose time is charged to the tenant.
	AcquireCPU func(ctx context.Context) (cpuSlot rows.Turn, end func(charged time.Duration))
	// Engine runs subqueries over arrays. FabricKey identifies the fabric to the engine.
	Engine    *query.Engine
	FabricKey string
	// Inputs has the collections whose rows are in other scopes than the circuit's table.
	Inputs []scopelog.Input
	// Home, unless nil, is the fabric that must store the table, because the rows may not leave it.
	Home *fabric.Fabric
}

// Sink keeps the result of a circuit.
type Sink interface {
	circuit.Output
	// Pending returns the size of the uncommitted output.
	Pending() (rows, bytes int)
	// Commit ends a step, or a part of one. Unless the progress is exact, it must commit at least one cell: Step relies on that write to know
	// that all it has read ahead is in the log.
	Commit(ctx context.Context, p Progress) error
}

// Progress is the checkpoint that is committed with a circuit's state. The zero value begins a build.
type Progress struct {
	Position           string `json:"position"` // the position in the log; empty if the state holds only part of a document's changes, and cannot be resumed
	CollectionsScanned int    `json:"scanned"`  // how many collections the build has scanned completely
	LastKey            string `json:"after"`    // the last scanned key of the current collection
	DocumentsScanned   int64  `json:"read"`     // how many documents the build has scanned
	Exact              bool   `json:"exact"`    // the result is consistent; see the package comment

	Inputs []InputProgress `json:"inputs,omitempty"`
}

// Runner runs one circuit. It belongs to one goroutine at a time, and must not be used after an error.
type Runner struct {
	Feed *fabric.Feed // callers may wait on it, but only the runner polls it

	env      Env
	fabric   *fabric.Fabric
	plan     *circuit.Plan
	table    *Table
	sink     Sink
	circuit  *circuit.Circuit
	host     *host
	progress Progress
	// exactAt is the log sequence number that Feed.LastOrder must reach to cover all earlier read-ahead.
	exactAt uint64
	wanted  uint64 // the newest such number at the last Mark

	own     []string           // the collections that Feed follows
	readers []*scopelog.Reader // one for each of Env.Inputs
	inputs  []input            // likewise

	// The current step.
	documents, bytes int
	readAhead        bool // it has read ahead of its position, or omitted a change that a later one supersedes
}

// New returns a runner that continues from the progress that was committed with the table.
func New(env Env, plan *circuit.Plan, table *Table, sink Sink, from Progress) (*Runner, error) {
	r := &Runner{env: env, fabric: table.stored.fabric, plan: plan, table: table, sink: sink, progress: from}
	token, err := fabric.ParseToken(from.Position)
	if err != nil || r.openInputs() != nil {
		return nil, ErrRebuild
	}
	r.Feed, err = table.stored.core.ChangesOnly(token, func(name string) bool { return slices.Contains(r.own, name) })
	// The state is unusable if the log no longer has its position, or the position belongs to another copy of the fabric.
	if fabric.CodeOf(err) == fabric.HistoryGone || err == nil && !r.Feed.Continues() {
		return nil, ErrRebuild
	}
	if err != nil {
		return nil, err
	}
	if r.progress.Position = r.Feed.Opened().String(); !from.Exact {
		r.exactAt = r.fabric.NewestOrder()
	}
	r.host = &host{runner: r}
	r.circuit = circuit.New(plan, table, r.host, sink)
	return r, nil
}

// CheckSources returns why the changes of a plan's collections cannot be followed, or "". A missing collection counts as empty.
func CheckSources(f *fabric.Fabric, plan *circuit.Plan) (reason string) {
	if _, hasViews := scope.ResolveViews(f, plan.Collections); hasViews {
		return circuit.ReasonSearch
	}
	for _, name := range plan.Collections {
		if coll, exists := Collection(f, name); exists && !coll.HoldsDocuments() {
			return name + " holds no documents"
		}
	}
	return ""
}

// SourceSize estimates how many documents the build of a plan reads at this location.
func SourceSize(ctx context.Context, f *fabric.Fabric, plan *circuit.Plan, inputs []scopelog.Input) (documents int64) {
	var remote []*scopelog.Reader // in other replica sets
	for _, in := range inputs {
		if in.Open == nil {
			continue
		}
		if other, err := in.Open(ctx); err == nil {
			documents += scopelog.Size(other, plan.Collections)
		} else {
			in.Open = nil
			remote = append(remote, &scopelog.Reader{Input: in})
		}
	}
	pages, _ := scopelog.ReadAll(ctx, remote, func(int) scopelog.Request { return scopelog.Request{Estimate: true} }) // the build reports errors
	for i := range pages {
		documents += pages[i].Size
	}
	return documents + scopelog.Size(f, plan.Collections)
}

// IsExact reports whether the result was exact after the last step.
func (r *Runner) IsExact() bool { return r.progress.Exact }

// Step applies the next transactions and the next documents of a build. It reports whether nothing is left to do.
func (r *Runner) Step(ctx context.Context) (idle bool, err error) {
	defer r.table.Release()
	r.documents, r.bytes, r.readAhead, r.progress.Exact = 0, 0, false, false
	pages, err := r.readInputs(ctx)
	if err != nil {
		return false, err
	}
	r.host.acquireCPU(ctx)
	drained, err := r.compute(pages)
	r.host.releaseCPU()
	switch {
	case r.table.Err() != nil: // other errors may follow from this one
		return false, r.table.Err()
	case fabric.CodeOf(err) == fabric.HistoryGone:
		return false, ErrRebuild
	case err != nil:
		return false, err
	}
	r.progress.Exact = !r.readAhead && r.Feed.LastOrder() >= r.exactAt && r.areInputsExact()
	if err := r.sink.Commit(ctx, r.progress); err != nil {
		return false, err
	}
	if r.readAhead { // all that the step has seen was committed before its cells, so it is in the log by now
		r.exactAt = r.fabric.NewestOrder()
	}
	return drained && r.progress.Exact, nil
}

func (r *Runner) compute(pages []scopelog.Page) (drained bool, err error) {
	defer func() { // as in the query engine, a bug in an expression fails the query instead of crashing the server
		if p := recover(); p != nil {
			err = fmt.Errorf("internal error: %v", p)
		}
	}()
	if CheckSources(r.fabric, r.plan) != "" {
		return false, ErrRebuild
	}
	if drained, err = r.applyFeed(); err != nil {
		return false, err
	}
	for i := range pages {
		if err := r.applyPage(i, &pages[i]); err != nil {
			return false, err
		}
		drained = drained && pages[i].Order >= pages[i].Newest
	}
	if r.progress.CollectionsScanned < len(r.own) {
		if err := r.scan(r.own[r.progress.CollectionsScanned]); err != nil {
			return false, err
		}
	}
	return drained, r.circuit.Flush()
}

// applyFeed applies whole transactions from the feed.
func (r *Runner) applyFeed() (drained bool, err error) {
	for r.documents < maxStepDocuments && r.bytes < maxStepBytes && !r.table.Full() {
		m, found, err := r.Feed.Poll()
		if err != nil {
			return false, err
		}
		if !found {
			r.progress.Position = r.Feed.ResumeToken().String()
			return true, nil
		}
		for i := range m.Changes {
			if err := r.apply(&m.Changes[i]); err != nil {
				return false, err
			}
		}
		r.progress.Position = m.Token.String()
	}
	return false, nil
}

func (r *Runner) apply(change *fabric.FeedChange) error {
	text := change.Document
	switch {
	case change.Type == "drop" || change.Type == "points": // points are the writes of a time series
		return ErrRebuild
	case change.Type == "write" && text == nil: // a later message has the text
		r.readAhead = true
		return nil
	case text != nil && r.isExpired(change.Collection, text):
		text = nil
	}
	return r.set(change.Collection, change.Key, text)
}

// isExpired reports whether a document has expired. The feed reports no expiry for a document that had expired before it replicated here.
func (r *Runner) isExpired(collection string, text []byte) bool {
	coll, ok := r.fabric.Collection(collection)
	if !ok || !coll.Expiring() {
		return false
	}
	view := r.fabric.View()
	defer func() { _ = view.Close() }() // it was only read
	return view.Expired(coll, value.Lazy(text))
}

// scan applies the next documents of a build.
func (r *Runner) scan(collection string) error {
	var keys []string
	var texts [][]byte
	size, more, p := 0, false, &r.progress
	view := r.fabric.View()
	err := view.Each(collection, p.LastKey, false, func(d fabric.Document) bool {
		if more = len(keys) == maxStepDocuments || size > maxStepBytes; !more {
			keys, texts, size = append(keys, d.Key), append(texts, d.AppendServed(nil)), size+len(d.Text)
		}
		return !more
	})
	_ = view.Close() // it was only read
	if err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
		return err
	}
	r.readAhead = true
	for i, key := range keys {
		if err := r.set(collection, key, texts[i]); err != nil {
			return err
		}
		p.LastKey, p.DocumentsScanned = key, p.DocumentsScanned+1
	}
	if !more {
		p.CollectionsScanned, p.LastKey = p.CollectionsScanned+1, ""
	}
	return nil
}

// set passes a document to the circuit, or with a nil text its removal.
func (r *Runner) set(collection, key string, text []byte) error {
	if r.isPartLimitReached(1) { // a restart replays the whole transaction, which is harmless because Circuit.Set is idempotent
		if err := r.circuit.Flush(); err != nil {
			return err
		}
		if err := r.host.commitPart(r.progress); err != nil {
			return err
		}
	}
	r.documents, r.bytes = r.documents+1, r.bytes+len(text)
	return r.circuit.Set(collection, key, r.visiblePart(collection, text))
}

// visiblePart returns a document as the query sees it, or null.
func (r *Runner) visiblePart(collection string, text []byte) value.Value {
	if text == nil {
		return value.Null()
	}
	if r.env.FilterDocument == nil {
		return value.Lazy(text)
	}
	if shown, ok := r.env.FilterDocument(collection, value.Lazy(text)); ok {
		return shown
	}
	return value.Null()
}

// isPartLimitReached reports whether the uncommitted changes have reached factor times PartRows or PartBytes.
func (r *Runner) isPartLimitReached(factor int) bool {
	count, bytes := r.sink.Pending()
	return count >= factor*PartRows || bytes+r.table.DirtyBytes() >= factor*PartBytes
}

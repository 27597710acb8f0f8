package circuitrunner

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A circuit is an incrementally maintained query: each Runner.Step feeds it changed documents, and commits the changes of its result.
// A step can be long, so the circuit calls back into its host, which enforces limits and shares the CPU with other tenants.

// yieldsPerSlot is the number of Yield calls after which a circuit releases its CPU slot to other tenants.
const yieldsPerSlot = 8192

// host schedules a Runner's circuit and evaluates its subqueries. While the circuit computes, it holds one of the tenant's CPU slots.
type host struct {
	runner  *Runner
	store   rows.Store      // for subqueries; nil before the first
	ctx     context.Context // the context of the current Runner.Step
	cpuSlot rows.Turn
	release func(charged time.Duration)
	charged time.Duration // the CPU time that subqueries have charged to this slot
	yields  int           // calls of Yield since the slot was acquired
}

func (h *host) acquireCPU(ctx context.Context) {
	h.ctx, h.charged, h.yields = ctx, 0, 0
	h.cpuSlot, h.release = h.runner.env.AcquireCPU(ctx)
}

func (h *host) releaseCPU() { h.release(h.charged) }

// commitPart commits the output so far in the middle of a step, without holding the CPU slot.
func (h *host) commitPart(p Progress) error {
	h.releaseCPU()
	defer h.acquireCPU(h.ctx)
	return h.runner.sink.Commit(h.ctx, p)
}

// Yield implements circuit.Host. It enforces the limit on the state's size, commits early if the uncommitted changes have
// reached twice PartRows or PartBytes, and periodically gives up the CPU slot.
func (h *host) Yield() error {
	r := h.runner
	switch h.yields++; {
	case r.table.Bytes() > r.table.stored.core.Streams().Tables().MaxBytes():
		return ErrStateTooLarge
	case r.isPartLimitReached(2):
		return h.commitPart(Progress{DocumentsScanned: r.progress.DocumentsScanned})
	case h.yields == yieldsPerSlot:
		r.table.Release() // closes the read snapshot of the circuit's state before the wait
		h.releaseCPU()
		h.acquireCPU(h.ctx)
	}
	return h.ctx.Err()
}

// Subquery implements circuit.Host. failure is a deterministic error that fails one row, while err stops the circuit.
func (h *host) Subquery(text string, bind value.Value) (result value.Value, failure, err error) {
	result, err = h.evaluate(text, bind)
	var e *query.Error
	if errors.As(err, &e) && e.Number != query.NumberBusy && e.Number != query.NumberKilled && e.Number != query.NumberInternal {
		return result, err, nil
	}
	return result, nil, err
}

func (h *host) evaluate(text string, bind value.Value) (value.Value, error) {
	if h.store == nil {
		h.store = emptyStore{rowset.New(h.runner.fabric, rowset.Options{Hidden: func(string) bool { return true }})}
	}
	env := &h.runner.env
	run, err := env.Engine.Start(h.ctx, query.Request{Text: text, Bind: bind, Fabric: env.FabricKey, Store: h.store, Turn: h.cpuSlot})
	if err != nil {
		return value.Null(), err
	}
	defer func() { _ = run.Close() }() // closing only frees memory
	list, _, err := run.Values(h.ctx, 1)
	if h.charged += run.Settled(); err != nil { // the CPU time that the run has already charged
		return value.Null(), err
	}
	return list[0], nil
}

// emptyStore wraps a store that hides all collections. A query normally waits until the commits in its snapshot are on disk.
// One that can read no documents need not.
type emptyStore struct{ rows.Store }

func (s emptyStore) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	snapshot, err := s.Store.Snapshot(ctx)
	return emptySnapshot{snapshot, rows.Searches(snapshot)}, err
}

type emptySnapshot struct {
	rows.Snapshot
	rows.Searcher // for analyzers
}

// Settle skips the wait for durability.
func (emptySnapshot) Settle(context.Context) error { return nil }

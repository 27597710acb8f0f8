package flow

import (
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// The operators of a streaming query (windows, joins, patterns) keep their state in a cached key-value table, whose entries are called cells.
// When the state outgrows the cache, each event can cost a random read. Prefetching computes the keys for a batch of events in advance, and
// reads them in key order.

const (
	// A prefetch decodes events a second time, so it runs only if there was more than one cache miss in this many events.
	eventsPerMiss = 8
	// A step (one call of Run.Do) prefetches for twice as many events as the previous step consumed, but at least this many. The
	// limit bounds wasted work if the step ends early.
	minPrefetchEvents = 4096
)

// missCount is a snapshot of the counters from which the cache miss rate is computed.
type missCount struct {
	misses int
	events uint64
}

// prefetcher is an operator that can predict which cell a row reads first.
type prefetcher interface {
	// firstKey returns the key of that cell, or nil. port is the join side or pattern stage that receives the row, and at is its event time.
	// The key is valid until the operator's next call.
	firstKey(port int, row []value.Value, at int64) []byte
}

// prefetch loads the cells that the events will need. It covers only the operators that read an input stream directly.
func (r *Run) prefetch(events []Event) {
	if len(events) < 2 {
		return
	}
	before := r.lastPrefetch
	r.lastPrefetch = missCount{r.table.Misses(), r.Events}
	if r.memory != nil || uint64(r.table.Misses()-before.misses)*eventsPerMiss <= r.Events-before.events {
		return
	}
	var keys keyList
	events = events[:min(uint64(len(events)), max(minPrefetchEvents, 2*(r.Events-before.events)))]
	for input, readers := range r.plan.inputReaders {
		for i := range readers {
			readers[i].collectKeys(r, input, events, &keys)
		}
	}
	r.table.Prefetch(keys.keys)
	r.rowErr = nil
}

// keyList holds copies of keys.
type keyList struct {
	keys  [][]byte
	block []byte
}

func (l *keyList) add(key []byte) {
	const blockBytes = 8 << 10
	if len(l.block)+len(key) > cap(l.block) {
		l.block = make([]byte, 0, blockBytes)
	}
	if l.block = append(l.block, key...); key != nil {
		l.keys = append(l.keys, l.block[len(l.block)-len(key):])
	}
}

// collectKeys adds to keys the first state key that the reader's operator will need for each event of an input.
func (reader *streamReader) collectKeys(r *Run, input int, events []Event, keys *keyList) {
	q, op, row := &r.plan.queries[reader.query], r.chains[reader.query].source, r.inputRows[input]
	if reader.stage == asInput { // the rows go to the query's window, not to a pattern or join
		op = r.chains[reader.query].window
	}
	target, ok := op.(prefetcher)
	if !ok || q.keysCallFunctions() {
		return
	}
	for i := range events {
		if events[i].Input != input {
			continue
		}
		r.rowErr, r.allocated = nil, 0
		at, hasRow, err := events[i].decode(r.plan.Inputs[input], row)
		if err != nil || !hasRow || reader.partitionKey != nil && !reader.setPartitionKey(r, row) {
			continue
		}
		if reader.stage != asInput || q.filter == nil || q.filter(r.env, row) {
			keys.add(target.firstKey(reader.stage, row, at))
		}
	}
}

// keysCallFunctions reports whether finding the cell of a row calls a function. That may be slow or random, so it must not happen twice.
func (q *query) keysCallFunctions() (calls bool) {
	all := []ast.Expr{q.Filter}
	if q.Window != nil {
		all = append(all, q.Window.Keys...)
	}
	for _, part := range q.PartitionKeys {
		all = append(all, part.Key)
	}
	for _, e := range all {
		ast.Walk(e, func(e ast.Expr) bool {
			_, isCall := e.(*ast.Call)
			calls = calls || isCall
			return !calls
		})
	}
	return calls
}

// groupKeyOf returns the key of the cell for the row's group. evaluateScope leaves the encoded group in o.scope.
func (o *windowBase) groupKeyOf(row []value.Value) []byte {
	o.evaluateScope(row)
	return o.groupKey()
}

func (o *runningTotals) firstKey(_ int, row []value.Value, _ int64) []byte { return o.groupKeyOf(row) }
func (o *sessionWindow) firstKey(_ int, row []value.Value, _ int64) []byte { return o.groupKeyOf(row) }
func (o *frames) firstKey(_ int, row []value.Value, _ int64) []byte        { return o.groupKeyOf(row) }

func (o *tumblingWindow) firstKey(_ int, row []value.Value, at int64) []byte {
	o.evaluateScope(row)
	_, end := o.cron.period(o.q, at)
	return o.windowKey(end)
}

func (o *streamJoin) firstKey(port int, row []value.Value, _ int64) []byte {
	o.evaluateScope(asLeft-port, row) // asLeft-port is the side: 0 for left, 1 for right
	return o.headKey(o.scope)
}

func (o *pattern) firstKey(stage int, row []value.Value, _ int64) []byte {
	if stage == 0 {
		return nil
	}
	s := &o.q.Pattern.Stages[stage]
	list, _ := o.listOf(stage, s.JoinField, row, s.First)
	return append(o.key(headSpace), list...)
}

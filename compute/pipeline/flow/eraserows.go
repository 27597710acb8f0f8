package flow

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// This file erases from the operators that store whole rows: reorder buffers, output rates, joins and patterns.

func (o *reorderBuffer) planErasure(e *Erasure) {
	e.eachTimer(o.prefix, func(at int64, key, cell []byte) {
		dec := o.decode(cell)
		dec.int()  // the port
		dec.byte() // the depth
		dec.remaining = o.restorePartitionKey(dec.remaining)
		var row []value.Value
		for len(dec.remaining) > 0 {
			row = append(row, dec.value())
		}
		if e.removes(o.ownersInKey(key), o.r.partitionKey, row...) {
			o.rows.Cancel(at, key)
		}
	})
}

// removes decides on a delayed row of the current part.
func (o *rate) removes(e *Erasure, cell []byte) bool {
	dec, times := o.decode(cell), 1 // a row ends with its event time, and that of a window also has its start
	if o.q.Window != nil {
		times++
	}
	x := dec.delayedRow()
	return e.removes(dec.remaining, append(o.appendPartitionKey(nil), x.group...), x.row[:max(0, len(x.row)-times)]...)
}

func (o *rowRate) planErasure(e *Erasure) {
	erase := func(part, cell []byte) {
		dec := o.decode(cell)
		b := dec.batch()
		o.restorePartitionKey(part)
		o.scan(o.batches.memberKey(b, nil), nil, func(number, cell []byte) bool {
			if o.removes(e, cell) {
				o.unindex(int64(b.id), cell)
				o.table.Delete(o.batches.memberKey(b, number))
			}
			return !o.table.Full()
		})
	}
	e.eachCell(o.key(openSpace), erase)
	e.eachTimer(o.key(fullSpace), func(_ int64, part, cell []byte) { erase(part, cell) })
	o.batches.planCleanup(e)
}

func (o *timeRate) planErasure(e *Erasure) {
	e.eachCell(o.key(groupSpace), func(key, cell []byte) {
		if group := o.restorePartitionKey(key); o.removes(e, cell) {
			o.table.Delete(o.latestKey(group))
		}
	})
	e.eachTimer(o.key(rowSpace), func(end int64, key, cell []byte) {
		if bytes.Equal(o.restorePartitionKey(key), []byte{snapshotNumber}) {
			o.cleanSnapshot(end, key, cell)
		} else if o.removes(e, cell) {
			o.unindex(end, cell)
			o.rows.Cancel(end, key)
		}
	})
}

// cleanSnapshot removes the keys of erased rows from the timer of a snapshot.
func (o *timeRate) cleanSnapshot(end int64, key, timer []byte) {
	if !o.hasCells(o.latestKey(nil)) && !o.hasCells(o.indexKey(end, nil)) {
		o.rows.Cancel(end, key)
	} else if len(timer) > 1 {
		o.rows.Set(end, key, slices.Concat(timer[:1], o.resumeKey(timer[1:], o.latestKey(nil))))
	}
}

func (o *streamJoin) planErasure(e *Erasure) {
	e.eachCell(o.key(headSpace), func(scope, _ []byte) {
		o.restorePartitionKey(scope)
		before := o.heads(scope)
		if after := [2]link{o.eraseFromList(e, 0, before[0]), o.eraseFromList(e, 1, before[1])}; after != before {
			o.putHeads(scope, after)
		}
	})
	// Lists do not reach the rows that have expired but are not evicted yet.
	e.eachTimer(o.key(rowSpace), func(expiry int64, number, cell []byte) {
		dec := o.decode(number)
		if x := o.readRow(link{dec.ordered(), expiry}, cell); expiry <= o.watermark {
			o.rows.Cancel(expiry, number)
			o.unlink(&x)
		}
	})
	e.eachTimer(o.key(unmatchedSpace), func(due int64, key, cell []byte) {
		dec, row := o.decode(o.restorePartitionKey(key)), o.decode(cell)
		row.byte() // the depth
		if e.removesEncoded(o.r.partitionKey, len(o.fieldsOf(int(dec.byte()&1))), row.remaining) {
			o.unmatched.Cancel(due, key)
		}
	})
	for side := range 2 {
		e.eachCell(append(o.key(lengthSpace), byte(side)), func(key, _ []byte) {
			if isCounter := len(o.restorePartitionKey(key)) == 0; !isCounter {
				return
			}
			if _, hasRows := o.firstFrom(o.lengthKey(side), []byte{0}); !hasRows {
				o.table.Delete(o.lengthKey(side))
			}
		})
	}
}

// eraseFromList removes the erased rows of one side and scope, and returns the new head of their list.
func (o *streamJoin) eraseFromList(e *Erasure, side int, head link) link {
	var newer bufferedRow
	for x, found := o.followLink(side, head); found && !o.table.Full(); x, found = o.followLink(side, x.next) {
		if !e.removesEncoded(x.scope, len(o.fieldsOf(side)), x.fields) {
			newer = x
			continue
		}
		o.shortcuts = shortcuts{}
		o.table.Delete(o.rowKey(side, x.link))
		o.unmatched.Cancel(o.unmatchedTimer(side, x.number, x.Time))
		if newer.number == 0 {
			head = x.next
		} else {
			newer.next = x.next
			o.table.Put(o.rowKey(side, newer.link), newer.append(o.cell[:0]))
		}
	}
	if _, found := o.followLink(side, head); !found {
		return link{}
	}
	return head
}

func (o *pattern) planErasure(e *Erasure) {
	o.planMatches(e, o.drop)
	e.eachCell(o.key(absenceSpace), func(key, _ []byte) {
		dec := o.decode(key)
		stage := dec.ordered()
		if isBound := len(o.restorePartitionKey(dec.remaining)) < state.TimeLen; isBound {
			advanceBound(o.absenceTimers(int(stage)))
		}
	})
}

func (o *branchingPattern) planErasure(e *Erasure) { o.planMatches(e, o.drop) }

// planMatches drops the partial matches that have an erased row.
func (o *matches) planMatches(e *Erasure, drop func(*partialMatch)) {
	e.eachCell(o.key(matchSpace), func(name, _ []byte) {
		p := o.readByName(name)
		if e.removes(p.owners, o.r.partitionKey, p.row[:len(p.row)-1]...) {
			drop(&p)
		}
	})
	for i := range uint64(len(o.queues)) {
		e.renewBound(appendOrdered(o.key(expirySpace), i))
	}
	e.eachCell(o.key(startedSpace), func(part, cell []byte) {
		if waiting, _ := o.head(cell); waiting > 0 {
			return
		}
		o.restorePartitionKey(part)
		matched, tracked := bytes.CutPrefix(cell, []byte{completedMatch})
		if !tracked {
			matched = nil
		}
		switch {
		case o.q.isPartitioned() && e.removes(matched, part):
			o.allowRestart()
		case len(cell) > 0 && (!tracked || !o.q.isPartitioned()):
			o.markStarted(nil)
		}
	})
}

package flow

import (
	"bytes"
	"math"
	"slices"
)

// A streaming SQL program checkpoints its state, such as open windows, for each partition of its input. A Run holds that state, and its
// operators work on the entries (cells) of a key-value table, the state table. Older releases have no such tables, and store a whole Run as
// one record: format version 1. Open imports such a record into the table:
//
//	version | Plan.Fingerprint, 8 bytes | events | rows | late | faults | clocks
//	| all windows | all patterns | all branching patterns | all joins of streams | all output rates | for each trigger: its next time
//
// The four counters count input events, output rows, late events and failures. Clocks is the event-time progress of the inputs.
// A pattern matches a sequence of events, like MATCH_RECOGNIZE in SQL; it is branching if a partial match can continue in several ways.
// An output rate throttles a query's results (OUTPUT ... EVERY). A trigger is a source that emits rows on a schedule.
//
// An operator's state is one section, which begins with its watermark. Inside the SQL clause PARTITION WITH, an operator has separate
// state for each key (a part), and stores a list of keys with a section each. Each list is prefixed with its length.
const version1 = 1

// version1Operator is an operator that version 1 states can hold.
type version1Operator interface {
	operator
	// importSection turns the section of the current part into cells. The caller has already read its watermark.
	importSection(dec *decoder, mark int64)
}

// version1Operators lists the operators in the order of their sections. A chain holds the operators of one query, and an
// operator's slot identifies it within that query.
func (r *Run) version1Operators() []version1Operator {
	var windows, patterns, branchings, joins, rates []version1Operator
	for i := range r.chains {
		for _, op := range r.chains[i].all {
			o, ok := op.(version1Operator)
			switch base := op.base(); {
			case !ok:
			case base.slot == windowSlot:
				windows = append(windows, o)
			case base.slot == rateSlot:
				rates = append(rates, o)
			case base.q.isBranching:
				branchings = append(branchings, o)
			case base.q.Pattern != nil:
				patterns = append(patterns, o)
			default:
				joins = append(joins, o)
			}
		}
	}
	return slices.Concat(windows, patterns, branchings, joins, rates)
}

// importVersion1 reads the rest of a version 1 state, starting at its clocks.
func (r *Run) importVersion1(dec *decoder) {
	r.clocks.read(dec, len(r.plan.Inputs))
	r.buildNewChains()
	for _, op := range r.version1Operators() {
		o, parts, highest := op.base(), 1, int64(math.MinInt64)
		if o.q.isPartitioned() {
			parts = dec.count()
		}
		for ; parts > 0 && !*dec.failed; parts-- {
			if o.q.isPartitioned() {
				r.partitionKey = dec.keyText()
			}
			mark := dec.int()
			op.importSection(dec, mark)
			highest = max(highest, mark)
		}
		o.watermark, o.pending = highest, true // the state may have been stored while windows were still closing
	}
	for i := range r.nextFire {
		r.nextFire[i] = dec.int()
	}
}

// keyText reads JSON that becomes part of a key.
func (d *decoder) keyText() []byte {
	text := d.text()
	if bytes.IndexByte(text, 0) >= 0 {
		d.fail()
		return nil
	}
	return text
}

// lists reads a list of keys, each with its list, and calls element to read each element.
func (d *decoder) lists(element func(key []byte)) {
	for range d.count() {
		key := d.keyText()
		for n := d.count(); n > 0 && !*d.failed; n-- {
			element(key)
		}
	}
}

package flow

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A stream-processing program (Plan) must resume where it stopped. Its state for one input partition is a Run, which has one chain of
// operators for each query. A Run's checkpoint has two parts. Bulky state, such as the contents of windows, is in a key-value table, whose
// entries are called cells. Counters and event-time progress are in the header, which this file encodes.
//
// The header's size depends only on the program and on the number of origins, the replica ids of the publishing locations. Below,
// four counters count input events, output rows, late events and failures, and a trigger is a source of scheduled events:
//
//	version | Plan.Fingerprint, 8 bytes | events | rows | late | faults | clocks | for each trigger: its next time
//	| last sequence number | last query id | for each stateful query: id, operators: slot, watermark, pending
const (
	headerVersion  = 2
	statePrefixLen = 9 // the length of version and fingerprint
)

// ErrState means that a state is damaged, or was stored by a program with another fingerprint.
var ErrState = errors.New("the state of the pipeline cannot be read")

// IsHeader reports whether stored comes from Run.Header, as opposed to the older single-record format (version 1).
func IsHeader(stored []byte) bool { return len(stored) > 0 && stored[0] == headerVersion }

// Header encodes what Open needs besides the cells to restore r, the state of one input partition. It is committed together with them.
func (r *Run) Header() []byte {
	b := r.clocks.appendVersion2Fields(r.clocks.append(r.appendPrefixAndCounts(), len(r.plan.Inputs)))
	for _, at := range r.nextFire {
		b = binary.AppendVarint(b, at)
	}
	b = appendUints(b, r.sequence, r.lastID)
	for i := range r.chains {
		if c := &r.chains[i]; c.id != 0 {
			b = c.appendWatermarks(appendUints(b, c.id))
		}
	}
	return b
}

// appendPrefixAndCounts begins a header.
func (r *Run) appendPrefixAndCounts() []byte {
	return appendUints(binary.LittleEndian.AppendUint64([]byte{headerVersion}, r.plan.fingerprint), r.Events, r.Rows, r.Late, r.Faults)
}

// appendWatermarks encodes the operators of one query. Each has its slot, which identifies it within the query, its watermark,
// and a flag that says whether it still has work to do for that watermark.
func (c *chain) appendWatermarks(b []byte) []byte {
	b = appendUints(b, uint64(len(c.all)))
	for _, op := range c.all {
		o := op.base()
		b = appendBool(binary.AppendVarint(append(b, o.slot), o.watermark), o.pending)
	}
	return b
}

func (c *chain) readWatermarks(dec *decoder) {
	for range dec.count() {
		slot, mark, pending := dec.byte(), dec.int(), dec.bool()
		for _, op := range c.all {
			if o := op.base(); o.slot == slot {
				o.watermark, o.pending = mark, pending
			}
		}
	}
}

// Open restores a Run from a header of this program and its table. stored can also be empty, for a new partition, or a version
// 1 state, which Open converts to uncommitted cells. The table is empty in both cases. After ErrState the table has no changes.
//
// The caller calls Begin on the table before Open and before each processing step (Run.Do), and commits its changes together with Header.
func (p *Plan) Open(table *state.Table, stored []byte) (*Run, error) {
	r := p.newRun(table)
	if len(stored) == 0 {
		r.buildNewChains()
		return r, nil
	}
	dec := decoderAfterFingerprint(stored)
	if *dec.failed || !p.matchesFingerprint(stored) {
		return nil, ErrState
	}
	if r.Counts = dec.counts(); IsHeader(stored) {
		r.readHeader(dec)
	} else {
		r.importVersion1(dec)
	}
	if *dec.failed || len(dec.remaining) > 0 {
		table.Discard()
		return nil, ErrState
	}
	r.updateDeadline()
	return r, r.Err()
}

func (r *Run) readHeader(dec *decoder) {
	r.clocks.read(dec, len(r.plan.Inputs))
	r.clocks.readVersion2Fields(dec)
	for i := range r.nextFire {
		r.nextFire[i] = dec.int()
	}
	r.sequence, r.lastID = dec.uint(), dec.uint()
	for i := range r.chains {
		if c, q := &r.chains[i], &r.plan.queries[i]; q.stateful() {
			c.id = dec.uint()
			c.build(r, q)
			c.readWatermarks(dec)
		}
	}
}

// buildNewChains gives ids and operators to the stateful queries that have none.
func (r *Run) buildNewChains() {
	for i := range r.chains {
		if c, q := &r.chains[i], &r.plan.queries[i]; q.stateful() && c.id == 0 {
			r.lastID++
			c.id = r.lastID
			c.build(r, q)
		}
	}
}

// append encodes the event-time clocks: watermark | time up to which the input is complete | origins: id, input if there are
// several, time of publication, event time.
func (c *clocks) append(b []byte, inputs int) []byte {
	b = appendUints(binary.AppendVarint(binary.AppendVarint(b, c.combinedWatermark), c.completeUpto), uint64(len(c.list)))
	for _, o := range c.list {
		if b = appendUints(b, uint64(o.Origin)); inputs > 1 {
			b = appendUints(b, uint64(o.Input))
		}
		b = binary.AppendVarint(binary.AppendVarint(b, o.published), o.eventTime)
	}
	return b
}

func (c *clocks) read(dec *decoder, inputs int) {
	c.combinedWatermark, c.completeUpto = dec.int(), dec.int()
	c.floor = c.combinedWatermark
	for range dec.count() {
		o := sourceClock{Source: Source{Origin: clock.Origin(dec.uint())}}
		if inputs > 1 {
			o.Input = int(dec.uint())
		}
		if o.Input < 0 || o.Input >= inputs {
			dec.fail()
		}
		o.published, o.eventTime = dec.int(), dec.int()
		c.list = append(c.list, o)
	}
}

// appendVersion2Fields appends the fields that version 1 states lack: floor | firstUpto | for each origin: whether it is idle.
// floor is a lower bound for all watermarks, and firstUpto is the time from which an input without events counts as silent.
func (c *clocks) appendVersion2Fields(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, c.floor), c.firstUpto)
	for _, o := range c.list {
		b = appendBool(b, o.idle)
	}
	return b
}

func (c *clocks) readVersion2Fields(dec *decoder) {
	c.floor, c.firstUpto = dec.int(), dec.int()
	for i := range c.list {
		c.list[i].idle = dec.bool()
	}
}

// matchesFingerprint reports whether a header or version 1 state has the fingerprint of the program.
func (p *Plan) matchesFingerprint(stored []byte) bool {
	return len(stored) >= statePrefixLen && binary.LittleEndian.Uint64(stored[1:]) == p.fingerprint
}

// decoderAfterFingerprint returns a decoder at the counters of a header or a version 1 state.
func decoderAfterFingerprint(stored []byte) *decoder {
	dec := newDecoder(stored[min(len(stored), statePrefixLen):])
	if len(stored) < statePrefixLen || stored[0] != version1 && stored[0] != headerVersion {
		dec.fail()
	}
	return dec
}

func (d *decoder) counts() Counts {
	return Counts{Events: d.uint(), Rows: d.uint(), Late: d.uint(), Faults: d.uint()}
}

// CountsIn reads the counters in a header or a version 1 state. It does not need the program that wrote it.
func CountsIn(stored []byte) Counts { return decoderAfterFingerprint(stored).counts() }

// WatermarkIn reads the watermark of a header or a version 1 state, in Unix milliseconds; 0 when it has none.
func WatermarkIn(stored []byte) int64 {
	dec := decoderAfterFingerprint(stored)
	dec.counts()
	if mark := dec.int(); mark != math.MinInt64 {
		return mark
	}
	return 0
}

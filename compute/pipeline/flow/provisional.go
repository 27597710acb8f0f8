package flow

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A streaming query, such as a count per minute, emits a row when the watermark passes the end of a window. An unreachable location holds
// the watermark back, and so stalls the output. With the annotation @App:provisional, the query emits an early result from the events that
// it has: a provisional row, or preview. When the window really closes, a second row replaces or retracts it.

// RevisionKind says whether a row is an early result, or replaces or retracts the early result with the same Revision.ID.
type RevisionKind string

// Each Provisional row is followed by one of the other kinds.
const (
	Provisional RevisionKind = "provisional" // the row of a window that is still open
	Final       RevisionKind = "final"
	Retracted   RevisionKind = "retracted" // a copy of the provisional row: the window has closed without a row for that group, or its query is gone
)

// Revision marks a provisional row, or the one that finalizes it.
type Revision struct {
	Kind RevisionKind
	ID   string // identifies the query, window and group; unique within the partition
}

// previewer is a window operator that can emit provisional rows.
type previewer interface {
	// preview emits provisional rows, once for each group, for the windows that a watermark at mark would close. It returns false
	// if the step, the pipeline's current transaction, reached its size limits first.
	preview(mark int64) (done bool)
}

// canPreview reports whether a query can emit provisional rows. Only the messages of a stream can carry a Revision.
func (q *query) canPreview() bool {
	periodic := q.Window != nil && (q.Window.Kind == pipeline.Tumbling || q.Window.Kind == pipeline.Hopping)
	return periodic && q.Rate == nil && q.Into.Output && !q.Into.Table && q.Into.Sink.Kind == "" && q.Into.Connector == nil && !q.Into.MapsMessages()
}

// preview emits provisional rows if the input lags by more than the delay Program.ProvisionalDelay, as it does while a location is
// unreachable. The input is complete up to Step.Upto, as observed at the time Step.UptoObservedAt. preview emits the rows of the
// windows that would close if the input lagged by only that delay.
func (s *Step) preview(r *Run) (done bool) {
	assumed := s.UptoObservedAt - r.plan.Program.ProvisionalDelay
	if r.plan.Program.ProvisionalDelay == 0 || s.UptoObservedAt == 0 || r.clocks.completeUpto >= assumed {
		return true
	}
	// Advance a copy of the event-time clocks, as if the input were complete up to the assumed time.
	c := r.clocks
	c.list, c.pendingSources, c.idleAfter = slices.Clone(c.list), nil, 0
	c.inputs, c.firstEventWait = slices.Clone(c.inputs), 0
	c.advanceIdle(assumed, s.Unread)
	for i := range r.chains { // a chain holds the operators of one query
		for _, op := range r.chains[i].all {
			o := op.base()
			if window, ok := op.(previewer); ok && o.q.canPreview() && !window.preview(saturatingAdd(c.watermark(o.q.upstream), -o.lag)) {
				return false
			}
		}
	}
	return true
}

// groupPosition identifies a group of a tumbling or hopping window. A query emits its groups in the order of these positions.
type groupPosition struct {
	window int64  // the end of a tumbling window, or the number of a hopping one
	scope  []byte // the encoded group key
}

func (p groupPosition) append(b []byte) []byte {
	return append(state.AppendTime(b, p.window), p.scope...)
}

func (d *decoder) position() groupPosition {
	if len(d.remaining) < state.TimeLen {
		d.fail()
		return groupPosition{}
	}
	return groupPosition{state.Time(d.remaining), d.remaining[state.TimeLen:]}
}

// skipTo moves the position to the beginning of a window, unless it is there or further.
func (p *groupPosition) skipTo(window int64) {
	if window > p.window {
		*p = groupPosition{window: window}
	}
}

// position reads the groupPosition that the operator stores under the key prefix space. If there is none, its window is the constant unset.
func (o *operatorBase) position(space byte) groupPosition {
	cell, found := o.table.Get(o.key(space))
	if dec := o.decode(cell); found {
		return dec.position()
	}
	return groupPosition{window: unsetTime}
}

func (o *operatorBase) putPosition(space byte, at groupPosition) {
	o.table.Put(o.key(space), at.append(nil))
}

// previews remembers a window's provisional rows until they are finalized. That happens even if the program is redeployed without @App:provisional.
//
//	previewedSpace              -> the groupPosition at which previews continue; absent once all are finalized
//	previewSpace | groupPosition -> the query's stream | its key field | time, depth | the row as JSON
type previews struct{ *operatorBase }

const (
	previewedSpace = 'P'
	previewSpace   = 'v'
)

func (p previews) exist() bool { return p.position(previewedSpace).window != unsetTime }

// forgetUpto is called when all windows before the given one have closed. It deletes the preview position if only those had previews.
func (p previews) forgetUpto(window int64) {
	if at := p.position(previewedSpace); at.window < window || at.window == window && len(at.scope) == 0 {
		p.table.Delete(p.key(previewedSpace))
	}
}

func newRevision(kind RevisionKind, key []byte) *Revision {
	const idBytes = 16
	sum := sha256.Sum256(key)
	return &Revision{kind, hex.EncodeToString(sum[:idBytes])}
}

// emit calls emitGroup, and marks and stores its row as provisional. It does nothing if the state has reached Run.MaxBytes. It
// discards faults, the errors in computing the row: only the final row reports them.
func (p previews) emit(at groupPosition, emitGroup func()) {
	if p.table.Bytes() >= p.r.MaxBytes {
		return
	}
	out := p.r.out
	first, faults := len(out.Rows), len(out.Faults)
	p.r.previewing = true
	emitGroup()
	if p.r.previewing, out.Faults = false, out.Faults[:faults]; first < len(out.Rows) {
		row, key := &out.Rows[first], at.append(p.key(previewSpace))
		row.Revision, p.cell = newRevision(Provisional, key), append(appendMeta(appendOutput(p.cell[:0], row.Into), row.eventMeta), row.Text...)
		p.table.Insert(key, p.cell)
	}
}

// finalize replaces or retracts the provisional row of a group that has just closed. first is the index of its final row, if any, in Result.Rows.
func (p previews) finalize(at groupPosition, first int) {
	out, key := p.r.out, at.append(p.key(previewSpace))
	cell, found := p.table.Get(key)
	if !found {
		return
	}
	if p.table.Delete(key); first < len(out.Rows) && out.Rows[first].Into == p.q.Into {
		out.Rows[first].Revision = newRevision(Final, key)
		return
	}
	row := retraction(key, p.decode(cell))
	row.Into = p.q.Into
	out.Rows = append(out.Rows, withStepText(p.r, row))
}

// retraction returns the retraction of a provisional row. cell decodes the row's entry in the state table, whose bytes the result's Text aliases.
func retraction(key []byte, cell decoder) Row {
	into, m := formerOutput(string(cell.text()), string(cell.text())), cell.meta()
	return Row{Into: into, Text: cell.remaining, eventMeta: m, Revision: newRevision(Retracted, key)}
}

// withStepText copies the text of a row to the buffer of the step, where it counts towards the step's size.
func withStepText(r *Run, row Row) Row {
	start := len(r.outputJSON)
	r.outputJSON = append(r.outputJSON, row.Text...)
	row.Text = slices.Clip(r.outputJSON[start:])
	return row
}

func (o *tumblingWindow) preview(mark int64) (done bool) {
	next, moved := o.position(previewedSpace), false
	next.skipTo(saturatingAdd(o.watermark, 1))
	done = true
	o.scan(o.key(groupSpace), next.append(nil), func(key, cell []byte) bool {
		dec := o.decode(key)
		at := dec.position()
		if at.window > mark {
			return false
		}
		if done = !o.r.stepFull(); done {
			o.previews.emit(at, func() { o.emit(at.scope, o.load(cell), o.start(at.window, at.scope), at.window-1) })
			next, moved = groupPosition{at.window, append(bytes.Clone(at.scope), 0)}, true // the zero byte makes the next preview begin after this group
		}
		return done
	})
	if moved {
		o.putPosition(previewedSpace, next)
	}
	return done
}

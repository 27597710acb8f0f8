package flow

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// A streaming SQL program checkpoints its state, such as open windows, for each partition of its input. A Run holds that state, and its
// operators work on the entries (cells) of a key-value table, the state table. Older releases have no such tables, and store a whole Run as
// one record: format version 1. A fabric keeps that format while any of its locations runs such a release, so the record is imported into an
// in-memory table and exported again:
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

// MaxStateBytes limits the size of a version 1 state.
const MaxStateBytes = 2 << 20

// version1Operator is an operator that version 1 states can hold.
type version1Operator interface {
	operator
	// importSection turns the section of the current part into cells. The caller has already read its watermark.
	importSection(dec *decoder, mark int64)
	// exportSections returns the section of each part that has state.
	exportSections() map[string][]byte
}

// memoryState holds the cells of a Run that is stored in version 1.
type memoryState struct {
	cells      state.Memory
	table      *state.Table
	stateBytes int64 // the length of the state when it was last encoded
	tableBytes int64 // the smallest size of the table since then
	freed      int64 // the bytes that the table has freed since the state was last encoded
}

// New returns a run without state that keeps its cells in memory, within MaxStateBytes.
func (p *Plan) New() *Run {
	r, _ := p.Resume(nil) // only a stored state can be damaged
	return r
}

// NewTrial is like New, for a dry run whose state is never stored. Its watermarks and reordering work as they do with a state
// table, and its inputs become idle as soon as they are drained.
func (p *Plan) NewTrial() *Run {
	r := p.New()
	r.version1, r.clocks.idleAfter = false, 0
	return r
}

// Resume is like New, but continues from a record that Run.State has returned for this program.
func (p *Plan) Resume(stored []byte) (*Run, error) { return openInMemory(stored, p.Open) }

// Adopt is like Resume, for the record of a previous version of the program; see OpenFrom.
func (p *Plan) Adopt(previous *Plan, stored []byte) (*Run, error) {
	return openInMemory(stored, func(table *state.Table, stored []byte) (*Run, error) { return p.OpenFrom(previous, table, stored) })
}

func openInMemory(stored []byte, open func(*state.Table, []byte) (*Run, error)) (*Run, error) {
	if IsHeader(stored) {
		return nil, ErrState
	}
	const cacheBytes = 16 << 10 // the cells are in memory anyway
	m := &memoryState{table: state.NewTable(state.NewCache(cacheBytes), 0)}
	m.table.Begin(&m.cells)
	r, err := open(m.table, stored)
	if err != nil {
		return nil, err
	}
	// Releases without state tables cannot read a program for which NeedsCells is true.
	r.version1State, r.version1 = m, !r.plan.Program.NeedsCells()
	return r, nil
}

func (m *memoryState) commit() {
	m.cells.Apply(m.table.Changes())
	m.table.Committed()
}

// fits reports whether the version 1 state can grow by some bytes. The growth of the cells is an upper bound for that of the state,
// so the state is encoded and measured only near the limit.
func (m *memoryState) fits(r *Run, growth int) bool {
	const tolerance = MaxStateBytes / 32
	change := m.table.Bytes() - m.tableBytes
	m.tableBytes += min(change, 0)
	m.freed -= min(change, 0)
	if m.stateBytes+max(change, 0)+int64(growth) <= MaxStateBytes {
		return true
	}
	if max(change, m.freed) > tolerance {
		r.State() // updates m.stateBytes
	}
	return m.stateBytes+int64(growth) <= MaxStateBytes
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

// State returns the version 1 state of a run from New, Resume or Adopt. It omits operators that do not implement version1Operator.
func (r *Run) State() []byte {
	// Rows may be on their way through the operators, so a second run with buffers of its own reads the cells.
	reader := r.plan.newRun(r.table)
	for i := range r.chains {
		reader.chains[i].id = r.chains[i].id
		reader.chains[i].build(reader, &r.plan.queries[i])
		reader.chains[i].readWatermarks(newDecoder(r.chains[i].appendWatermarks(nil)))
	}
	b := r.clocks.append(r.appendPrefixAndCounts(version1), len(r.plan.Inputs))
	for _, o := range reader.version1Operators() {
		sections := o.exportSections()
		if !o.base().q.isPartitioned() {
			b = append(b, sections[""]...)
			continue
		}
		b = appendUints(b, uint64(len(sections)))
		for _, part := range slices.Sorted(maps.Keys(sections)) {
			b = append(appendText(b, part), sections[part]...)
		}
	}
	for _, at := range r.nextFire {
		b = binary.AppendVarint(b, at)
	}
	if m := r.version1State; m != nil {
		m.stateBytes, m.tableBytes, m.freed = int64(len(b)), m.table.Bytes(), 0
	}
	return b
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

// encodedList is a list of a version 1 state that is being written.
type encodedList struct {
	count    uint64
	elements []byte
}

func (l *encodedList) add(element []byte) {
	l.count, l.elements = l.count+1, append(l.elements, element...)
}

func (l *encodedList) append(b []byte) []byte { return append(appendUints(b, l.count), l.elements...) }

// autoMap is a map that creates entries on first use. It collects the parts of an operator, or the groups of a part, for export.
type autoMap[T any] map[string]*T

// entry returns the entry for a key, and creates it if needed.
func (m *autoMap[T]) entry(text []byte) *T {
	if *m == nil {
		*m = autoMap[T]{}
	}
	if (*m)[string(text)] == nil {
		(*m)[string(text)] = new(T)
	}
	return (*m)[string(text)]
}

// sections encodes each part. A query outside PARTITION WITH has a section even without state.
func (m *autoMap[T]) sections(q *query, encode func(*T) []byte) map[string][]byte {
	if !q.isPartitioned() {
		m.entry(nil)
	}
	out := make(map[string][]byte, len(*m))
	for part, collected := range *m {
		out[part] = encode(collected)
	}
	return out
}

// appendLists appends a list of keys, each with its list.
func appendLists(b []byte, lists autoMap[encodedList]) []byte {
	b = appendUints(b, uint64(len(lists)))
	for _, key := range slices.Sorted(maps.Keys(lists)) {
		b = lists[key].append(appendText(b, key))
	}
	return b
}

// lists reads what appendLists wrote, and calls element to read each element.
func (d *decoder) lists(element func(key []byte)) {
	for range d.count() {
		key := d.keyText()
		for n := d.count(); n > 0 && !*d.failed; n-- {
			element(key)
		}
	}
}

// eachCell visits the cells of a key space whose keys begin with a key of PARTITION WITH, and sets Run.partitionKey for each.
func (o *operatorBase) eachCell(space byte, visit func(rest, cell []byte)) {
	o.scan(o.key(space), nil, func(key, cell []byte) bool {
		visit(o.restorePartitionKey(key), cell)
		return true
	})
}

// eachTimer visits the timers of a key space. Unlike Timers.Each, it can be called while they fire.
func (o *operatorBase) eachTimer(space byte, visit func(at int64, key, cell []byte)) {
	o.scan(o.key(space), nil, func(key, cell []byte) bool {
		if len(key) >= state.TimeLen {
			visit(state.Time(key), key[state.TimeLen:], cell)
		}
		return true
	})
}

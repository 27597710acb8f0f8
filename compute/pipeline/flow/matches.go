package flow

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// A streaming query can search for a sequence of rows, as in EVERY a=readings -> b=readings[machine == a.machine] WITHIN 5 sec. a and
// b are the stages of this pattern. A row that fits a begins a partial match, which waits for a b with the same machine (its join key)
// or times out. Without EVERY, no second match begins beside the first. A stage NOT ... FOR is passed when no fitting row arrives for
// the given time.

// matches stores partial matches in the state table, the query's persistent key-value store. They are kept in lists, indexed by the
// join key that the next row must have. A list is named part | join key as JSON | 0 | stage, where | is concatenation and part is the
// key by which PARTITION WITH splits the input. Each kind of entry (cell) has its own key prefix:
//
//	matchSpace | list | number -> a match
//	headSpace | list           -> how many matches it has, and a lower bound of their numbers. It saves scans, and lets scans skip old tombstones.
//	expirySpace | queue: a timer (when it times out or passes a NOT ... FOR, list | number) for each match that has such a deadline
//	startedSpace | part        -> without EVERY: present once a match has begun, with the list that it waits in
type matches struct {
	operatorBase
	queues []state.Timers // the first is for matches that can only time out
	list   []byte         // a buffer for the name of a list
	row    []value.Value  // a buffer for the row of a match
}

const (
	matchSpace   = 'm'
	startedSpace = 'b'
	// maxMatchBytes limits the size of a match, which holds every row of its repeated stages.
	maxMatchBytes = 2 << 20
)

var errLongMatch = fmt.Errorf("a match of the pattern has more than %d MiB: limit how often a row repeats, as in a=stream<1:100>", maxMatchBytes>>20)

// partialMatch is a match that lacks some of its rows. A pair is two stages joined by AND or OR. A pattern is branching if its
// matches can continue in several ways, as with pairs or repeated stages.
type partialMatch struct {
	eventMeta            // of the last row
	firstTime     int64  // the time of the first row
	gap           int64  // in a branching pattern, the time from the row before the last to the last; 0 if it is not known
	stage         int    // the stage that it is filling or waiting for; for a pair, the first of the two
	stageProgress int    // how many rows of that stage it has; for a pair, 1 if the first stage has matched and 2 if the second has
	lastSequence  uint64 // in a branching pattern, the sequence number of the last row that it took
	row           []value.Value

	// The remaining fields locate the match in the state table.
	list   []byte
	number uint64
	queue  int
	due    int64 // the time of its timer, or never
	size   int   // its stored size in bytes; 0 if it is not stored yet
}

// clone returns a copy that does not share the buffer of its row.
func (p *partialMatch) clone() *partialMatch {
	c := *p
	c.row = slices.Clone(p.row)
	return &c
}

// name returns list | number.
func (p *partialMatch) name() []byte { return appendOrdered(slices.Clip(p.list), p.number) }

func newMatches(base operatorBase, queues int) matches {
	base.interval = base.q.expiryInterval()
	o := matches{operatorBase: base, row: make([]value.Value, len(base.q.From.Row))}
	for i := range uint64(queues) {
		o.queues = append(o.queues, o.timers(appendOrdered([]byte{expirySpace}, i)...))
	}
	return o
}

// listOf returns the name of a list of the current part, which is valid until the next call. The join key is the value of field in row;
// first is the variable ID of row[0]. ok is false if the key is null, which matches nothing.
func (o *matches) listOf(stage int, field *ast.Variable, row []value.Value, first int) (list []byte, ok bool) {
	if list, ok = o.appendPartitionKey(o.list[:0]), true; field != nil {
		key := row[field.ID-first]
		list, ok = o.q.appendKey(list, key), !key.IsNull()
	}
	o.list = appendOrdered(append(list, 0), uint64(stage))
	return o.list, ok
}

// emptyMatch returns a match without rows. It uses the buffer o.row.
func (o *matches) emptyMatch(m eventMeta) partialMatch {
	clear(o.row)
	return partialMatch{eventMeta: m, firstTime: m.Time, row: o.row, due: never}
}

func (o *matches) matchKey(list []byte, number uint64) []byte {
	return appendOrdered(append(o.key(matchSpace), list...), number)
}

func (o *matches) head(list []byte) (count, lowest uint64) {
	cell, found := o.table.Get(append(o.key(headSpace), list...))
	if dec := o.decode(cell); found {
		return dec.uint(), dec.uint()
	}
	return 0, 0
}

func (o *matches) putHead(list []byte, count, lowest uint64) {
	if key := append(o.key(headSpace), list...); count == 0 {
		o.table.Delete(key)
	} else {
		o.table.Put(key, appendUints(o.cell[:0], count, lowest))
	}
}

// read decodes a match into the buffer.
func (o *matches) read(list []byte, number uint64, cell []byte) partialMatch {
	dec, p := o.decode(cell), partialMatch{row: o.row, list: list, number: number, size: len(cell)}
	p.eventMeta = dec.meta()
	p.firstTime, p.due, p.gap = p.Time+dec.int(), p.Time+dec.int(), int64(dec.uint())
	stage, queue := dec.uint(), dec.uint()
	if stage >= uint64(len(o.q.stages)) || queue >= uint64(len(o.queues)) {
		dec.fail()
		return p
	}
	p.stage, p.queue, p.stageProgress, p.lastSequence = int(stage), int(queue), int(dec.uint()), dec.uint()
	dec.row(p.row[:len(p.row)-1])
	p.owners = dec.remaining
	return p
}

// readByName reads a match by its name, and makes its key of PARTITION WITH the current one.
func (o *matches) readByName(name []byte) partialMatch {
	_, rest := cutJSON(o.restorePartitionKey(name))
	dec := o.decode(rest)
	dec.ordered() // the stage
	list := name[:len(name)-len(dec.remaining)]
	cell, _ := o.table.Get(append(o.key(matchSpace), name...))
	return o.read(list, dec.ordered(), cell)
}

// put writes a match, and moves its timer.
func (o *matches) put(p *partialMatch, queue int, due int64) {
	if p.queue != queue || p.due != due {
		o.cancelTimer(p)
		if p.queue, p.due = queue, due; due != never {
			o.queues[queue].Insert(due, p.name(), nil)
		}
	}
	o.cell = binary.AppendVarint(binary.AppendVarint(appendMeta(o.cell[:0], p.eventMeta), p.firstTime-p.Time), p.due-p.Time)
	o.cell = appendRow(appendUints(o.cell, uint64(p.gap), uint64(p.stage), uint64(p.queue), uint64(p.stageProgress), p.lastSequence), p.row[:len(p.row)-1])
	o.cell = append(o.cell, p.owners...)
	if key := o.matchKey(p.list, p.number); p.size == 0 {
		o.table.Insert(key, o.cell)
	} else { // Insert skips reading the old value, which may not be cached after a long scan
		o.table.Put(key, o.cell)
	}
}

func (o *matches) cancelTimer(p *partialMatch) {
	if p.due != never {
		o.queues[p.queue].Cancel(p.due, p.name())
	}
	p.due = never
}

// fits reports whether there is room for a match as it is now. If not, it fails the current row.
func (o *matches) fits(p *partialMatch) bool {
	if o.cell = appendRow(o.cell[:0], p.row); !o.r.hasCapacity(len(o.cell) - p.size) {
		return false
	}
	if len(o.cell) > maxMatchBytes {
		o.r.fail(errLongMatch)
	}
	return len(o.cell) <= maxMatchBytes
}

// addToList adds a match to the end of a list. The caller then calls put.
func (o *matches) addToList(p *partialMatch, list []byte) {
	p.list, p.number, p.size = list, o.r.nextSequence(), 0
	count, lowest := o.head(list)
	o.putHead(list, count+1, cmp.Or(lowest, p.number))
	o.markStarted(list)
}

func (o *matches) remove(p *partialMatch) {
	o.cancelTimer(p)
	o.table.Delete(o.matchKey(p.list, p.number))
	count, lowest := o.head(p.list)
	o.putHead(p.list, count-1, lowest)
}

// eachMatch visits the matches of a list, oldest first. visit may change or remove its match, which is valid during the call.
func (o *matches) eachMatch(list []byte, visit func(p *partialMatch)) {
	left, lowest := o.head(list)
	if left == 0 {
		return
	}
	var p partialMatch
	oldest := uint64(0)
	next := func(number uint64, cell []byte) bool {
		if p = o.read(list, number, cell); !o.r.canWrite() {
			return false
		}
		visit(&p)
		oldest, left = cmp.Or(oldest, number), left-1
		return left > 0
	}
	if cell, found := o.table.Get(o.matchKey(list, lowest)); found && !next(lowest, cell) {
		return
	}
	o.scan(append(o.key(matchSpace), list...), appendOrdered(nil, lowest+1), func(key, cell []byte) bool {
		dec := o.decode(key)
		return next(dec.ordered(), cell)
	})
	if count, _ := o.head(list); count > 0 && oldest > lowest {
		o.putHead(list, count, oldest)
	}
}

// startedMatch reports whether the single match of a pattern without EVERY has begun, and returns the last list that held it.
func (o *matches) startedMatch() (list []byte, begun bool) {
	if o.q.Pattern.Every {
		return nil, false
	}
	return o.table.Get(o.appendPartitionKey(o.key(startedSpace)))
}

func (o *matches) markStarted(list []byte) {
	if !o.q.Pattern.Every {
		o.table.Put(o.appendPartitionKey(o.key(startedSpace)), list)
	}
}

// allowRestart lets a pattern without EVERY begin another match.
func (o *matches) allowRestart() {
	if !o.q.Pattern.Every {
		o.table.Delete(o.appendPartitionKey(o.key(startedSpace)))
	}
}

// canBegin reports whether a new match can begin. It first calls expire, which may drop an existing match that is in the way.
func (o *matches) canBegin(expire func(p *partialMatch)) bool {
	list, begun := o.startedMatch()
	if begun {
		o.eachMatch(list, expire)
		_, begun = o.startedMatch()
	}
	return !begun
}

// timeout returns the first time that is too late for a match.
func (o *matches) timeout(p *partialMatch) int64 {
	if o.q.Pattern.Within == 0 {
		return never
	}
	return saturatingAdd(p.firstTime, o.q.Pattern.Within+1)
}

// fireTimers calls expire for the matches whose timers are due.
func (o *matches) fireTimers(expire func(p *partialMatch)) (done bool) {
	for i := range o.queues { // the timeout queue fires last, because a match that passes a NOT ... FOR can get a new timeout
		done = o.queues[(i+1)%len(o.queues)].Fire(o.watermark, func(_ int64, name, _ []byte) bool {
			p := o.readByName(name)
			if o.r.stepFull() { // the current transaction should end
				return false
			}
			// A failure is reported for this match, not for the event that advanced the time.
			o.r.isolateFaults(p.Depth, func() { expire(&p) })
			return true
		})
		if !done {
			break
		}
	}
	return done
}

// emitMatch passes on the row of a complete match.
func (o *matches) emitMatch(p *partialMatch) {
	o.markCompleted(p)
	o.r.rowOwners = p.owners
	p.row[len(p.row)-1] = value.Int(p.Time)
	o.r.filterRow(o.q.number, p.row, p.eventMeta)
}

// deadline returns the watermark at which the earliest timer fires, or never. It ignores the matches that can only time out.
func (o *matches) deadline() int64 {
	earliest := int64(never)
	for _, queue := range o.queues[1:] {
		earliest = min(earliest, o.firstTimer(queue))
	}
	return earliest
}

// exceedsWithin reports whether the time at is past the WITHIN limit of a match.
func (q *query) exceedsWithin(p *partialMatch, at int64) bool {
	return q.Pattern.Within > 0 && at-p.firstTime > q.Pattern.Within
}

// expiryInterval is how often, in event time, the matches of a pattern are expired; 0 for never.
func (q *query) expiryInterval() int64 {
	interval := q.Pattern.Within
	for _, s := range q.Pattern.Stages {
		if s.AbsentMillis > 0 && (interval == 0 || s.AbsentMillis/16 < interval) {
			interval = max(1, s.AbsentMillis/16)
		}
	}
	if q.language2 {
		return min(interval, 1)
	}
	return interval
}

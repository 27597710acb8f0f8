package flow

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// Verdict says whether a row or value has to leave the state. That of a row is the greatest of its values.
type Verdict uint8

// The verdicts.
const (
	Keep      Verdict = iota
	Undecided         // it may belong to an erased subject, but its removal could lose the result of another
	Remove
)

// Erasure is one pass that removes the rows and values of all erased subjects from the state of a run. It emits no rows for them.
// The state is valid after each of its steps, but the pass has to begin again if the run processes an event in between.
type Erasure struct {
	// OthersHave reports whether a subject that is not erased is known to have supplied a string, number or boolean.
	OthersHave func(value.Value) bool
	// Undecided reports that the state keeps values with that verdict.
	Undecided bool

	r        *Run
	scans    []erasureScan
	affected int // the rows with values of other subjects that the current step has removed
}

// erasureScan visits the cells with a prefix. visit gets the rest of each key. If it fills the step, it gets the same cell again.
type erasureScan struct {
	prefix, from []byte
	visit        func(key, cell []byte)
}

// Step continues the pass, and sets Result.More unless it has ended. The caller commits it like a step of Run.Do.
func (e *Erasure) Step(r *Run, subjects Subjects) Result {
	var out Result
	r.beginStep(&Step{Now: r.now, Members: r.clocks.members, Subjects: subjects}, &out)
	if e.r == nil {
		e.r = r
		e.planDelayed()
		e.planCaches()
		for i := range r.chains {
			for _, op := range r.chains[i].all {
				op.planErasure(e)
			}
		}
	}
	r.erasing, e.affected = true, 0
	out.More = !removeDropped(r) || !e.runScans()
	if e.affected > 0 {
		r.Faults++
		out.Faults = append(out.Faults, Fault{Event: -1, Err: fmt.Errorf(
			"an erasure has removed %d joined rows, matches or keyed values that also had values of other data subjects", e.affected)})
	}
	r.loadNextDue()
	r.updateDeadline()
	r.out, r.env, r.subjects, r.erasing = nil, nil, nil, false
	return out
}

func (e *Erasure) runScans() (done bool) {
	r := e.r
	for ; len(e.scans) > 0; e.scans = e.scans[1:] {
		s := &e.scans[0]
		done = true
		r.table.Scan(slices.Concat(s.prefix, s.from), state.PrefixEnd(s.prefix), func(key, cell []byte) bool {
			s.from = bytes.Clone(key[len(s.prefix):])
			if done = !r.stepFull(); done {
				r.work += cellWork
				s.visit(s.from, bytes.Clone(cell))
				done = !r.table.Full()
			}
			return done
		})
		if !done {
			return false
		}
	}
	return true
}

// eachCell plans a scan of a key space.
func (e *Erasure) eachCell(prefix []byte, visit func(key, cell []byte)) {
	e.scans = append(e.scans, erasureScan{prefix: bytes.Clone(prefix), visit: visit})
}

// eachTimer plans a scan of the timers with a prefix.
func (e *Erasure) eachTimer(prefix []byte, visit func(at int64, key, cell []byte)) {
	e.eachCell(prefix, func(key, cell []byte) {
		if len(key) >= state.TimeLen {
			visit(state.Time(key), key[state.TimeLen:], cell)
		}
	})
	e.renewBound(prefix)
}

// renewBound plans to advance the stored lower bound of some timers, which may be the key of a cancelled one.
func (e *Erasure) renewBound(prefix []byte) {
	timers := state.NewTimers(e.r.table, bytes.Clone(prefix))
	e.eachCell(prefix, func(key, _ []byte) {
		if len(key) == 0 {
			advanceBound(timers)
		}
	})
}

func advanceBound(timers state.Timers) {
	timers.Fire(never, func(int64, []byte, []byte) bool { return false })
}

// keyValues decodes the values in a scope, or in a similar key of JSON texts.
func keyValues(key []byte) (values []value.Value) {
	for part := range bytes.SplitSeq(key, []byte{0}) {
		values = append(values, value.Lazy("["+string(bytes.TrimSuffix(part, []byte{','}))+"]").Items()...)
	}
	return values
}

// named reports whether values name a subject, and whether they name an erased one.
func (e *Erasure) named(values []value.Value) (some, erased bool) {
	for _, v := range values {
		if subject := e.r.subjects.Of(v.Str()); subject != "" {
			some, erased = true, erased || e.r.subjects.Erased([]byte(subject))
		}
	}
	return some, erased
}

// judge decides on a row with some values that is stored under a key. A key that names an erased subject takes all its rows with it.
func (e *Erasure) judge(o owners, key []byte, values ...value.Value) Verdict {
	if bytes.Equal(o, nobody) { // only among holders can it stand for an overflow
		o = anonymous
	}
	return e.judgeHolder(o, key, values...)
}

// judgeHolder is judge for an entry of holders.
func (e *Erasure) judgeHolder(o owners, key []byte, values ...value.Value) Verdict {
	all := keyValues(key)
	if _, erased := e.named(all); erased {
		return Remove
	}
	all = append(all, values...)
	switch {
	case o.isOverflow():
		if e.r.verdictOf(o) == Remove {
			return Remove
		}
		return e.byEvidence(all, false)
	case len(o) > 0:
		return e.r.verdictOf(o)
	}
	named, _ := e.named(all)
	return e.byEvidence(all, named)
}

// byEvidence judges values of unknown origin. It never removes them, because any subject may have contributed. named says that their row
// names a subject, whose totals its numbers may be.
func (e *Erasure) byEvidence(values []value.Value, named bool) (verdict Verdict) {
	EachScalar(value.OwnItems(values), func(v value.Value) {
		switch subject := e.r.subjects.Of(v.Str()); {
		case named && v.Kind() != value.KindString:
		case subject == "" && !e.OthersHave(v), subject != "" && e.r.subjects.Erased([]byte(subject)):
			verdict = Undecided
		}
	})
	return verdict
}

// EachScalar visits the strings, numbers and booleans in a value.
func EachScalar(v value.Value, visit func(value.Value)) {
	switch v.Kind() {
	case value.KindNull:
	case value.KindArray:
		for _, item := range v.Items() {
			EachScalar(item, visit)
		}
	case value.KindObject:
		for _, m := range v.Members() {
			EachScalar(m.Value, visit)
		}
	default:
		visit(v)
	}
}

// removes is judge for a row that stays unless the result is true.
func (e *Erasure) removes(o owners, key []byte, values ...value.Value) bool {
	verdict := e.judge(o, key, values...)
	e.Undecided = e.Undecided || verdict == Undecided
	if verdict != Remove {
		return false
	}
	if names := o.names(); len(names) > 1 && slices.ContainsFunc(names, func(name string) bool { return !e.r.subjects.Erased([]byte(name)) }) {
		e.affected++
	}
	return true
}

// removesEncoded is removes for a number of encoded values that are followed by their owners.
func (e *Erasure) removesEncoded(key []byte, values int, encoded []byte) bool {
	dec, row := decoder{encoded, &e.r.damaged}, make([]value.Value, values)
	dec.row(row)
	return e.removes(dec.remaining, key, row...)
}

// remaining returns the holders of a value that are not erased.
func (e *Erasure) remaining(h holders, key []byte, values ...value.Value) (left holders) {
	var undecided holders
	justified := false // a holder that is not erased has the value
	for o := range texts(h) {
		if owners(o).isOverflow() && justified { // it is last
			if e.r.verdictOf(o) != Remove {
				left = left.withEntry(o)
			}
			continue
		}
		switch e.judgeHolder(o, key, values...) {
		case Keep:
			left, justified = left.withEntry(o), true
		case Undecided:
			undecided = undecided.withEntry(o)
		}
	}
	switch {
	case len(undecided) == 0:
		return left
	case justified:
		return left.withEntry(nobody) // they may have the name of an erased subject
	}
	e.Undecided = true
	return undecided
}

// firstFrom returns the rest of the first key at or after prefix | from.
func (o *operatorBase) firstFrom(prefix, from []byte) (first []byte, found bool) {
	o.scan(prefix, from, func(key, _ []byte) bool {
		first, found = bytes.Clone(key), true
		return false
	})
	return first, found
}

func (o *operatorBase) hasCells(prefix []byte) bool {
	_, found := o.firstFrom(prefix, nil)
	return found
}

// resumeKey returns a position that is equivalent to from for a scan of some prefixes, but is not the key of a removed cell.
func (o *operatorBase) resumeKey(from []byte, prefixes ...[]byte) []byte {
	if len(from) == 0 {
		return nil
	}
	next := []byte{0xff}
	for _, prefix := range prefixes {
		if key, found := o.firstFrom(prefix, from); found && bytes.Compare(key, next) < 0 {
			next = key
		}
	}
	return next
}

package sim

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// salvager commits again the writes that a location had not replicated when it was evicted.
// It stands in for the salvage file and fabric.Recommit, which need a running location. The core decides, as for any
// write, whether to refuse one because its person (data subject) was moved or erased.
type salvager struct {
	p           *planet
	s           *site
	self        clock.Origin // the location's incarnation (its identity from a join to an eviction) at the last collect
	localWrites []localWrite // local writes that an eviction could still lose
	file        []localWrite // the writes that earlier incarnations had not replicated
	queue       []localWrite // the part of file that is still to be committed
	retryAt     int64
}

type localWrite struct {
	fabric.Write
	stamp    clock.Stamp
	recommit bool // false for the import of a moved person, which is never committed again
}

func (v *salvager) recordCommit(stamp clock.Stamp, writes []fabric.Write, recommit bool) {
	for _, w := range writes {
		if w.Collection == personsName && !stamp.IsZero() {
			v.localWrites = append(v.localWrites, localWrite{w, stamp, recommit})
		}
	}
}

func (v *salvager) isDone() bool { return v.self == v.s.self && len(v.queue) == 0 }

// step commits the next unsent write, and reports whether the salvage has ended.
func (v *salvager) step() bool {
	if v.self != v.s.self {
		v.collect()
	}
	if len(v.queue) == 0 || v.p.now < v.retryAt {
		return v.isDone()
	}
	next := v.queue[0]
	v.retryAt = v.p.now + stepRetryInterval
	t := &fabric.Transaction{Writes: []fabric.Write{next.Write}, IgnoreSubjects: v.p.cfg.Mutant == "salvage-ignores-fence"}
	v.p.commit(v.s, t, func(stamp clock.Stamp, refusal error) {
		if codeOf(refusal) != fabric.SubjectMoving {
			v.p.count.Salvaged++
			v.recordCommit(stamp, t.Writes, true)
			v.queue, v.retryAt = slices.DeleteFunc(v.queue, func(w localWrite) bool { return w.stamp == next.stamp }), 0
		}
	})
	return false
}

// collect adds the unreplicated writes of earlier incarnations to file, once the eviction has fixed where their logs end.
// It queues those that are to be committed again.
func (v *salvager) collect() {
	ledger := v.s.w.ledger
	if _, closed := ledger.End(v.self); !closed && v.self != 0 {
		return
	}
	v.localWrites = slices.DeleteFunc(v.localWrites, func(w localWrite) bool {
		end, closed := ledger.End(w.stamp.Origin)
		if closed && w.stamp.Time > end {
			if v.file = append(v.file, w); w.recommit {
				v.queue = append(v.queue, w)
			}
		}
		return closed
	})
	v.self = v.s.self
	v.pruneFile()
}

// pruneFile removes the writes of erased and moved subjects from the file.
func (v *salvager) pruneFile() {
	v.file = slices.DeleteFunc(v.file, func(w localWrite) bool {
		code := codeOf(v.p.members[v.s].checkSubject(w.Key))
		return (code == fabric.SubjectErased || code == fabric.SubjectMoved) && v.p.cfg.Mutant != "salvage-file-kept"
	})
}

func (v *salvager) fileContains(canary string) bool {
	return slices.ContainsFunc(v.file, func(w localWrite) bool { return strings.Contains(w.Key, canary) })
}

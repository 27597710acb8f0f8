package sim

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// salvager recovers the writes that a replica had not replicated when it was evicted, that is, removed without its cooperation.
// In production the location saves them to a salvage file, rejoins under a new replica ID and commits them again with
// fabric.Recommit; here the file is a slice. In the meantime, the person whose documents they changed may have been erased, or
// moved to another geo-partition. Such writes must be refused and deleted from the file, or they would bring that person's data
// back.
type salvager struct {
	p           *planet      // the simulation run
	s           *site        // the simulated replica
	self        clock.Origin // its replica ID at the last collect; each rejoin assigns a new one
	localWrites []localWrite // local writes that an eviction could still lose
	file        []localWrite // the writes that evictions have discarded
	queue       []localWrite // the part of file that is still to be committed
	retryAt     int64
}

type localWrite struct {
	fabric.Write
	stamp    clock.Stamp
	recommit bool // false if the write copied a person's documents in from another geo-partition
}

func (v *salvager) recordCommit(stamp clock.Stamp, writes []fabric.Write, recommit bool) {
	for _, w := range writes {
		if w.Collection == personsName && !stamp.IsZero() {
			v.localWrites = append(v.localWrites, localWrite{w, stamp, recommit})
		}
	}
}

func (v *salvager) isDone() bool { return v.self == v.s.self && len(v.queue) == 0 }

// step submits the next queued write, and reports whether the recovery is complete. A write is retried while its person is
// being moved; any other refusal drops it from the queue.
func (v *salvager) step() bool {
	if v.self != v.s.self {
		v.collect()
	}
	if len(v.queue) == 0 || v.p.now < v.retryAt {
		return v.isDone()
	}
	next := v.queue[0]
	v.retryAt = v.p.now + stepRetryInterval
	// This mutant, a deliberately injected bug, skips the check for erased and moved persons.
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

// collect moves the writes that an eviction has discarded to file, and queues those that are to be committed again. It does
// nothing until the remaining replicas have decided how much of the evicted replica's log they keep.
func (v *salvager) collect() {
	ledger := v.s.w.ledger // the simulator's record of all commits
	if _, decided := ledger.End(v.self); !decided && v.self != 0 {
		return
	}
	v.localWrites = slices.DeleteFunc(v.localWrites, func(w localWrite) bool {
		end, decided := ledger.End(w.stamp.Origin)
		if decided && w.stamp.Time > end {
			if v.file = append(v.file, w); w.recommit {
				v.queue = append(v.queue, w)
			}
		}
		return decided
	})
	v.self = v.s.self
	v.pruneFile()
}

// pruneFile removes the writes of erased and moved persons from the file.
func (v *salvager) pruneFile() {
	v.file = slices.DeleteFunc(v.file, func(w localWrite) bool {
		code := codeOf(v.p.members[v.s].checkSubject(w.Key))
		return (code == fabric.SubjectErased || code == fabric.SubjectMoved) && v.p.cfg.Mutant != "salvage-file-kept"
	})
}

func (v *salvager) fileContains(canary string) bool {
	return slices.ContainsFunc(v.file, func(w localWrite) bool { return strings.Contains(w.Key, canary) })
}

package sim

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// salvager simulates the recovery of lost writes, to test that it cannot bring back a person's erased data:
//
//  1. A replica commits a write to Alice's document, but is cut off before it can replicate it.
//  2. The other replicas evict it: they remove it from the fabric, and decide where its log ends. The write is beyond that end.
//  3. Alice's data is erased, or moved to another geo-partition.
//  4. The replica saves its lost writes to a "salvage" file, rejoins under a new replica ID, and commits them again.
//
// Alice's write must now be refused, and deleted from the file. Production uses fabric.Recommit for step 4; here the file is a slice.
// Error codes and checks call a person a subject, as the GDPR does.
type salvager struct {
	planet      *planet      // the simulation run
	site        *site        // the simulated replica
	replicaID   clock.Origin // its replica ID at the last collect; each rejoin assigns a new one
	localWrites []localWrite // local writes that an eviction could still lose
	file        []localWrite // the writes that evictions have discarded
	queue       []localWrite // the part of file that is still to be committed
	retryAt     int64        // the virtual time before which step submits nothing
}

type localWrite struct {
	fabric.Write
	stamp    clock.Stamp
	recommit bool // false if the write copied a person's documents in from another geo-partition
}

// recordCommit remembers a commit's writes to the collection of persons, in case an eviction discards them.
func (v *salvager) recordCommit(stamp clock.Stamp, writes []fabric.Write, recommit bool) {
	for _, w := range writes {
		if w.Collection == personsName && !stamp.IsZero() {
			v.localWrites = append(v.localWrites, localWrite{w, stamp, recommit})
		}
	}
}

// hasNewID reports whether the replica has changed its ID, as it does to rejoin, since collect last completed.
func (v *salvager) hasNewID() bool { return v.replicaID != v.site.self }

func (v *salvager) isDone() bool { return !v.hasNewID() && len(v.queue) == 0 }

// step submits the next queued write, and reports whether the recovery is complete. A write is retried while its person is
// being moved; any other refusal drops it from the queue.
func (v *salvager) step() bool {
	if v.hasNewID() {
		v.collect()
	}
	if len(v.queue) == 0 || v.planet.now < v.retryAt {
		return v.isDone()
	}
	next := v.queue[0]
	v.retryAt = v.planet.now + stepRetryInterval
	// A mutant is a bug that is injected to prove that the checks find it.
	skipPersonCheck := v.planet.cfg.Mutant == "salvage-ignores-fence"
	t := &fabric.Transaction{Writes: []fabric.Write{next.Write}, IgnoreSubjects: skipPersonCheck}
	v.planet.commit(v.site, t, func(stamp clock.Stamp, refusal error) {
		if codeOf(refusal) != fabric.SubjectMoving {
			v.planet.count.Salvaged++
			v.recordCommit(stamp, t.Writes, true)
			v.queue, v.retryAt = slices.DeleteFunc(v.queue, func(w localWrite) bool { return w.stamp == next.stamp }), 0
		}
	})
	return false
}

// collect moves the writes that an eviction has discarded to file, and queues those that are to be committed again. It does
// nothing until the remaining replicas have decided how much of the evicted replica's log they keep.
func (v *salvager) collect() {
	ledger := v.site.w.ledger // the simulator's record of all commits
	if _, decided := ledger.End(v.replicaID); !decided && v.replicaID != 0 {
		return
	}
	v.localWrites = slices.DeleteFunc(v.localWrites, func(w localWrite) bool {
		keptUntil, decided := ledger.End(w.stamp.Origin) // Origin is the replica ID that made the write
		if decided && w.stamp.Time > keptUntil {
			v.file = append(v.file, w)
			if w.recommit {
				v.queue = append(v.queue, w)
			}
		}
		return decided
	})
	v.replicaID = v.site.self
	v.pruneFile()
}

// pruneFile removes the writes of erased and moved persons from the file.
func (v *salvager) pruneFile() {
	v.file = slices.DeleteFunc(v.file, func(w localWrite) bool {
		code := codeOf(v.planet.members[v.site].checkSubject(w.Key))
		return (code == fabric.SubjectErased || code == fabric.SubjectMoved) && v.planet.cfg.Mutant != "salvage-file-kept"
	})
}

// fileContains reports whether the file still has a write for a person. canary is the unique string in all of that person's keys.
func (v *salvager) fileContains(canary string) bool {
	return slices.ContainsFunc(v.file, func(w localWrite) bool { return strings.Contains(w.Key, canary) })
}

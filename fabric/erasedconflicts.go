package fabric

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// A location keeps its conflicts over a new copy if some are unseen, and its replay adds more. It may have missed the erasure or move of a
// data subject meanwhile, and serves before it has deleted the conflicts that show the subject. Until then listings hide them.

// PurgedOriginKey is the key of a region's local record with the replica ID (clock.Origin) under which this location last finished
// its purge after a rejoin. Each rejoin gives the location a new ID.
const PurgedOriginKey = "\x01purged-for"

// MissedErasureOption and a replica ID make an option of a parent's collection of joins. It says that an erasure has not waited for that
// replica, and lists the streams of pipelines in which the replica may have written values of the data subject, separated by spaces.
const MissedErasureOption = "missed/"

// gatherersCollection lists the joins of a parent's pipelines with shards.
const gatherersCollection = "_system.gatherers"

// erasedConflicts selects conflict records. Listings and purges share it, so that they agree. The zero value selects nothing.
type erasedConflicts struct {
	subjects *SubjectSet       // in a region; nil if there are none
	missed   map[string]string // in a parent, the options that begin with MissedErasureOption
}

// findErasedConflicts returns the filter for a listing. It must precede the scan, which could otherwise show what a purge has just deleted.
func findErasedConflicts(c *Core) (erasedConflicts, error) {
	if c.region != "" {
		if mayBeKept, err := hasConflictNotes(c.db, c.keys.State(layout.StateConflictNotes)); !mayBeKept || err != nil {
			return erasedConflicts{}, err
		}
	}
	return findMissedErasures(c)
}

func findMissedErasures(c *Core) (e erasedConflicts, err error) {
	v := c.NewView(0) // the records of data subjects do not expire
	defer func() { err = errors.Join(err, v.Close()) }()
	if c.region != "" {
		e.subjects, err = unpurgedSubjects(v)
	} else if joins, exists := v.state.schema.Collection(gatherersCollection); exists {
		for option, streams := range joins.Extra {
			if !strings.HasPrefix(option, MissedErasureOption) {
				continue
			}
			if e.missed == nil {
				e.missed = map[string]string{}
			}
			e.missed[option] = streams
		}
	}
	return e, err
}

// unpurgedSubjects returns the erased and moved subjects of a region, or nil once this replica has finished its purge after a rejoin.
// It goes by their current records, so it leaves out a name that is in use again.
func unpurgedSubjects(v *View) (*SubjectSet, error) {
	c := v.core
	purgedFor, _, err := v.reader.Get(recordKey(c.keys, PurgedOriginKey))
	coll, exists := v.state.schema.Collection(SubjectsCollection)
	if err != nil || !exists || string(purgedFor) == v.state.self.String() {
		return nil, err
	}
	var closed Erasure
	space, isErased := c.keys.DocumentSpace(coll.Number), map[string]bool{}
	err = each(v.reader, space, layout.End(space), func(key, record []byte) error {
		if refusal := subjectRefusal(record); refusal != nil && isErasedOrMoved(refusal.Code) {
			hash := string(key[len(space):])
			closed.Subjects, isErased[hash] = append(closed.Subjects, hash), refusal.Code == SubjectErased
		}
		return nil
	})
	if err != nil || len(closed.Subjects) == 0 {
		return nil, err
	}
	return closed.SubjectSet(c.region).InShard(func(hash string) bool { return isErased[hash] }, !v.state.schema.HasUnclearKeys(c.region)), nil
}

// hide reports whether a record must be deleted. A stored function result may hold any subject's data. In a record that stays, hide
// replaces a reason that names a subject.
func (e erasedConflicts) hide(r *ConflictRecord) bool {
	if e.subjects == nil {
		return e.mayHaveJoinedValues(r)
	}
	if holdsResults(r.Collection) || e.subjects.ownsConflict(r) {
		return true
	}
	e.subjects.maskReason(r)
	return false
}

// mayHaveJoinedValues reports whether a record has refused messages of a pipeline, from a replica that has missed an erasure.
func (e erasedConflicts) mayHaveJoinedValues(r *ConflictRecord) bool {
	if e.missed == nil || r.Key != "" || !strings.HasPrefix(r.Reason, reasonSalvaged) || r.Lost.Value.Len() == 0 {
		return false
	}
	return listsStream(e.missed, r.Lost.Stamp.Origin, r.Collection)
}

func listsStream(options map[string]string, replica clock.Origin, stream string) bool {
	return slices.Contains(strings.Fields(options[MissedErasureOption+replica.String()]), streamname.Bare(stream))
}

// missedErasureRefusal keeps a transaction with such messages from publishing them after the receipt. It is empty for any other.
func (r *Recommit) missedErasureRefusal(old *unsentTransaction) string {
	joins, exists := r.Fabric.Collection(gatherersCollection)
	if exists && slices.ContainsFunc(old.other, func(ch codec.Change) bool {
		return ch.Kind == codec.Messages && listsStream(joins.Extra, old.stamp.Origin, ch.Collection)
	}) {
		return "its messages may have values of a data subject that was erased during the eviction"
	}
	return ""
}

// DeleteMissedConflicts deletes the conflicts that listings hide after a rejoin. Unlike a Purge, it leaves the events of a moved subject,
// which subscribers may not have read yet.
func (f *Fabric) DeleteMissedConflicts(ctx context.Context) error {
	s := sweep{core: f.Core()}
	erased, err := findMissedErasures(s.core)
	if err != nil || erased.subjects == nil && erased.missed == nil {
		return err
	}
	s.reader = s.core.db
	scan := s.conflictScan(erased)
	for err == nil && scan.from != nil {
		err = f.pipeline.exclusive(ctx, func(c *Core, _ int64) error {
			if c != s.core {
				return errors.New("a snapshot has replaced the fabric: repeat the deletion of its conflicts")
			}
			if err := c.usable(); err != nil {
				return err
			}
			s.work = sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
			if err := scan.round(scan); err != nil || s.changes() == 0 {
				return err
			}
			return c.breaks(c.quietly(&s.work))
		})
	}
	return err
}

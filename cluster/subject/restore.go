package subject

import (
	"context"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// Restored is a region (a geo-partition of a fabric) that was restored from a backup, has no other members and does not serve
// yet. The backup can hold the rows of persons (data subjects) who were erased since, so they must be erased again. An erasure
// first deletes their documents; a later purge wipes the bytes from the files.
type Restored struct {
	Fabric *fabric.Fabric
	WallMs int64
}

// Erase closes subjects to writes and removes their documents, even if they were moving. hashes are the hashes of their names.
// It schedules their purges from the files without waiting for the log's retention period.
func (b Restored) Erase(ctx context.Context, hashes []string) error {
	if err := errors.Join(reserved.Ensure(ctx, b.Fabric, reserved.Subjects), reserved.Ensure(ctx, b.Fabric, reserved.Confirmations)); err != nil {
		return err
	}
	names, err := b.findNames(hashes)
	if err != nil {
		return err
	}
	for _, hash := range hashes {
		for more := true; more; {
			var t *fabric.Transaction
			if t, more, err = b.step(hash, names[hash]); err == nil {
				_, err = b.Fabric.Commit(ctx, *t)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// findNames finds the names of those subjects that have documents, in one scan.
func (b Restored) findNames(hashes []string) (map[string]string, error) {
	v := b.Fabric.View()
	writes, err := fabric.Erasure{Subjects: hashes}.Removals(v, math.MaxInt)
	names := map[string]string{}
	for i := range writes {
		if name, ok := region.SubjectOf(writes[i].Key); ok {
			names[region.RecordKey(name)] = name
		}
	}
	return names, errors.Join(err, v.Close())
}

// step plans the next transaction of a subject's erasure, and reports whether another must follow.
func (b Restored) step(hash, name string) (t *fabric.Transaction, more bool, err error) {
	s := openView(b.Fabric.Core(), b.Fabric.Scope.Region, b.WallMs)
	defer s.Close()
	r, err := s.record(hash)
	var writes []fabric.Write
	if err == nil && name != "" {
		writes, err = planRemovals(s.view, name, maxRemovalWrites)
	}
	if err != nil {
		return nil, false, err
	}
	if !r.isErased() {
		r.State, r.To, r.Refusal, r.ClosedMs = region.Closed, "", "", b.WallMs
		if r.Documents, err = countDocuments(s.view, name); err != nil {
			return nil, false, err
		}
	}
	if len(writes) > 0 {
		return r.transaction(writes...), true, nil
	}
	// The documents are gone. Begin a new round of purges, which all members must confirm again; Now skips the wait for the log's
	// retention. The two writes queue the erasure's remaining steps and the purge.
	r.Round, r.Confirmed, r.Removed, r.Now, r.Notified = r.Round+1, nil, true, true, false
	return r.transaction(put(activePrefix+hash, task{}), put(purgePrefix+hash, struct{}{})), false, nil
}

// Purged reports whether all members have confirmed the purge of a subject, and whether the subject lives on in another region.
func (s *State) Purged(hash string) (purged, moved bool, err error) {
	r, err := s.record(hash)
	if err != nil {
		return false, false, err
	}
	return len(r.Confirmed) > 0, !r.isErased(), nil
}

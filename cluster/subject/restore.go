package subject

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// ErasureReplay repeats erasures after a restore. If a person (a data subject, in privacy law) is erased on Tuesday, restoring Monday's
// backup brings their rows back, so they must be erased again. An erasure first deletes the documents. Later each replica (member)
// purges their bytes from its logs and files, and confirms that.
//
// Fabric is the restored region, a geo-partition that is stored as a fabric of its own. It has no other replicas and does not serve
// yet.
type ErasureReplay struct {
	Fabric *fabric.Fabric
	WallMs int64
}

// Erase blocks further writes for subjects and removes their documents, even if they were being moved to another region. It takes the
// hashes of their names, because an erasure keeps no name. It schedules the purges without waiting for the log's retention period.
func (b ErasureReplay) Erase(ctx context.Context, hashes []string) error {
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

func (b ErasureReplay) findNames(hashes []string) (map[string]string, error) {
	s := openView(b.Fabric.Core(), b.Fabric.Scope.Region, b.WallMs)
	defer s.Close()
	return s.Names(hashes)
}

// Names returns the names of those subjects that have documents, by their hashes. It scans the region once.
func (s *State) Names(hashes []string) (map[string]string, error) {
	writes, err := fabric.Erasure{Subjects: hashes}.Removals(s.view, math.MaxInt)
	names := map[string]string{}
	for i := range writes {
		if name, ok := region.SubjectOf(writes[i].Key); ok {
			names[region.RecordKey(name)] = name
		}
	}
	return names, err
}

// step plans the next transaction of a subject's erasure, and reports whether another must follow.
func (b ErasureReplay) step(hash, name string) (t *fabric.Transaction, more bool, err error) {
	s := openView(b.Fabric.Core(), b.Fabric.Scope.Region, b.WallMs)
	defer s.Close()
	r, err := s.record(hash)
	var writes []fabric.Write
	if err == nil && name != "" {
		writes, err = planRemovals(s.view, name, maxRemovalWrites)
	}
	if err == nil && len(writes) == 0 {
		writes, err = planFileRemovals(s.view, hash)
	}
	if err != nil {
		return nil, false, err
	}
	if !r.isErased() {
		// A record that is closed and has no destination of a move (To) means erased.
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

// MovedTo returns the next names of those subjects that have left the region.
func (s *State) MovedTo(hashes []string) (links []Link, _ error) {
	for _, hash := range hashes {
		r, err := s.record(hash)
		if err != nil {
			return nil, err
		}
		if r.hasMoved() {
			links = append(links, r.Next)
		}
	}
	return links, nil
}

// ArrivedFrom returns the hashes of the subjects that had one of the given names before they moved to the region.
func (s *State) ArrivedFrom(isWanted func(Link) bool) (hashes []string, err error) {
	if _, exists := s.view.Collection(reserved.Subjects); !exists {
		return nil, nil
	}
	scanErr := s.view.Each(reserved.Subjects, "", false, func(d fabric.Document) bool {
		var r record
		if err = json.Unmarshal(d.Text, &r); slices.ContainsFunc(r.earlierNames(), isWanted) {
			hashes = append(hashes, strings.Clone(d.Key))
		}
		return err == nil
	})
	return hashes, errors.Join(err, scanErr)
}

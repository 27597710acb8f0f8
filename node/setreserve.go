package node

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
)

// A first set whose disk is at its reserve refuses writes to the directory. Yet it gets room back only when the directory has a new
// set, and names that for a scope. Those writes may therefore use the reserve.

// callAssign asks the first set to store an assignRequest.
const callAssign = "assign"

type assignRequest struct {
	Key, Rev   string // of the listing
	Assignment listing.Assignment
}

func (s *replicaSet) serveAssign(ctx context.Context, r assignRequest) (any, error) {
	write := listingPatch(r.Key, r.Assignment.Patch(s.node.cfg.Location.Name))
	write.IfRev = r.Rev
	return nil, s.commitDirectory(ctx, write)
}

// commitDirectory lifts the refusal for the time of one commit. Concurrent writes to the system fabric may pass too.
func (s *replicaSet) commitDirectory(ctx context.Context, writes ...fabric.Write) error {
	g, system := s.node.guard, s.node.fabricByID(systemID).fabric
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if text, refused := g.reasons["disk"]; refused {
			system.RefuseWrites("disk", text)
		}
	}()
	const attempts = 3 // the guard, or another such commit, may renew the refusal
	for attempt := 1; ; attempt++ {
		system.AllowWrites("disk")
		if _, err := system.Commit(ctx, fabric.Transaction{Writes: writes}); err == nil || fabric.CodeOf(err) != fabric.ReadOnly || attempt == attempts {
			return err
		}
	}
}

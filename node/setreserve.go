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
	write := listingPatch(r.Key, r.Assignment.Patch(s.location.Name))
	write.IfRev = r.Rev
	return nil, s.commitDirectory(ctx, write)
}

func (s *replicaSet) commitDirectory(ctx context.Context, writes ...fabric.Write) error {
	_, err := s.directory.System().Commit(ctx, fabric.Transaction{Writes: writes, UseReserve: true})
	return err
}

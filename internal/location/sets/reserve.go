package sets

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
)

// A first set whose disk is at its reserve refuses writes to the directory. Yet it gets room back only when the directory has a new
// set, and names that for a scope. Those writes may therefore use the reserve.

// callAssign asks the first set to store an assignRequest.
const callAssign = "assign"

type assignRequest struct {
	Key, Rev   string // of the listing
	Assignment listing.Assignment
}

func (s *Set) serveAssign(ctx context.Context, r assignRequest) (any, error) {
	write := directory.ListingPatch(r.Key, r.Assignment.Patch(s.location.Name))
	write.IfRev = r.Rev
	return nil, s.commitDirectory(ctx, write)
}

func (s *Set) commitDirectory(ctx context.Context, writes ...fabric.Write) error {
	_, err := s.directory.System().Commit(ctx, fabric.Transaction{Writes: writes, UseReserve: true})
	return err
}

package dispatch

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

// Listing is a range of rows of any length, read in bounded memory. It belongs to one goroutine and must be closed.
type Listing interface {
	// Each visits the rows until an error, which it returns. A row is valid during its visit only.
	Each(ctx context.Context, visit func(*api.Document) error) error
	// FirstWithoutSnapshot returns a region whose rows can differ between two calls of Each, or "".
	FirstWithoutSnapshot() string
	Close()
}

// OpenListing is Execute for the whole range of a List. It reads snapshots of what this machine runs, and other regions in pages.
func OpenListing(ctx context.Context, b *Backend, r *api.Request, list command.List) (Listing, error) {
	if r.Splits() {
		if rows := b.Service.Scopes.Placed(r.Call, list.Collection); rows != nil {
			return openRegions(ctx, b, r, list, rows)
		}
	}
	snapshot, err := list.Open(ctx, b.Service, r.Call)
	if err != nil {
		return nil, err
	}
	return localListing{snapshot}, nil
}

func openRegions(ctx context.Context, b *Backend, r *api.Request, list command.List, rows *api.PlacedRows) (Listing, error) {
	rows.DelegateWaitsToRegions()
	defer rows.SearchShards(r)()
	listing, err := list.OpenRegions(ctx, rows, runnerOf[command.List](b, r))
	if err != nil {
		return nil, err
	}
	if err := listing.Probe(ctx); err != nil {
		listing.Close()
		return nil, err
	}
	return listing, nil
}

type localListing struct{ *api.Listing }

func (localListing) FirstWithoutSnapshot() string { return "" }

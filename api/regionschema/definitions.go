// Package regionschema checks the constraints and indexes of geo-partitioned ("placed") collections. Such a collection is defined in one fabric,
// the parent, but its rows are in regions: separate fabrics, such as "eu", each stored only at the locations that may hold those rows.
// When a user adds a constraint or an index, the parent therefore has to ask the regions whether existing documents violate the
// constraint, whether it is active yet, and whether the index is built.
//
// Replies name only collections, constraints and indexes: no key or value leaves a region. Unique keys that span regions add keyed hashes.
package regionschema

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

const (
	// maxConcurrentCalls bounds the regions that one request asks at a time.
	maxConcurrentCalls = 32
	// describeTimeout is how long Describe waits for regions. One that has not answered counts as pending.
	describeTimeout = 2 * time.Second
)

// Definitions asks the regions of all fabrics of a location, and answers for the local ones.
type Definitions struct {
	directory regional.Directory // nil if there are no regions
	clock     env.Clock
}

// New registers the RPC handlers with directory, which finds and calls regions. It may be nil.
func New(directory regional.Directory, clock env.Clock) *Definitions {
	d := &Definitions{directory, clock}
	if directory != nil {
		checkCall.Handle(directory, d.handleCheck)
		stateCall.Handle(directory, handleState)
	}
	return d
}

// Parent names a parent fabric.
type Parent struct{ Tenant, Fabric string }

// allRegions stands for the regions of a fabric when they cannot be listed. They then count as not answering.
const allRegions = "*"

type reply[T any] struct {
	region string
	answer T // zero after an error
	err    error
}

// callRegions calls every region that has one of the collections, and returns the replies in order of region.
func callRegions[R, T any](ctx context.Context, d *Definitions, parent Parent, collections []*fabric.Collection, q call.Call[R, T], request R) (replies []reply[T]) {
	if d.directory == nil {
		return nil
	}
	regions, err := d.directory.List(parent.Tenant, parent.Fabric)
	if err != nil {
		return []reply[T]{{region: allRegions, err: err}}
	}
	for _, r := range regions {
		if slices.ContainsFunc(collections, func(c *fabric.Collection) bool { return c.Placement.Includes(r.Name) }) {
			replies = append(replies, reply[T]{region: r.Name})
		}
	}
	var calls sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentCalls)
	for i := range replies {
		r := &replies[i]
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			r.answer, r.err = q.Send(ctx, d.directory, call.Ref{Tenant: parent.Tenant, Fabric: parent.Fabric, Region: r.region}, request)
		})
	}
	calls.Wait()
	return replies
}

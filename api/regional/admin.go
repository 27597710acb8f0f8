package regional

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
)

// Some rows may be stored only at certain locations: those of EU customers only in Frankfurt and Paris, say. They go into a region, a
// geo-partition that is replicated as a separate fabric among those locations. The fabric that it belongs to is its parent, and the
// parent's other locations are outsiders.

// Admin is implemented by a Directory (the catalog of regions) that can also create, change and drop them. The methods work at any
// location of the parent, and Directory.List reflects a change once they return.
type Admin interface {
	// Create works on any machine of a location. By default all of the parent's locations store the region, and outsiders may read nothing.
	Create(context.Context, Ref, Change) error
	// Update must run on the leader of the location's machines, like Drop.
	Update(context.Context, Ref, Change) error
	// Drop goes on with force if it cannot tell whether rows refer to the region, and then warns in an event.
	Drop(ctx context.Context, ref Ref, force bool) error
}

// Change holds new settings of a region. A nil field leaves its setting unchanged.
type Change struct {
	Locations []string       `json:"locations"`
	Outside   *region.Policy `json:"outside"` // what outsiders may read
	Public    []string       `json:"public"`  // the fields, as COLLECTION.FIELD, by which outsiders may group aggregates
	Force     bool           `json:"force"`   // remove locations that cannot hand over their writes
	// KeepErasures makes a new region begin with the erasures of the dropped ones of its name.
	KeepErasures bool `json:"keepErasures,omitempty"`
}

const (
	// MaxRegions limits the regions of one fabric. The shards of a collection are stored as regions, so they count too.
	MaxRegions = 1024

	maxPublicFields = 256
	maxPublicBytes  = 512
)

// Check refuses settings that no region can have.
func (c Change) Check() error {
	switch {
	case c.Locations != nil && len(c.Locations) == 0:
		return errcode.Fail(errcode.BadParameter, "locations is empty: a region needs at least one")
	case c.Force && c.Locations == nil:
		return errcode.Fail(errcode.BadParameter, "force applies only to a change of locations")
	case c.Outside != nil && *c.Outside != region.Refuse && *c.Outside != region.Aggregates && *c.Outside != region.Forward:
		return errcode.Fail(errcode.BadParameter, "outside is %s: want refuse, aggregates or forward", errcode.Quote(string(*c.Outside)))
	case len(c.Public) > maxPublicFields:
		return errcode.Fail(errcode.BadParameter, "public has %d fields: at most %d", len(c.Public), maxPublicFields)
	}
	for _, name := range c.Public {
		if collection, field, _ := strings.Cut(name, "."); collection == "" || field == "" || len(name) > maxPublicBytes {
			return errcode.Fail(errcode.BadParameter, "public has %s: want COLLECTION.FIELD, as in orders.status, of at most %d bytes", errcode.Quote(name), maxPublicBytes)
		}
	}
	return nil
}

// NotFoundError is the error for a region that its parent does not have.
func NotFoundError(r Ref) error {
	return errcode.Fail(errcode.RegionNotFound, "%s in fabric %q", errcode.Quote(r.Region), r.Fabric)
}

// AlreadyExistsError returns the error for an attempt to create a region that already exists.
func AlreadyExistsError(r Ref) error {
	return errcode.Fail(errcode.RegionExists, "%q in fabric %q", r.Region, r.Fabric)
}

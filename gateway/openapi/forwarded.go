package openapi

import (
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
)

// Forwardable reports whether a location that is still copying the fabric can forward the operation to another location. Only
// operations on the fabric's contents (Data) are forwarded, and not those that keep a connection open (Alone) or use
// per-location state.
func (o *Operation) Forwardable() bool { return o.Data && !o.Alone && !o.LocalState }

// LeaseSegment returns the index of the path segment that names a cursor or a transaction, or -1.
func (o *Operation) LeaseSegment() int {
	before, _, found := strings.Cut(o.Path, "/{id}")
	if !found || o.Scope != operation.OfOwn { // OfOwn marks operations on what belongs to one user
		return -1
	}
	return strings.Count(before, "/")
}

package stream

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// MissedErasureOption and a replica id make an option of reserved.Gatherers; see fabric.MissedErasureOption. Package pipelinerunner
// sets it, and empties the local streams that it lists.
const MissedErasureOption = fabric.MissedErasureOption

// MissedErasure returns the stamp of the oldest batch of a stream that must be emptied, and zero for any other stream.
func MissedErasure(v *fabric.View, coll *fabric.Collection) (oldest clock.Stamp, err error) {
	if !coll.Local {
		return oldest, nil
	}
	joins, exists := v.Collection(reserved.Gatherers)
	if !exists || len(joins.Extra) == 0 {
		return oldest, nil
	}
	err = v.Batches(coll, 0, func(b fabric.Batch) bool { // the erasure has also noted all earlier replicas of the location
		if slices.Contains(strings.Fields(joins.Extra[MissedErasureOption+b.Stamp.Origin.String()]), streamname.Bare(coll.Name)) {
			oldest = b.Stamp
		}
		return false
	})
	return oldest, err
}

// RefuseMissedErasure fails for a stream that must be emptied. A location serves as soon as it has rejoined, which can be before that.
func RefuseMissedErasure(v *fabric.View, coll *fabric.Collection) error {
	oldest, err := MissedErasure(v, coll)
	if err != nil || oldest.IsZero() {
		return err
	}
	return errcode.Fail(errcode.Overloaded, "the stream %s is being emptied, because this location has missed an erasure: repeat the request", errcode.Quote(coll.Name))
}

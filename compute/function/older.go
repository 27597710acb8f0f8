package function

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// tracedField is set in the head, to Function.Created, if no version before feature.Repairs has run the function. Only a fabric that
// has had such functions needs it.
const tracedField = "traced"

// markTraced adds tracedField to the head of a version that replaces another, if it applies.
func markTraced(fab *fabric.Fabric, head value.Value, next, previous *Function) value.Value {
	isNew := previous.Created == 0 && !feature.Lacks(fab.FeatureLevel(), feature.Repairs)
	if next.traced = scope.HadOlder(fab, Collection) && (isNew || previous.traced); next.traced {
		return head.With(tracedField, value.String(strconv.FormatInt(next.Created, 10)))
	}
	return head
}

// MayHaveLostSubjects reports whether an older version may have called the active version f, or an earlier one, with a message of a
// sharded stream. Its timers and requests then do not name the data subject of a bare key, and nor do those that follow from them.
func (f *Function) MayHaveLostSubjects(parent *fabric.Fabric) (bool, error) {
	if f.traced || !scope.HadOlder(parent, Collection) {
		return false, nil
	}
	versions, err := History(parent, f.Name)
	return len(versions) >= MaxVersions || slices.ContainsFunc(versions, func(version Function) bool {
		if version.Stream == "" {
			return false
		}
		coll, exists := parent.FindStream(version.Stream)
		return !exists || coll.Placement != nil && coll.Placement.ShardBy != ""
	}), err
}

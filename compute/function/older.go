package function

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// tracedField is set in the head, to a scope.TraceMark, if no version before feature.Repairs has lost subjects of the function. Only a
// fabric that has had such functions needs it.
const tracedField = "traced"

// markTraced adds tracedField to the head of a version that replaces another, if it applies.
func markTraced(ctx context.Context, fab *fabric.Fabric, head value.Value, next, previous *Function) value.Value {
	if next.TracedMs = 0; !scope.HadOlder(fab, Collection) || feature.Lacks(fab.FeatureLevel(), feature.Repairs) {
		return head
	}
	if previous.Created > 0 {
		if lost, err := previous.MayHaveLostSubjects(fab); lost || err != nil {
			return head
		}
		next.TracedMs = previous.TracedMs
	}
	if next.TracedMs == 0 {
		next.TracedMs = fab.UpgradedSince(ctx, Collection, next.Name)
	}
	if next.TracedMs == 0 {
		return head
	}
	return head.With(tracedField, value.String(scope.TraceMark(next.Created, next.TracedMs)))
}

// MayHaveLostSubjects reports whether an older version may have called the active version f, or an earlier one, with a message of a
// sharded stream. Its timers and requests then do not name the data subject of a bare key, and nor do those that follow from them.
func (f *Function) MayHaveLostSubjects(parent *fabric.Fabric) (bool, error) {
	if f.TracedMs > 0 || !scope.HadOlder(parent, Collection) {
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

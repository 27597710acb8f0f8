package fabric

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// During a rolling upgrade, the locations of a fabric (its members) run two releases, and the older one may be unable to apply what
// the newer one writes. So each announces a feature level, a number like etcd's cluster version, which includes all lower levels.
// Require keeps a feature unused while a member lacks its level.

// materializedCollection has the definitions of the materialized views of a fabric.
const materializedCollection = "_materialized"

// FeatureLevel returns the lowest feature level of all members, or 0 until this process has heard from each of them.
func (f *Fabric) FeatureLevel() uint32 {
	if f.cfg.Feature == nil {
		return feature.Current
	}
	return f.cfg.Feature()
}

// Require fails with UpgradeNeeded unless every member has at least the given level. Call it before a change that starts using a feature.
// A member whose level stays unknown fails it too.
func (f *Fabric) Require(ctx context.Context, level uint32) error {
	if err := feature.Require(ctx, f.cfg.Env.Clock, f.cfg.Name, f.FeatureLevel, level); err != nil {
		refusal := failure(UpgradeNeeded, "%v", err)
		refusal.cause = err
		return refusal
	}
	return nil
}

func hasFilesOrQueues(s *schema.Schema) bool {
	_, files := s.Collection(blob.Chunks)
	_, queues := s.Collection("_system.devices")
	return files || queues
}

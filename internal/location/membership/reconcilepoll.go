package membership

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// A location reconciles its fabrics with the directory (the system fabric's list of which
// location should hold which fabric) when either has changed, and again
// soon while work is pending. Reconciling costs time per fabric, so idle fabrics must not
// trigger it.
const (
	// reconcilePollInterval is how often the location polls for a change. A poll's cost is
	// independent of the number of fabrics.
	reconcilePollInterval = time.Second
	// busyFabricsPerSecond is the average rate of reconciled fabrics while work is pending.
	busyFabricsPerSecond = 250
	// minIdlePolls and idleFabricsPerSecond space the reconciliations while nothing changes.
	// These only catch changes that were missed.
	minIdlePolls         = int(5 * time.Minute / reconcilePollInterval)
	idleFabricsPerSecond = 100
)

// reconcileInputs identifies the state that a reconciliation read. Equal inputs give the same result.
type reconcileInputs struct {
	directory clock.Vector // the version vector of the system fabric
	fabrics   uint64       // counts the changes of local fabrics; see Config.Changed
	level     uint32       // the feature level of the system fabric
}

func currentReconcileInputs(s *Service) (inputs reconcileInputs) {
	inputs.fabrics = s.Changed.Load()
	if system := s.Replicas.ByID(registry.SystemID); system != nil {
		inputs.directory, inputs.level = system.fabric.Seen(), system.fabric.FeatureLevel()
	}
	return inputs
}

func (j reconcileInputs) same(other reconcileInputs) bool {
	return j.fabrics == other.fabrics && j.level == other.level && j.directory.Equal(other.directory)
}

// pollsBetween returns the number of polls without a change before the next reconciliation.
// Idle intervals have jitter, so that locations that started together do not reconcile at
// once.
func pollsBetween(fabrics int, idle bool, random uint64) int {
	if !idle {
		return max(fabrics/busyFabricsPerSecond, 1)
	}
	minPolls := max(fabrics/idleFabricsPerSecond, minIdlePolls)
	return minPolls + int(random%uint64(minPolls))
}

// awaitChange returns true on a change, on a hint or after a number of polls. It returns
// false when ctx ends.
func awaitChange(ctx context.Context, c env.Clock, polls int, hint <-chan struct{}, changed func() bool) bool {
	timer := c.Timer(reconcilePollInterval)
	defer timer.Stop()
	for {
		select {
		case <-hint:
			return true
		case <-ctx.Done():
			return false
		case <-timer.C():
		}
		if polls--; polls <= 0 || changed() {
			return true
		}
		timer.Reset(reconcilePollInterval)
	}
}

package dispatchtest

import (
	"sync"
)

// seams injects faults into a planet. A fault between locations affects one tenant, so other places keep running.
type seams struct {
	stalled sync.Map // the replicas that receive nothing
}

type replica struct{ location, tenant, fabric string }

// DropsFrame implements node.Seams.
func (s *seams) DropsFrame(location, tenant, fabric string) bool {
	_, stalled := s.stalled.Load(replica{location, tenant, fabric})
	return stalled
}

// stall stops the replication to a replica, which need not exist yet.
func (s *seams) stall(r replica) (resume func()) {
	s.stalled.Store(r, true)
	return func() { s.stalled.Delete(r) }
}

package membership

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

// In a fabric with failover, a location is evicted without an operator, and stays listed. It is absent from when it learns of that until
// it is admitted again, which can take an hour. Meanwhile it has an outdated copy or none, and refuses requests with the reason.

const askingToJoin = "it is asking the anchor to admit it"

// Absence says why this location has not joined a fabric again after its eviction, or returns "".
func (s *Service) Absence(name registry.FabricName) string {
	entry, _ := s.absences.Load(name)
	reason, _ := entry.(string)
	return reason
}

// IsAbsent reports whether any fabric has an Absence.
func (s *Service) IsAbsent() (absent bool) {
	s.absences.Range(func(_, _ any) bool { absent = true; return false })
	return absent
}

// ResumeAbsence is called at the start for a fabric that has yet to be joined.
func (s *Service) ResumeAbsence(reg registry.Registration) {
	if reg.Absent {
		s.absences.Store(reg.FabricName(), askingToJoin)
	}
}

// EndAbsence is called when a fabric serves again, or leaves this location.
func (s *Service) EndAbsence(name registry.FabricName) { s.absences.Delete(name) }

// explainAbsence takes the reason from a refused join.
func (s *Service) explainAbsence(name registry.FabricName, err error) {
	if refusal, ok := errors.AsType[*mesh.CallError](err); ok && refusal.Code == cluster.CodeNotYet {
		if old := s.Absence(name); old != "" {
			s.absences.CompareAndSwap(name, old, refusal.Message)
		}
	}
}

// expectsReturnOf reports whether a location was evicted by a verdict, and is still listed.
func (h *Replica) expectsReturnOf(location string) bool {
	_, members := h.fabric.Membership()
	listed, _ := h.service.Directory().ListsLocation(h.reg, location) // the plan of an eviction would report the error
	return listed && slices.ContainsFunc(members.Members(), func(m member.Member) bool { return m.Failed && m.Name == location })
}

// mayHaveFailed reports whether a rejection may follow a verdict. The rejected location does not learn who has ordered its eviction.
func (h *Replica) mayHaveFailed(r replication.Rejected) bool {
	_, members := h.fabric.Membership()
	return r.Reason == replication.Evicted && members.Failover().On() && !h.departure.sent.Load()
}

// EvictionWarnings returns what an operator must know of the earlier evictions of this location. It names no fabric.
func (h *Replica) EvictionWarnings() (reasons []string) {
	if h.Registration().Replaces == 0 {
		return nil
	}
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	if unseen, _ := v.HasUnseenConflicts(); unseen { // a failed store has a reason of its own
		reasons = append(reasons, "writes from before an automatic eviction were refused, and nobody has seen them: run selvedge conflicts at this location")
	}
	if report, _ := h.loadOrphans(v); len(report.current(h.service.Env.Clock.WallMs())) > 0 {
		reasons = append(reasons, "local subscriptions or pipelines have handled messages that an eviction has discarded, so their results may be wrong: "+
			"the events and the log of this location name them")
	}
	return reasons
}

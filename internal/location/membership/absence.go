package membership

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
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

// planAbsence decides what becomes of the data that only this location has. It stays, unless it may hold copies of data subjects: their
// erasure does not wait for an evicted location.
func (x *replacing) planAbsence(ctx context.Context) {
	s, ref := x.service, x.Replica.reg.Ref()
	regions, err := s.Regions.Of(ref.Tenant, ref.Fabric)
	x.reg.Absent = true
	x.reg.KeepLocal = err == nil && len(regions) == 0 && !salvage.MayHaveSubjects(x.reg.Name, x.fabric.Core())
	if x.reg.KeepLocal {
		return
	}
	collections, err := x.describeLocalData(alsoEmpty)
	subscriptions, subscriptionsErr := x.describeSubscriptions(ctx, alsoEmpty)
	losses := slices.DeleteFunc([]string{collections, subscriptions}, func(text string) bool { return text == "" })
	if err = errors.Join(err, subscriptionsErr); err != nil {
		losses = append(losses, "some of it cannot be listed: "+err.Error())
	}
	if len(losses) == 0 {
		return
	}
	x.reg.LocalLostMs = s.Env.Clock.WallMs()
	title, tenant := x.Titled()
	s.Log.Error("an eviction deletes local data; its documents and messages are in the salvage file", "fabric", x.reg.ID, "data", losses)
	s.Note(local.Error, "salvage", tenant, "the eviction from %s deletes local data, because the fabric has regions; its documents and messages are in the salvage file: %s",
		title, strings.Join(losses, "; "))
}

// localLossWarningMs is how long the health of a location mentions deleted local data.
const localLossWarningMs = 24 * 3_600_000

// EvictionWarnings returns what an operator must know of the earlier evictions of this location. It names no fabric.
func (h *Replica) EvictionWarnings() (reasons []string) {
	reg := h.Registration()
	if reg.LocalLostMs != 0 && h.service.Env.Clock.WallMs()-reg.LocalLostMs < localLossWarningMs {
		reasons = append(reasons, "an eviction has deleted local collections or subscriptions: the events and the log name them, and a salvage file has the documents")
	}
	if reg.Replaces == 0 {
		return reasons
	}
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	if unseen, _ := v.HasUnseenConflicts(); unseen { // a failed store has a reason of its own
		reasons = append(reasons, "writes from before an automatic eviction were refused, and nobody has seen them: run selvedge conflicts at this location")
	}
	return reasons
}

package erasure

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// A member of 0.4.0 purges by its own rules as soon as it sees a closed name. It deletes undelivered rows that have values of other
// subjects too, and does not wait for running actions. No later step can repair that, so such an erasure is refused before it begins.

// membersLevelCall asks a region for the lowest feature level of its members. That is 0 while one has not been heard. The
// level of a fabric does not tell, because any location of the planet holds it down. 0.4.0 does not know the method.
var membersLevelCall = call.Call[call.None, uint32]{Method: "members-level.1", From: call.AnyLocation, To: call.Region, Shows: region.NoData, Request: call.Empty()}

const membersLevelTimeout = 2 * time.Second // leaves the refusal time to arrive

func (s *Service) serveMembersLevel(_ context.Context, in call.Inbound, _ call.None) (uint32, error) {
	h, err := s.Find(in.Tenant, in.Ref.FabricName())
	if err != nil {
		return 0, err
	}
	if len(in.Fabric.Status().Members.Counted()) == 1 {
		return s.Level(), nil
	}
	return min(s.Level(), h.HeardLevel()), nil
}

// CheckVersions fails if a member of an older version would get the erasure of a subject wrong. in addresses the parent.
func (s *Service) CheckVersions(ctx context.Context, in call.Inbound, subjectName string) error {
	m := s.member(in.Tenant, in.Ref.Fabric, in.Fabric)
	existing, err := m.Regions()
	if err != nil {
		return err
	}
	if risks, err := erasureRisks(in.Fabric, existing); err != nil || len(risks) == 0 {
		return err
	}
	reached, err := m.RegionsToErase(ctx, subjectName)
	if err != nil {
		return errcode.From(err)
	}
	isShard := func(name string) bool { _, is := region.CutShard(name); return is }
	allShards := slices.ContainsFunc(reached, isShard) // see withOlderJoins
	risks, err := erasureRisks(in.Fabric, slices.DeleteFunc(existing, func(name string) bool {
		return !slices.Contains(reached, name) && !(allShards && isShard(name))
	}))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, membersLevelTimeout)
	defer cancel()
	regions := slices.Sorted(maps.Keys(risks))
	levels, errs := regionfeed.Each(regions, func(name string) (uint32, error) {
		return membersLevelCall.Send(ctx, s.Regions, call.Ref{Tenant: in.Tenant, Fabric: in.Ref.Fabric, Region: name}, call.None{})
	})
	for i, name := range regions {
		if errs[i] != nil || levels[i] < s.OwnLevel {
			return errcode.Fail(errcode.UpgradeNeeded, "the erasure has not begun: a member of region %s runs 0.4.0 or has not been heard, and 0.4.0 %s; "+
				"finish the upgrade, and repeat the request", name, risks[name])
		}
	}
	return nil
}

// erasureRisks returns, by region, what a member of 0.4.0 could get wrong in an erasure that reaches some regions.
func erasureRisks(parent *fabric.Fabric, regions []string) (map[string]string, error) {
	pipelines, err := pipelinerunner.List(parent)
	hadActions, actionsErr := function.HadActionWithHosts(parent)
	risks := map[string]string{}
	for _, name := range regions {
		if hadActions {
			risks[name] = "does not wait for the requests of running actions"
		}
		for i := range pipelines {
			for _, where := range pipelines[i].CombinesIn(parent, name) {
				risks[where] = "can delete undelivered values of other subjects from pipeline " + pipelines[i].Name
			}
		}
	}
	return risks, cmp.Or(err, actionsErr)
}

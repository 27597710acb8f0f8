package node

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// A member of 0.4.0 purges by its own rules as soon as it sees a closed name. It deletes undelivered rows that have values of other
// subjects too, and does not wait for running actions. No later step can repair that, so such an erasure is refused before it begins.

// membersLevelMethod asks a region for the lowest feature level of its members, as JSON. That is 0 while one has not been heard. The
// level of a fabric does not tell, because any location of the planet holds it down. 0.4.0 does not know the method.
const membersLevelMethod = "members-level.1"

const membersLevelTimeout = 2 * time.Second // leaves the refusal time to arrive

func (s subjectService) serveMembersLevel(_ context.Context, in regional.Inbound) ([]byte, error) {
	n := s.directory.node
	h, err := n.find(in.Tenant, in.Ref.FabricName())
	if err != nil {
		return nil, err
	}
	if len(in.Fabric.Status().Members.Counted()) == 1 {
		return json.Marshal(n.level)
	}
	return json.Marshal(min(n.level, h.heardLevel()))
}

// serveErasureCheck answers api.MethodCheckErasure.
func (s subjectService) serveErasureCheck(ctx context.Context, in regional.Inbound) ([]byte, error) {
	m := s.member(in.Tenant, in.Ref.Fabric, in.Fabric)
	existing, err := m.Regions()
	if err != nil {
		return nil, err
	}
	if risks, err := erasureRisks(in.Fabric, existing); err != nil || len(risks) == 0 {
		return nil, err
	}
	reached, err := m.RegionsToErase(ctx, string(in.Body))
	if err != nil {
		return nil, errcode.From(err)
	}
	isShard := func(name string) bool { _, is := region.CutShard(name); return is }
	allShards := slices.ContainsFunc(reached, isShard) // see withOlderJoins
	risks, err := erasureRisks(in.Fabric, slices.DeleteFunc(existing, func(name string) bool {
		return !slices.Contains(reached, name) && !(allShards && isShard(name))
	}))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, membersLevelTimeout)
	defer cancel()
	regions := slices.Sorted(maps.Keys(risks))
	levels, errs := regionfeed.Each(regions, func(name string) (level uint32, _ error) {
		reply, err := m.Call(ctx, name, membersLevelMethod, nil)
		if err == nil {
			err = json.Unmarshal(reply, &level)
		}
		return level, err
	})
	for i, name := range regions {
		if errs[i] != nil || levels[i] < s.directory.node.cfg.Machine.featureLevel() {
			return nil, api.Fail(api.UpgradeNeeded, "the erasure has not begun: a member of region %s runs 0.4.0 or has not been heard, and 0.4.0 %s; "+
				"finish the upgrade, and repeat the request", name, risks[name])
		}
	}
	return nil, nil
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

package node

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// failoverCall asks a member of a region how its failover stands.
var failoverCall = call.Call[membership.FailoverSetting, api.FailoverStatus]{Method: "failover.status", From: call.AnyLocation, To: call.Region, Shows: region.NoData}

// failoverCallTimeout keeps a silent region from holding up the status of the others.
const failoverCallTimeout = 3 * time.Second

// failovers implements api.Failovers.
type failovers struct{ node *Node }

func (f failovers) register() {
	failoverCall.Handle(f.node.regions, func(_ context.Context, in call.Inbound, setting membership.FailoverSetting) (api.FailoverStatus, error) {
		h, err := f.node.find(in.Ref.Tenant, in.Ref.FabricName())
		if err != nil {
			return api.FailoverStatus{}, err
		}
		return h.membership.FailoverStatus(setting), nil
	})
}

func (f failovers) SetFailover(ctx context.Context, tenant, name string, afterMs int64) error {
	l, err := f.node.regions.reader().ByName(registry.FabricName{Tenant: tenant, Name: name})
	if err != nil {
		return err
	}
	if !l.Lives() {
		return api.Fail(api.FabricNotFound, "fabric %q was dropped", name)
	}
	return f.node.members.WriteListing(ctx, l, listing.FailoverPatch(afterMs), true)
}

func (f failovers) FailoverOfRegions(ctx context.Context, tenant, name string) ([]api.FailoverStatus, error) {
	regions, err := f.node.regions.regionsOf(tenant, name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, failoverCallTimeout)
	defer cancel()
	out := make([]api.FailoverStatus, len(regions))
	var calls sync.WaitGroup
	for i, r := range regions {
		calls.Go(func() { out[i] = f.askRegion(ctx, r.Listing) })
	}
	calls.Wait()
	slices.SortFunc(out, func(a, b api.FailoverStatus) int { return strings.Compare(a.Region, b.Region) })
	return out, nil
}

func (f failovers) askRegion(ctx context.Context, l listing.Listing) api.FailoverStatus {
	ref, setting := registry.RefOf(l.Tenant, l.Name), membership.FailoverSettingOf(l)
	status, err := failoverCall.Send(ctx, f.node.regions, ref, setting)
	if err != nil {
		return api.FailoverStatus{Region: ref.Region, AfterMs: setting.AfterMs, Locations: setting.Locations, Anchor: l.Anchor,
			State: api.FailoverUnknown, Reason: api.AsError(err).Message}
	}
	return withoutUnlisted(status, l)
}

func failoverOf(h *hosted, l listing.Listing) api.FailoverStatus {
	return withoutUnlisted(h.membership.FailoverStatus(membership.FailoverSettingOf(l)), l)
}

// withoutUnlisted omits the evicted locations that an operator has since taken off the list.
func withoutUnlisted(status api.FailoverStatus, l listing.Listing) api.FailoverStatus {
	status.Members = slices.DeleteFunc(status.Members, func(m api.FailoverMember) bool { return m.State == api.MemberEvicted && !l.Locations[m.Name] })
	return status
}

// noteFailover adds the anchor's events: for a change of the duration, and for each automatic eviction.
func (h *hosted) noteFailover(members member.Table, knownMs int64, known map[clock.Origin]member.State) {
	title, tenant := h.titled()
	switch afterMs := members.Failover().AfterMs; afterMs {
	case knownMs:
	case 0:
		h.node.note(api.EventInfo, "failover", tenant, "failover is off in %s", title)
	default:
		h.node.note(api.EventInfo, "failover", tenant, "failover is on in %s, after %s of silence", title, api.FormatFailover(afterMs))
	}
	for _, m := range members.Members() {
		if m.Failed && known[m.Origin] <= member.Joined {
			h.node.note(api.EventWarn, "failover", tenant, "%s was silent, and is evicted from %s automatically", m.Name, title)
		}
	}
}

// lacksDeputy reports whether requests that rely on a constraint fail here.
func (h *hosted) lacksDeputy() bool {
	_, members := h.fabric.Known()
	return members.Failover().On() && h.runner() != nil && h.runner().Status().Outage.NoDeputy
}

// machineVerifier returns replication.RunnerConfig.Verify for the fabrics that this machine runs.
func (n *Node) machineVerifier() func(context.Context) error {
	switch {
	case n.shared.owned != nil:
		return n.shared.owned.verify
	case n.shared.follower != nil:
		return func(ctx context.Context) error {
			_, err := verifyCall.Call(ctx, n.shared.follower.Owner, call.None{})
			return err
		}
	}
	return nil
}

// verify returns nil if this machine was still the owner when it was called.
func (o *ownership) verify(ctx context.Context) error {
	verified := make(chan error, 1)
	go func() { verified <- o.Store.Verify() }() // without a majority it returns only when this machine steps down
	select {
	case err := <-verified:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// failoverFigures are the metrics of a scope.
type failoverFigures struct{ armed, away, blocked, evictions float64 }

func failoverFiguresOf(h *hosted, members member.Table) (out failoverFigures) {
	status := h.membership.FailoverStatus(membership.FailoverSetting{}) // no figure depends on the listing
	if status.State == api.FailoverOn {
		out.armed = 1
	}
	if status.Blocked != "" {
		out.blocked = 1
	}
	for _, m := range status.Members {
		if m.State == api.MemberAway || m.State == api.MemberEvicting {
			out.away++
		}
	}
	for _, m := range members.Members() {
		if m.Failed {
			out.evictions++
		}
	}
	return out
}

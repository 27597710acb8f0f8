package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/replication"
)

// The listing of a fabric has the failover that its operator wants, and the member table has the one in force. The anchor of each
// scope commits the first to the second.

// FailoverSetting is what a listing says about failover.
type FailoverSetting struct {
	AfterMs   int64 `json:"afterMs"`
	Locations int   `json:"locations"`
}

// FailoverSettingOf reads a listing.
func FailoverSettingOf(l listing.Listing) FailoverSetting {
	return FailoverSetting{l.FailoverMs, len(l.Locations)}
}

// target returns the duration that the member table should have.
func (s FailoverSetting) target() int64 {
	if s.Locations < api.MinFailoverLocations {
		return 0
	}
	return s.AfterMs
}

// failoverObstacle returns why the anchor cannot commit a duration yet, or "". Only switching on has conditions, because it chooses the
// deputies. needsPolling is false if only a change of the members can remove the obstacle, which starts a reconciliation by itself.
func (h *Replica) failoverObstacle(members member.Table, afterMs int64) (reason string, needsPolling bool) {
	if afterMs == 0 || members.Failover().On() {
		return "", false
	}
	if joined := len(members.Remaining()); joined < api.MinFailoverLocations {
		return fmt.Sprintf("it needs %d members, and only %d have joined", api.MinFailoverLocations, joined), false
	}
	if leaving := members.Leaving(); len(leaving) > 0 {
		return leaving[0].Name + " is being evicted", false
	}
	for _, p := range h.Replication().Status().Peers {
		if _, joined := members.ByName(p.Name); joined && p.Joining {
			return p.Name + " is still copying the data", true
		}
	}
	switch level := h.fabric.FeatureLevel(); {
	case level == 0:
		return "a member has not been heard yet", true
	case level < feature.Failover:
		return "all locations must run " + feature.Release(feature.Failover) + " or later", true
	}
	return "", false
}

// nextSetting returns what the anchor can commit now so that the member table follows the listing and the planet's voters. If that is
// nothing, needsPolling says that it may become something without a change of the directory or the members.
func (h *Replica) nextSetting(l listing.Listing, members member.Table) (_ member.Change, isDue, needsPolling bool) {
	inForce, afterMs := members.Failover(), FailoverSettingOf(l).target()
	// The voters come first, because a new duration may be waiting for those that are gone.
	if inForce.Armed && (afterMs == inForce.AfterMs || !inForce.Voters.IsZero()) {
		group, err := h.service.Voters.Named()
		if needsPolling = err != nil || group != inForce.Voters; needsPolling && err == nil {
			_, obstacle := h.service.votersOf(group)
			if change, isDue := members.TowardsVoters(group, len(h.Replication().Status().Failover.Away) == 0); isDue && obstacle == "" {
				return change, true, true
			}
		}
	}
	if afterMs == inForce.AfterMs {
		return member.Change{}, false, needsPolling
	}
	obstacle, needsPolling := h.failoverObstacle(members, afterMs)
	return members.SetFailover(afterMs), obstacle == "", needsPolling
}

// OwesFailover reports whether this location is the anchor, and could commit a change of the setting now.
func (h *Replica) OwesFailover(l listing.Listing) bool {
	self, members := h.fabric.Membership()
	if self != members.Anchor() {
		return false
	}
	_, isDue, _ := h.nextSetting(l, members)
	return isDue
}

// governFailover runs at the anchor. It is true when nothing is left to do until the directory or the members change.
func (h *Replica) governFailover(ctx context.Context, l listing.Listing, members member.Table) (settled bool) {
	change, isDue, needsPolling := h.nextSetting(l, members)
	if !isDue {
		return !needsPolling
	}
	commit := func(ctx context.Context) {
		if err := h.Decide(ctx, change); err != nil {
			h.service.Log.Debug("the failover is not changed yet", "fabric", h.reg.ID, "error", err)
		}
	}
	if !members.NeedsBallot(change, members.Anchor()) {
		commit(ctx)
	} else if len(h.decisions.turn) == 0 { // silent voters must not hold up the other fabrics
		h.service.Go(func(context.Context) { commit(h.Lasts()) })
	}
	return false
}

// FailoverStatus describes the failover as this location sees it.
func (h *Replica) FailoverStatus(setting FailoverSetting) api.FailoverStatus {
	_, members := h.fabric.Known()
	out := api.FailoverStatus{Region: h.reg.Ref().Region, AfterMs: setting.AfterMs, Locations: setting.Locations, State: api.FailoverOff,
		SeenFrom: h.service.Name, Anchor: AnchorOf(members)}
	inForce := members.Failover()
	if inForce.On() {
		v := failoverView{members: members, FailoverStatus: h.Replication().Status().Failover}
		if inForce.Armed {
			out.Voters, v.votersObstacle = h.service.votersOf(inForce.Voters)
		}
		out.Members, out.Blocked = v.describeMembers(h.service.Env.Clock.WallMs()), v.blocked()
	}
	if inForce.Armed {
		out.State = api.FailoverOn
	} else if inForce.On() || setting.AfterMs > 0 {
		out.State = api.FailoverWaiting
	}
	switch afterMs := setting.target(); {
	case afterMs != inForce.AfterMs:
		if out.Reason, _ = h.failoverObstacle(members, afterMs); out.Reason == "" {
			out.Reason = fmt.Sprintf("the anchor %s has not changed it from %s to %s yet", out.Anchor, api.FormatFailover(inForce.AfterMs), api.FormatFailover(afterMs))
			if !inForce.Voters.IsZero() {
				out.Reason += ", which needs a majority of the voters"
			}
		}
	case afterMs != setting.AfterMs:
		out.Reason = api.TooFewForFailover(setting.Locations)
	case out.State == api.FailoverWaiting:
		out.Reason = "not all members have confirmed the setting yet"
	case out.State == api.FailoverOn:
		out.Reason = h.service.votersWarning(inForce.Voters)
	}
	return out
}

// failoverView is a member table with failover, and the members that this location does not hear.
type failoverView struct {
	members member.Table
	replication.FailoverStatus
	votersObstacle string // see votersOf
}

func (v failoverView) name(o clock.Origin) string {
	m, _ := v.members.ByOrigin(o)
	return m.Name
}

func (v failoverView) silence(o clock.Origin) (ms int64, isAway bool) {
	if i := slices.IndexFunc(v.Away, func(m replication.AwayMember) bool { return m.Origin == o }); i >= 0 {
		return v.Away[i].SilentMs, true
	}
	return 0, false
}

// describeMembers lists the members, and the locations that may not return yet, by name.
func (v failoverView) describeMembers(nowMs int64) (out []api.FailoverMember) {
	described := map[string]bool{}
	for _, m := range v.members.Counted() {
		one := api.FailoverMember{Name: m.Name, State: api.MemberUp}
		for _, deputy := range v.members.DeputiesOf(m.Origin).All() {
			one.Deputies = append(one.Deputies, v.name(deputy))
		}
		if ms, isAway := v.silence(m.Origin); m.State == member.Evicting {
			one.State = api.MemberEvicting
		} else if isAway {
			one.State, one.SilentMs = api.MemberAway, ms
		}
		out, described[m.Name] = append(out, one), true
	}
	latest := map[string]member.Member{}
	for _, m := range v.members.Closed() {
		if !described[m.Name] && m.Incarnation >= latest[m.Name].Incarnation {
			latest[m.Name] = m
		}
	}
	for name, m := range latest {
		if one := (api.FailoverMember{Name: name, State: api.MemberEvicted}); m.Failed {
			if at := v.members.RejoinAt(name); at > nowMs {
				one.RejoinAt = at
			}
			out = append(out, one)
		}
	}
	slices.SortFunc(out, func(a, b api.FailoverMember) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// blocked says why no location can be evicted automatically now, and what to do. It is empty if nothing prevents it.
func (v failoverView) blocked() string {
	const cure = "bring one back, or evict those that have stopped with `selvedge location evict NAME --fabric FABRIC`, which can undo their answers"
	anchor := v.members.Anchor()
	_, isAnchorAway := v.silence(anchor)
	switch {
	case v.Blocker.Minority:
		return "at least half of the members are away as this location sees it. If it is not the one that is cut off, nobody is evicted: " + cure
	case isAnchorAway && (v.members.Failover().Voters.IsZero() || v.votersObstacle != ""):
		return fmt.Sprintf("the anchor %s is away, and %s, so only an operator replaces it: bring it back, or stop it and run `selvedge location replace %[1]s`",
			v.name(anchor), cmp.Or(v.votersObstacle, "the fabric has no voters"))
	case v.votersObstacle != "":
		return v.votersObstacle + ", so nobody is evicted: " + cure + ". Then name other voters with `selvedge location voters`"
	case v.Blocker.Member != 0:
		return fmt.Sprintf("%s is away together with its deputy %s, so nobody is evicted: %s", v.name(v.Blocker.Member), v.name(v.Blocker.Deputy), cure)
	case len(v.Away) > 0 && !v.members.Failover().Armed:
		return fmt.Sprintf("%s is away, and evictions begin only when all members have confirmed the setting: bring it back, or evict it with `selvedge location evict %[1]s --fabric FABRIC`", v.name(v.Away[0].Origin))
	}
	for _, away := range v.Away {
		if leaving := v.members.Leaving(); len(leaving) > 0 && v.members.Marked(away.Origin) != v.members.Evicted() {
			return fmt.Sprintf("the eviction of %s waits for %s, which is away: bring it back, or wait until it is evicted too", leaving[0].Name, v.name(away.Origin))
		}
		if setting := v.members.Failover(); !setting.Voters.IsZero() && away.SilentMs > setting.AfterMs+overdueMs {
			return fmt.Sprintf("the eviction of %s is overdue, and the logs of the anchor %s and its deputies say why: %s", v.name(away.Origin), v.name(anchor), cure)
		}
	}
	return ""
}

// overdueMs is longer than an eviction waits after it was blocked.
const overdueMs = 30_000

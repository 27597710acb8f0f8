package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// Two creations of one region would merge, and its rows would reach the locations of both. So the parent's anchor lets one location at
// a time, the founder, create it. Before it asks the founder, it stores a claim in the system fabric:
//
//	_system.regionclaims/TENANT:FABRIC.REGION  {version: 1, founder, token}
//
// The founder acts only while the claim has the fencing token of its call. The anchor removes the claim when it knows the outcome. If it
// finds an old one, it clears the token and has that founder confirm this. The earlier creation has then arrived, or will never happen.
//
// A handover of the anchor's role is an entry in the parent's log, which no location applies before its author's earlier claims.

const claimVersion = 1

// regionLocks has a mutex for each region.
type regionLocks struct{ held sync.Map } // regional.Ref to a channel that unlock closes

func (l *regionLocks) lock(ctx context.Context, ref regional.Ref) (unlock func(), err error) {
	released := make(chan struct{})
	for {
		if _, taken := l.held.LoadOrStore(ref, released); !taken {
			return func() { l.held.Delete(ref); close(released) }, nil
		}
		if l.await(ctx, ref); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// await waits until the current holder, if any, has unlocked, or ctx ends.
func (l *regionLocks) await(ctx context.Context, ref regional.Ref) {
	if released, taken := l.held.Load(ref); taken {
		select {
		case <-released.(chan struct{}):
		case <-ctx.Done():
		}
	}
}

// claim creates a region from the parent's anchor.
func (c regionChange) claim(ctx context.Context) error {
	unlock, err := c.node.regions.claiming.lock(ctx, c.ref)
	if err != nil {
		return err
	}
	defer unlock()
	return c.createOnce(ctx)
}

func (c regionChange) system() *fabric.Fabric { return c.node.regions.system.Load().fabric }

func (c regionChange) createOnce(ctx context.Context) error {
	anchored, err := c.awaitSoleAnchor(ctx)
	if err == nil {
		err = c.revokeOldClaim(ctx)
	}
	if err != nil {
		return err
	}
	err = api.Fail(api.RegionUnreachable, "no location of region %q is part of the planet", c.ref.Region)
	for _, founder := range c.founders() {
		if err = c.tryFounder(ctx, founder, anchored); err == nil || api.AsError(err).Code != api.RegionUnreachable || api.AsError(err).InDoubt {
			break
		}
	}
	return err
}

// founders returns the locations that may create the first copy, the best first.
func (c regionChange) founders() []string {
	_, planet := c.system().Known()
	var up, down []string
	for _, name := range c.node.regions.byDistance(planet, locationSet(c.Locations)) {
		if name == c.node.cfg.Location.Name || (regionCall{node: c.node}).IsUp(name) {
			up = append(up, name)
		} else {
			down = append(down, name)
		}
	}
	return append(up, down...)
}

// tryFounder asks one location to create the region. anchored is the entry that made this location the anchor.
func (c regionChange) tryFounder(ctx context.Context, founder string, anchored clock.Stamp) error {
	c.Token = fmt.Sprintf("%016x", c.node.env.Rand.Uint64())
	if err := c.writeClaim(ctx, founder, c.Token); err != nil {
		return err
	}
	parent, err := c.node.find(c.ref.Tenant, c.ref.Fabric)
	if err != nil {
		return err
	}
	if parent.fabric.Status().Members.Anchored() != anchored { // the next anchor may not have this claim
		return c.anchorMoved()
	}
	if err := confirmClaim(ctx, parent.fabric); err != nil {
		c.removeClaim(context.WithoutCancel(ctx))
		return err
	}
	if err = c.fenceShard(ctx); err == nil {
		err = c.callNearest(ctx, foundRegionCall, founder)
	}
	if err == nil || !api.AsError(err).InDoubt && slices.Contains([]api.Code{api.RegionUnreachable, api.RegionExists}, api.AsError(err).Code) {
		c.removeClaim(context.WithoutCancel(ctx))
	}
	return err
}

// confirmClaim keeps an anchor that is cut off from creating a region beside the deputy that replaces it. The mark follows the claim, and
// the successor has it before it creates a region itself.
func confirmClaim(ctx context.Context, parent *fabric.Fabric) error {
	self, members := parent.Membership()
	if members.Failover().Voters.IsZero() {
		return nil
	}
	if err := parent.AppendMember(ctx, member.Change{Kind: member.Mark, Origin: self, Evicted: members.Marked(self)}); err != nil {
		return err
	}
	return parent.Promises().AwaitDeputy(ctx, nil, false)
}

// fenceShard shows the claim to all locations of the parent if the region has the name of a shard. Any of them could create that for a
// collection, without the anchor and at all locations.
func (c regionChange) fenceShard(ctx context.Context) error {
	var i, n int
	if _, err := fmt.Sscanf(c.ref.Region, "s%dof%d", &i, &n); err != nil || region.ShardName(i, n) != c.ref.Region {
		return nil
	}
	parent, err := c.checkedParent()
	locations := slices.Sorted(maps.Keys(parent.Locations))
	errs := make([]error, len(locations))
	var calls sync.WaitGroup
	for i, name := range locations {
		calls.Go(func() {
			if c.callNearest(ctx, fenceFounderCall, name) != nil {
				errs[i] = api.Fail(api.RegionUnreachable, "shard %q was not created: %s does not answer, and may have created it for a collection", c.ref.Region, name).
					WithHelp("Repeat the request when that location is back, or evict it.")
			}
		})
	}
	calls.Wait()
	return cmp.Or(err, cmp.Or(errs...))
}

func (c regionChange) anchorMoved() error {
	return api.Fail(api.Overloaded, "region %q was not created, because the anchor of fabric %q has just changed", c.ref.Region, c.ref.Fabric)
}

// awaitSoleAnchor waits until no other location can take itself for the parent's anchor, and returns the entry that named this one.
// There can be two after concurrent creations of the parent, and after a takeover.
func (c regionChange) awaitSoleAnchor(ctx context.Context) (anchored clock.Stamp, err error) {
	n := c.node
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())*3/4) // the refusal must arrive before the deadline
	defer cancel()
	for err == nil {
		parent, findErr := n.find(c.ref.Tenant, c.ref.Fabric)
		if findErr != nil {
			return anchored, findErr
		}
		status := parent.fabric.Status()
		anchored = status.Members.Anchored()
		switch moved := status.Members.Epoch() > 0; {
		case status.Members.Anchor() != status.Self:
			return anchored, c.anchorMoved()
		case parent.registered.Load().Founding:
			err = n.regions.system.Load().runner().Await(ctx, replication.Want{Held: c.system().Seen(), Copies: replication.Everywhere})
			n.nudge()
		case moved && !status.Stable.Covers(anchored) && status.Members.StateOf(anchored.Origin) != member.Closed:
			err = parent.runner().Await(ctx, replication.Want{Held: vectorOf(anchored), Copies: replication.Everywhere})
		case moved && anchored.Origin == status.Self:
			return anchored, c.catchUpAfterTakeover(ctx)
		default:
			return anchored, nil
		}
		if err == nil {
			err = env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval)
		}
	}
	silent := "a location"
	if unmet, ok := errors.AsType[*replication.Unmet](err); ok && len(unmet.Locations) > 0 {
		silent = strings.Join(unmet.Locations, ", ")
	}
	return anchored, api.Fail(api.RegionUnreachable, "region %q was not created: fabric %q or its anchor is new, and %s has not confirmed that", c.ref.Region, c.ref.Fabric, silent).
		WithHelp("Repeat the request when that location is back, or evict it.")
}

func vectorOf(s clock.Stamp) clock.Vector {
	return clock.VectorOf(clock.Row{Origin: s.Origin, Time: s.Time})
}

// catchUpAfterTakeover fetches the claims of a former anchor, which no handover has brought.
func (c regionChange) catchUpAfterTakeover(ctx context.Context) error {
	system, want := c.node.regions.system.Load(), replication.Want{Fresh: true, Now: true}
	status, up := system.fabric.Status(), system.heard()
	for _, m := range status.Members.Remaining() {
		if up[m.Name] || m.Origin == status.Self {
			want.Of = append(want.Of, m.Origin)
		}
	}
	return system.runner().Await(ctx, want)
}

// revokeOldClaim settles an earlier creation whose outcome is unknown.
func (c regionChange) revokeOldClaim(ctx context.Context) error {
	founder, _, err := c.readClaim(ctx)
	_, planet := c.system().Known()
	if err != nil || !slices.ContainsFunc(planet.Counted(), func(m member.Member) bool { return m.Name == founder }) {
		return err
	}
	if err := c.writeClaim(ctx, founder, ""); err != nil {
		return err
	}
	if c.callNearest(ctx, fenceFounderCall, founder) != nil {
		return api.Fail(api.RegionUnreachable, "an earlier request may have created region %q at %s, which does not answer", c.ref.Region, founder).
			WithHelp("Repeat the request when that location is back or evicted, or choose another name.")
	}
	return nil
}

// fence returns when no creation runs here that has missed the caller's claim. The call has waited for that, so later ones see it.
func (c regionChange) fence(ctx context.Context) error {
	c.node.regions.founding.await(ctx, c.ref)
	return ctx.Err()
}

// checkClaim refuses a call whose claim was revoked, and a call without a token while the name is claimed.
func (c regionChange) checkClaim(ctx context.Context) error {
	founder, token, err := c.readClaim(ctx)
	if err == nil && (token != c.Token || token == "" && founder != "") {
		return api.Fail(api.Overloaded, "another request is creating region %q: if that was interrupted, repeat it", c.ref.Region)
	}
	return err
}

func (c regionChange) claimKey() string { return c.ref.Tenant + ":" + c.ref.FabricName() }

func (c regionChange) readClaim(ctx context.Context) (founder, token string, err error) {
	if _, exists := c.system().Collection(reserved.RegionClaims); !exists {
		return "", "", nil
	}
	d, found, err := c.system().Get(ctx, reserved.RegionClaims, c.claimKey())
	if err != nil || !found {
		return "", "", err
	}
	doc, err := directory.DecodeEntry(d)
	text := func(name string) string { v, _ := doc.Get(name); return v.Str() }
	return text("founder"), text("token"), err
}

func (c regionChange) writeClaim(ctx context.Context, founder, token string) error {
	if err := reserved.Ensure(ctx, c.system(), reserved.RegionClaims); err != nil {
		return err
	}
	doc := value.Object().With("version", value.Int(claimVersion)).With("founder", value.String(founder)).With("token", value.String(token))
	_, err := c.system().Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.RegionClaims, c.claimKey(), doc)}})
	return err
}

// removeClaim may fail, because the next creation settles a claim that is left.
func (c regionChange) removeClaim(ctx context.Context) {
	if c.checkClaim(ctx) == nil {
		_, _ = c.system().Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, reserved.RegionClaims, c.claimKey(), value.Null())}})
	}
}

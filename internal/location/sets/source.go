package sets

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/physical"
)

// The calls of a passive copy to its source.
const (
	callPull      = "copy.pull"    // pullRequest; an encoded physical.Reply
	callUnfollow  = "copy.release" // pullRequest; the source need not keep its log any longer
	callCopyState = "copy.state"   // ScopeID; scopeState
	callCopyAwait = "copy.await"   // setAwaitRequest; the locations that have not answered
)

// ScopeID names a fabric, region or shard between sets.
type ScopeID struct{ ID, Tenant, Name string }

func (id ScopeID) FabricName() registry.FabricName {
	return registry.FabricName{Tenant: id.Tenant, Name: id.Name}
}

func scopeIDOf(n registry.Named) ScopeID { return ScopeID{n.ID, n.Tenant, n.Name} }

type pullRequest struct {
	Scope ScopeID
	physical.Request
	Wait time.Duration // for a record, if the reader has all
}

// scopeState is what the serving set has only in memory.
type scopeState struct {
	Fabric      fabric.Report
	Replication replication.Status
	Level       uint32
	SetID       string // of the serving set; 0.4.0 leaves it out
}

type setAwaitRequest struct {
	Scope   ScopeID
	Want    replication.Want
	Timeout time.Duration
}

var pullMethod = Method[pullRequest, *physical.Reply]{Name: callPull, Reply: rpc.Codec[*physical.Reply]{
	Encode: func(r *physical.Reply) ([]byte, error) { return r.Encode(), nil }, Decode: physical.DecodeReply}}

// copySource answers the passive copies of one other set, over one connection.
type copySource struct {
	set     *Set
	readers sync.Map // *physical.Copy to the name of that set
}

func (c *copySource) handleCalls(conn *rpc.Conn) {
	s := c.set
	pullMethod.Handle(conn, c.pull)
	Handle(conn, callUnfollow, func(_ context.Context, r pullRequest) (any, error) {
		h, err := s.find(r.Scope)
		if err != nil {
			return nil, err
		}
		return nil, s.copies.Copy(h.Named().Number).RemoveReader(r.Set)
	})
	Handle(conn, callCopyState, func(_ context.Context, id ScopeID) (scopeState, error) {
		h, err := s.find(id)
		if err != nil {
			return scopeState{}, err
		}
		own, _, err := s.registry.Identity()
		return scopeState{fabric.ReportOf(h.Fabric()), h.Replication().Status(), h.FeatureLevel(), own.SetID}, err
	})
	Handle(conn, callCopyAwait, func(ctx context.Context, r setAwaitRequest) ([]string, error) {
		h, err := s.find(r.Scope)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		err = h.Replication().Await(ctx, r.Want)
		if unmet, ok := errors.AsType[*replication.Unmet](err); ok && len(unmet.Locations) > 0 {
			return unmet.Locations, nil
		}
		return nil, err
	})
}

// find returns a scope that this set serves.
func (s *Set) find(id ScopeID) (Scope, error) {
	if h := s.served(id.FabricName()); h != nil && h.Named().ID == id.ID {
		return h, nil
	}
	return nil, api.Fail(api.FabricNotFound, "set %s does not serve %s", s.name, id.Name)
}

// copyOf also finds a scope during and after its handover.
func (s *Set) copyOf(id ScopeID) (*physical.Copy, error) {
	if h := s.scopes.ByID(id.ID); h != nil {
		return s.copies.Copy(h.Named().Number), nil
	}
	if p := s.passive(id.FabricName()); p != nil && p.reg.ID == id.ID {
		return p.copy, nil
	}
	return nil, api.Fail(api.FabricNotFound, "set %s has no copy of %s", s.name, id.Name)
}

func (c *copySource) pull(ctx context.Context, r pullRequest) (*physical.Reply, error) {
	source, err := c.set.copyOf(r.Scope)
	if err != nil {
		return nil, err
	}
	if h := c.set.served(r.Scope.FabricName()); h != nil {
		if source.Status().Target != r.Set && !c.set.isReadByOtherSets(h) {
			return nil, api.Fail(api.Refused, "%s is not moving to set %s", r.Scope.Name, r.Set)
		}
		if !h.HoldsAll() {
			return nil, api.Fail(api.Overloaded, "%s is still being copied to this location", r.Scope.Name)
		}
		began, err := source.AddReader(r.Set)
		if err != nil {
			return nil, err
		}
		if began && h.RunsHere() {
			_ = h.Fabric().Flush(ctx) // a batch from before the log would make the reader start again
		}
	}
	c.readers.Store(source, r.Set)
	c.set.links.sources.Store(r.Set, c)
	reply, err := source.Read(r.Request)
	if err == nil && reply.IsEmpty() {
		ctx, cancel := context.WithTimeout(ctx, r.Wait)
		defer cancel()
		if source.Await(ctx, func() bool { return source.Status().Position != r.Position }) == nil {
			reply, err = source.Read(r.Request)
		}
	}
	if err != nil {
		return nil, err
	}
	return reply, nil
}

// close lets writes go on without a set whose connection has ended, unless it already pulls over another.
func (c *copySource) close() {
	for source, set := range c.readers.Range {
		if latest, _ := c.set.links.sources.Load(set); latest == c {
			source.(*physical.Copy).SetSynchronous(set.(string), false)
		}
	}
}

// awaitDeletions waits until this set has no copy of the scope, or returns one that has applied the log up to a position.
// target is that of the scope's move.
func (s *Set) awaitDeletions(ctx context.Context, scope ScopeID, upTo physical.Position, target string) (*registry.Named, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*passiveLease)
	defer cancel()
	if passive := s.passive(scope.FabricName()); passive != nil && target != s.name {
		passive.neededUntil.Store(0) // the lease of a cancelled move
	}
	for began := s.env.Clock.Monotonic(); ; {
		if _, registered, err := s.registry.Fabric(scope.ID); err != nil || !registered { // a deleted copy is listed as departed by then
			return nil, err
		}
		if passive := s.passive(scope.FabricName()); passive != nil && passive.reg.ID == scope.ID &&
			passive.copy.Status().HasOnlyStateFrom(upTo, time.Duration(passive.verifiedAt.Load()) > began) {
			return new(passive.reg.Named()), nil
		}
		if env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) != nil {
			return nil, fmt.Errorf("its copy of %s is neither current nor deleted yet", scope.Name)
		}
	}
}

// servedCopy returns the copy of a scope that this set serves.
func (s *Set) servedCopy(id ScopeID) (*physical.Copy, error) {
	h, err := s.find(id)
	if err != nil {
		return nil, err
	}
	return s.copies.Copy(h.Named().Number), nil
}

package api

import (
	"cmp"
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/fabric"
)

// This file is the part of the request path that chooses among the machines of a location. See package routing.

// authenticateAndRoute is the rest of authenticate for a request with a Visit.
func (r *Request) authenticateAndRoute(ctx context.Context) error {
	s, c, e := r.service, r.Call, r.Envelope
	if s.Routes.Follower() {
		e.Address = "" // a password has passed the owner's throttle
	}
	if err := s.identify(ctx, c, e); err != nil {
		return r.deferToOwner(err)
	}
	c.FabricName = cmp.Or(e.Fabric, SystemFabric)
	need := r.need()
	if err := r.enterRoute(need); err != nil {
		return err
	}
	c.followed = need == routing.Contents && r.Visit.Followed
	err := s.openFabric(ctx, c, e)
	if c.followed && (err != nil || !readableWhenFollowed(c.Fabric, r.Resource)) {
		r.Detour = &routing.Elsewhere{Machine: r.Visit.Machine}
		return r.Detour
	}
	if r.Operation.Machine == operation.OnOwnerRecalling {
		r.Visit.Leave()
	}
	return err
}

// deferToOwner lets the owner refuse a caller, because it counts the failures of the whole location.
func (r *Request) deferToOwner(err error) error {
	if r.Visit != nil && r.service.Routes.Follower() && !routing.IsViaOwner(r.ctx) {
		r.Detour = &routing.Elsewhere{Machine: routing.Owner}
	}
	return err
}

// enterRoute fails unless the request can run on this machine now.
func (r *Request) enterRoute(need routing.Need) error {
	if r.Visit != nil {
		r.Detour = r.service.Routes.Enter(r.Visit, routing.Fabric{Tenant: r.Call.Tenant, Name: r.Call.FabricName}, need)
	}
	return r.Detour
}

func (r *Request) need() routing.Need {
	e := r.Envelope
	switch r.Operation.Machine {
	case operation.OnOwner, operation.OnOwnerRecalling:
		return routing.Settings
	case operation.OnAnyMachine:
		if r.Transaction == "" && e.Durability == "" && !e.Routing.Forwarded && waitsForNoLocation(e.Consistency) {
			return routing.Contents
		}
	}
	return routing.Running
}

func waitsForNoLocation(consistency string) bool {
	return consistency == "" || consistency == "session" || consistency == "eventual"
}

// readableWhenFollowed reports whether the store alone has all that a read of a collection needs. An asynchronous write may be
// acknowledged before other machines have it.
func readableWhenFollowed(f *fabric.Fabric, collection string) bool {
	coll, ok := f.Collection(collection)
	return ok && coll.HoldsDocuments() && !coll.Derived && !coll.AllowAsync && !coll.Promises.Strong() &&
		!strings.HasPrefix(collection, "_") && waitsForNoLocation(coll.Extra[extraConsistency])
}

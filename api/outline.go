package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/derived"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// ErrOtherSet is the cause of the error of Fabrics.Fabric if another replica set of this location serves the fabric.
var ErrOtherSet = errors.New("another replica set serves the fabric")

// outlineCall asks the set that serves a fabric. The request is the name of a stream.
var outlineCall = call.Call[string, Outline]{Method: "fabric.outline", From: call.ThisLocation, To: call.Parent, Shows: region.NoData, Request: call.Text()}

// AllStreams, as the name of a stream, asks Service.Outline to describe every stream.
const AllStreams = "*"

// AllWorkers, in place of the name of a stream, asks Service.Outline to list the query workers.
const AllWorkers = "restql/*"

// Outline is what the verbs of a tenant need to know of one of its fabrics.
type Outline struct {
	Collections []string // without hidden ones
	Counted     int64    // how many of them count towards the tenant's limit

	Streams []policy.Stream `json:",omitempty"` // without hidden ones; only if the caller has named AllStreams
	Workers []string        `json:",omitempty"` // only if the caller has named AllWorkers

	// These describe the stream that the caller has named.
	Stream    policy.Stream // zero if there is none
	OtherKind bool          // the name has a prefix, and the only stream is of the other kind
}

// Outline describes a fabric of this location, in any replica set, and one of its streams unless that name is empty.
func (s *Service) Outline(ctx context.Context, tenant, name, stream string) (o Outline, err error) {
	ref := regional.Ref{Tenant: tenant, Fabric: name}
	f, err := s.planet.Fabric(tenant, name)
	if err == nil {
		return outlineOf(ctx, s, ref, f, stream)
	}
	if !errors.Is(err, ErrOtherSet) {
		return o, AsError(err)
	}
	o, err = outlineCall.SendAt(ctx, s.Regions, s.planet.Local().Name, ref, stream)
	return o, orNil(err)
}

func serveOutlines(s *Service) {
	outlineCall.Handle(s.Regions, func(ctx context.Context, in call.Inbound, stream string) (Outline, error) {
		return outlineOf(ctx, s, in.Ref, in.Fabric, stream)
	})
}

func outlineOf(ctx context.Context, s *Service, ref regional.Ref, f *fabric.Fabric, stream string) (o Outline, err error) {
	name, kind := SplitStreamKind(stream)
	in := &Call{Tenant: ref.Tenant, FabricName: ref.Fabric, Fabric: f}
	if stream == AllWorkers {
		workers, err := s.shelf(in).All(ctx)
		if err != nil {
			return o, AsError(err)
		}
		for _, w := range workers {
			o.Workers = append(o.Workers, w.Name)
		}
	}
	if coll, ok := f.Collection(StreamsOf(s).StoredName(in, name, kind)); ok && coll.Stream != nil {
		if o.Stream, err = describeStream(s, in, coll); err != nil {
			return o, err
		}
		o.OtherKind = !kind.Includes(coll.Local)
	}
	v := f.View()
	defer shut(v)
	for _, c := range v.Collections() {
		if reserved.Hidden(c.Name) {
			continue
		}
		if o.Collections = append(o.Collections, c.Name); stream == AllStreams && c.Stream != nil {
			described, err := describeStream(s, in, &c)
			if err != nil {
				return o, err
			}
			o.Streams = append(o.Streams, described)
		}
	}
	o.Counted = collectionsOf(f)
	return o, nil
}

func describeStream(s *Service, in *Call, coll *fabric.Collection) (policy.Stream, error) {
	described := derived.Describe(in.Fabric, coll)
	implied, err := StreamsOf(s).KindIsImplied(in, coll.Name)
	if implied {
		described.Kind |= policy.ImpliedStream
	}
	return described, err
}

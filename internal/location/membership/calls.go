package membership

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// The methods that package node names when it relays a call between replica sets, or that its tests send.
const (
	MethodLeave       = "leave"
	MethodLeaveForced = "leave-forced" // leave even if that deletes local (unreplicated) collections
	MethodLeaveCheck  = "leave-check"  // asks whether a location would refuse MethodLeave, and changes nothing
	MethodProbe       = "probe"
)

// The step machines of package cluster send these calls, and encode their replies.
var (
	joinCall = meshcall.Call[cluster.JoinRequest, []byte]{Method: cluster.MethodJoin, From: meshcall.OnlyItself, Reply: rpc.Opaque(),
		About: func(r *cluster.JoinRequest) string { return r.Name }, Fabric: func(r *cluster.JoinRequest) string { return r.Fabric }}
	// A location that has left the planet may still have to end its own membership of a fabric.
	evictCall = meshcall.Call[cluster.EvictRequest, []byte]{Method: cluster.MethodEvict, From: meshcall.Members, Reply: rpc.Opaque(),
		About: func(r *cluster.EvictRequest) string { return r.Location }, Fabric: func(r *cluster.EvictRequest) string { return r.Fabric }}
	// An evicted location that asks for the role must hear cluster.CodeNoMember from the protocol. Any other refusal permits a forced takeover.
	anchorCall = meshcall.Call[cluster.AnchorRequest, []byte]{Method: cluster.MethodAnchor, From: meshcall.Members, Reply: rpc.Opaque(),
		About: func(r *cluster.AnchorRequest) string { return r.Location }, Fabric: func(r *cluster.AnchorRequest) string { return r.Fabric }}
)

var (
	// The request is the name of the location that the caller expects at the address.
	probeCall    = meshcall.Call[string, call.None]{Method: MethodProbe, From: meshcall.Anyone, Request: call.Text(), Reply: call.Empty()}
	standingCall = meshcall.Call[standingRequest, standingReply]{Method: "standing", From: meshcall.Anyone, BySet: true}

	surveyCall = meshcall.Call[surveyRequest, eviction.Report]{Method: "eviction-survey", From: meshcall.FormerMembers}
	orderCall  = meshcall.Call[evictionOrder, call.None]{Method: "eviction-order", From: meshcall.Members, Reply: call.Empty()}
	// It goes to the location of the set, which knows best whether the set runs and what it has served.
	replaceSetCall = meshcall.Call[api.Eviction, regioncall.Result[[]api.EvictedFabric]]{Method: "replace-set", From: meshcall.Members,
		Reply: regioncall.ResultCodec(rpc.Codec[[]api.EvictedFabric]{})}

	leaveCall       = aboutFabric(MethodLeave, rpc.Codec[cluster.Stamp]{})
	leaveForcedCall = aboutFabric(MethodLeaveForced, rpc.Codec[cluster.Stamp]{})
	leaveCheckCall  = aboutFabric(MethodLeaveCheck, call.Empty())
)

// aboutFabric declares a call of members whose request is the id of a fabric.
func aboutFabric[T any](method string, reply rpc.Codec[T]) meshcall.Call[string, T] {
	return meshcall.Call[string, T]{Method: method, From: meshcall.Members, Fabric: func(id *string) string { return *id }, Request: call.Text(), Reply: reply}
}

// HandleCalls registers the calls of membership.
func (s *Service) HandleCalls(t *meshcall.Table) {
	joinCall.Handle(t, s.letJoin)
	evictCall.Handle(t, func(ctx context.Context, from string, r cluster.EvictRequest) ([]byte, error) {
		if err := s.Placement().awaitListsOf(ctx, from, r.Fabric); err != nil {
			return nil, err
		}
		return s.serveProtocol(ctx, r.Fabric, func(f cluster.Fabric) local.Step { return (&cluster.Evict{Fabric: f, Request: r}).Next })
	})
	anchorCall.Handle(t, func(ctx context.Context, _ string, r cluster.AnchorRequest) ([]byte, error) {
		return s.serveProtocol(ctx, r.Fabric, func(f cluster.Fabric) local.Step { return (&cluster.PassAnchor{Fabric: f, Request: r}).Next })
	})
	probeCall.Handle(t, func(_ context.Context, from, expected string) (none call.None, _ error) {
		if expected == s.Name {
			s.Founder.Contact(from) // records that the caller takes this location for a member of its cluster
		}
		return none, nil
	})
	standingCall.Handle(t, s.answerStanding)
	surveyCall.Handle(t, s.answerSurvey)
	sets.SurveySetCall.Handle(t, s.answerSurveySet)
	orderCall.Handle(t, s.answerOrder)
	replaceSetCall.Handle(t, s.answerReplaceSet)
	leaveCall.Handle(t, func(ctx context.Context, _, id string) (cluster.Stamp, error) { return s.answerLeave(ctx, id, false) })
	leaveForcedCall.Handle(t, func(ctx context.Context, _, id string) (cluster.Stamp, error) { return s.answerLeave(ctx, id, true) })
	leaveCheckCall.Handle(t, func(ctx context.Context, _, id string) (call.None, error) { return call.None{}, s.checkLeave(ctx, id) })
}

// errStarting refuses a call whose answer would be wrong before all fabrics are open.
func errStarting() error { return &mesh.CallError{Code: cluster.CodeNotYet, Message: "it is starting"} }

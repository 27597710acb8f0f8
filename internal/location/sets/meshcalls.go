package sets

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
)

// The calls of other locations that concern replica sets.
var (
	// A set of an evicted location must learn of its replacement too.
	isReplacedCall = meshcall.Call[Identity, bool]{Method: "is-set-replaced", From: meshcall.Anyone}
	// The reply has the bytes on disk by id. A location that has just joined may be unknown here until the handler has caught up with it.
	sizesCall = meshcall.Call[SizesRequest, map[string]int64]{Method: "scope-sizes", From: meshcall.Anyone}
	// With this call 0.4.0 asks the anchor of the system fabric to keep out versions without sets, which the floor does anyway.
	enableCall = meshcall.Call[call.None, call.None]{Method: "enable-sets", From: meshcall.Anyone, Request: call.Empty(), Reply: call.Empty()}

	// SurveySetCall is callSurveySet for another location.
	SurveySetCall = meshcall.Call[call.None, Survey]{Method: "survey-set", From: meshcall.FormerMembers,
		Request: rpc.Codec[call.None]{Encode: func(call.None) ([]byte, error) { return []byte("null"), nil }, Decode: call.Empty().Decode}}
)

// Witness tells the sets of the planet what they cannot know themselves. A location of one machine has one too.
type Witness struct {
	*local.Location
	Catalog    Directory
	SetName    string
	HasStarted func() bool
}

// HandleCalls registers the calls that the witness answers.
func (w Witness) HandleCalls(t *meshcall.Table) {
	isReplacedCall.Handle(t, w.isReplaced)
	sizesCall.Handle(t, w.sizes)
	enableCall.Handle(t, func(context.Context, string, call.None) (none call.None, _ error) { return none, nil })
}

// sizes leaves out the scopes that do not list the caller, because the policy of a region may hide its size.
func (w Witness) sizes(ctx context.Context, from string, r SizesRequest) (map[string]int64, error) {
	system := w.ByID(registry.SystemID)
	if system == nil || !w.HasStarted() {
		return nil, local.NoFabric(registry.SystemID)
	}
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout/2)
	defer cancel()
	_ = system.Fabric().Await(ctx, r.System) // the listings may be here even if other entries are not
	sizes := map[string]int64{}
	for _, id := range r.IDs {
		if h := w.ByID(id); h != nil {
			if listed, _ := w.Directory().ListsLocation(h.Named(), from); listed {
				sizes[id] = ScopeBytes(w.Disk, h.Named().Number)
			}
		}
	}
	return sizes, nil
}

func (w Witness) isReplaced(ctx context.Context, location string, asker Identity) (bool, error) {
	// Two further sets that were replaced together must not confirm each other.
	if !w.Catalog.HasData() || w.SetName != registry.FirstSet && asker.Set != registry.FirstSet && !w.HasStarted() {
		return false, &mesh.CallError{Code: cluster.CodeNotYet, Message: "it is starting"}
	}
	return IsReplaced(ctx, w.ByID(registry.SystemID).Fabric(), location, asker)
}

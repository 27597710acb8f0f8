package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// This file has the calls of a region to its parent in another replica set.

// copyToParentCall takes the definitions that a region has kept to a parent in another replica set, which cannot read the region.
var copyToParentCall = call.Call[definitionsForParent, call.None]{Method: "definitions.1", From: call.ThisLocation, To: call.Parent, Shows: region.NoData, Reply: call.Empty()}

type definitionsForParent struct {
	ID          string // with Self, tells the parent from a later fabric of its name
	Self        clock.Origin
	Definitions json.RawMessage
}

// sendDefinitions implements regionschema.Copier.SendToParent.
func (p *parentLink) sendDefinitions(ctx context.Context, definitions []byte) error {
	n, parent := p.directory.node, p.resolve()
	if n.sets == nil || !parent.passive.Load() { // the owner of a set does it for its followers
		return nil
	}
	self, _ := parent.fabric.Membership()
	ctx, cancel := context.WithTimeout(ctx, regionCatchUpTimeout)
	defer cancel()
	_, err := copyToParentCall.SendAt(ctx, p.directory, n.cfg.Location.Name, parent.reg.Ref(), definitionsForParent{parent.reg.ID, self, definitions})
	return err
}

func (d *regionDirectory) serveDefinitions(ctx context.Context, in call.Inbound, sent definitionsForParent) (none call.None, _ error) {
	self, _ := in.Fabric.Membership()
	if h := d.node.fabricByID(sent.ID); h == nil || h.fabric != in.Fabric || self != sent.Self {
		return none, api.Fail(api.FabricNotFound, "the definitions are those of an earlier fabric %q", in.Ref.Fabric)
	}
	return none, regionschema.Receive(ctx, in.Fabric, sent.Definitions)
}

// parentVectorCall asks a parent for its version vector.
var parentVectorCall = call.Call[call.None, clock.Vector]{Method: "parent-vector.1", From: call.ThisLocation, To: call.Parent, Shows: region.NoData, Request: call.Empty()}

// awaitParent waits for a passive copy of the parent. One that lags could lack a query, pipeline or filter that has read the region.
func awaitParent(ctx context.Context, of *hosted) error {
	n, parent := of.node, of.parent.resolve()
	if parent == nil || n.routes.OtherSet(parent.reg.Route()) == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, erasure.ViewsTimeout)
	defer cancel()
	seen, err := parentVectorCall.SendAt(ctx, n.regions, n.cfg.Location.Name, parent.reg.Ref(), call.None{})
	if err != nil {
		return err
	}
	return parent.fabric.Await(ctx, seen)
}

func serveParentVector(_ context.Context, in call.Inbound, _ call.None) (clock.Vector, error) {
	return in.Fabric.Seen(), nil
}

package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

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

package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
)

// methodCopyToParent takes the definitions that a region has kept to a parent in another replica set, which cannot read the region.
const methodCopyToParent = "definitions.1"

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
	body, err := json.Marshal(definitionsForParent{parent.reg.ID, self, definitions})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, regionCatchUpTimeout)
	defer cancel()
	_, err = p.directory.CallAt(ctx, n.cfg.Location.Name, parent.reg.Ref(), methodCopyToParent, body)
	return err
}

func (d *regionDirectory) serveDefinitions(ctx context.Context, in regional.Inbound) ([]byte, error) {
	var sent definitionsForParent
	if err := json.Unmarshal(in.Body, &sent); err != nil {
		return nil, err
	}
	self, _ := in.Fabric.Membership()
	if h := d.node.fabricByID(sent.ID); in.Region != "" || h == nil || h.fabric != in.Fabric || self != sent.Self {
		return nil, api.Fail(api.FabricNotFound, "the definitions are those of an earlier fabric %q", in.Ref.Fabric)
	}
	return nil, regionschema.Receive(ctx, in.Fabric, sent.Definitions)
}

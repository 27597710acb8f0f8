package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// LeaveCreationInDoubt stores a claim of version 1, as an anchor leaves it when the founder has not answered.
func (n *Node) LeaveCreationInDoubt(ctx context.Context, ref regional.Ref, founder string) error {
	claim := value.Lazy([]byte(`{"founder":"` + founder + `","token":"00000000000000a1","version":1}`))
	write := fabric.NewWrite(fabric.Insert, reserved.RegionClaims, ref.Tenant+":"+ref.FabricName(), claim)
	_, err := n.fabricByID(registry.SystemID).fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}})
	return err
}

// StoredIdentity returns the location's raw identity record, which every version reads.
func StoredIdentity(n *Node) string {
	data, _, _ := n.db.Get(registry.IdentityKey)
	return string(data)
}

package membership

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// setAnchor makes a location the anchor of a fabric.
func (s *Service) setAnchor(ctx context.Context, tenant, name, location string, force bool) error {
	if h, err := s.Replicas.Find(tenant, name); err == nil { // a refused request must not recall the fabric from its machine
		a := cluster.MoveAnchor{Fabric: fabricView{h}, Request: cluster.AnchorRequest{Location: location}, Force: force}
		if err := a.Check(); err != nil {
			return refusal(err)
		}
	}
	defer s.Machines.Pin(tenant, name)()
	h, err := s.Replicas.Find(tenant, name)
	if err != nil {
		return err
	}
	a := cluster.MoveAnchor{Fabric: fabricView{h}, Request: cluster.AnchorRequest{Fabric: h.reg.ID, Location: location}, Force: force}
	_, err = h.run(ctx, a.Next)
	return refusal(err)
}

// AnchorOf is the name of a fabric's anchor, empty while it is not known.
func AnchorOf(members member.Table) string {
	m, _ := members.ByOrigin(members.Anchor())
	return m.Name
}

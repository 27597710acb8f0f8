package node

import "github.com/selvedge-db/selvedge/api/regional"

// showPart passes a part of the location, or its configuration, through Fixture.OnPart.
func showPart[P any](n *Node, part *P) *P {
	if f := n.cfg.Fixture; f != nil && f.OnPart != nil {
		f.OnPart(&n.cfg, part)
	}
	return part
}

func (f *Fixture) regionHandler(method string, h regional.Handler) regional.Handler {
	if f != nil && f.WrapRegionCalls != nil {
		return f.WrapRegionCalls(method, h)
	}
	return h
}

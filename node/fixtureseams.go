package node

// Seams lets a test in another package inject faults between the parts of an installation.
type Seams interface {
	// DropsFrame reports whether a location loses a replication frame that has arrived for a fabric.
	DropsFrame(location, tenant, fabric string) bool
}

func (f *Fixture) hasSeams() bool { return f != nil && f.Seams != nil }

func (f *Fixture) dropsFrame(h *hosted) bool {
	return f.hasSeams() && f.Seams.DropsFrame(h.node.cfg.Location.Name, h.reg.Tenant, h.reg.Name)
}

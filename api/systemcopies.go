package api

// DurabilityOfSystem makes Selvedge-Durability count the copies of the planet's system fabric. It is for requests that change
// users, keys, roles, tenants or fabrics: these are stored there, whichever fabric the path names.
func DurabilityOfSystem(s *Service, c *Call, header string) error {
	if header == "" {
		return nil
	}
	system, err := s.planet.Fabric(s.access.Home(), SystemFabric)
	if err != nil {
		return AsError(err)
	}
	c.system, c.copies = &Call{Tenant: s.access.Home(), FabricName: SystemFabric, Fabric: system}, 0
	return c.system.parseCopies(header)
}

// DurabilityOfVisit reads Selvedge-Durability for a request to a public function, which has no Begin.
func DurabilityOfVisit(c *Call, header string) error { return c.parseCopies(header) }

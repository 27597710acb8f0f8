package access

// ScopeFabric returns the fabric to which a ticket, provider token or certificate is limited, and "" for other credentials.
func (i Identity) ScopeFabric() string {
	s, _ := parseScope(i.Scope) // an empty scope has no fabric
	return s.Fabric
}

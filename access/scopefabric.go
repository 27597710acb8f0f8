package access

// ScopeFabric returns the fabric to which the caller's credential is limited, or "" if it has no such limit. Short-lived access tokens
// (tickets), tokens of an external identity provider and client certificates can carry that limit in i.Scope, as JSON.
func (i Identity) ScopeFabric() string {
	s, _ := parseScope(i.Scope) // an empty scope has no fabric
	return s.Fabric
}

package openapi

import "github.com/selvedge-db/selvedge/api/operation"

// Needs describes, for the reference documentation, the permission that the operation requires (Right) and what it is checked on (Scope).
func (o *Operation) Needs() string {
	switch {
	case o.Right == operation.Public:
		return "nothing"
	case o.Scope == operation.OfOwn && o.Right == operation.Authenticated: // a resource of the caller, such as its API key
		return "one's own"
	case o.Scope == operation.OfOwn:
		return "one's own, or " + string(o.Right)
	case o.Right == operation.Authenticated && o.Scope == operation.OfContent: // checked on each resource that the request touches
		return "as its content needs"
	case o.Right == operation.Authenticated:
		return "a credential"
	case o.Right == operation.Root || o.Right == operation.Planet: // the root user of a tenant, or of the whole installation
		return string(o.Right)
	case o.Scope == operation.OfContent:
		return string(o.Right) + " of what it touches"
	}
	return string(o.Right) + " of the " + string(o.Scope)
}

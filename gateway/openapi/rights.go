package openapi

import "github.com/selvedge-db/selvedge/api/operation"

// Needs describes the required right, for the reference documentation. "One's own" means a resource of the caller, such as its API key.
func (o *Operation) Needs() string {
	switch {
	case o.Right == operation.Public:
		return "nothing"
	case o.Scope == operation.OfOwn && o.Right == operation.Authenticated:
		return "one's own"
	case o.Scope == operation.OfOwn:
		return "one's own, or " + string(o.Right)
	case o.Right == operation.Authenticated && o.Scope == operation.OfContent:
		return "as its content needs"
	case o.Right == operation.Authenticated:
		return "a credential"
	case o.Right == operation.Root || o.Right == operation.Planet:
		return string(o.Right)
	case o.Scope == operation.OfContent:
		return string(o.Right) + " of what it touches"
	}
	return string(o.Right) + " of the " + string(o.Scope)
}

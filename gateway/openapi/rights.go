package openapi

import "github.com/selvedge-db/selvedge/api/operation"

// Needs describes the permission (Right) that the operation requires, for the reference documentation. Scope says what the
// permission is checked on: OfOwn is a resource of the caller, such as its API key, and OfContent is whatever the request
// touches. The right Planet is that of the installation's administrator.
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

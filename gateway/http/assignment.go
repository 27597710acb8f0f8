package http

import (
	"cmp"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// assignment reads the roles and attributes of a new user or API key. "roles" is either an array, which applies to the fabric
// in the request's path, or an object with an array for each fabric.
func (q *request) assignment(body value.Value) (api.Assignment, error) {
	f := object(body)
	f.refuse("role", `write "roles": ["NAME"]`)
	as := api.Assignment{Attributes: f.sub("attributes")}
	switch roles, _ := body.Get("roles"); roles.Kind() {
	case value.KindNull:
	case value.KindObject:
		as.Roles = map[string][]string{}
		for _, m := range roles.Members() {
			names, err := texts("roles."+m.Name, m.Value)
			if err != nil {
				return as, err
			}
			as.Roles[m.Name] = names
		}
	default:
		as.Roles = map[string][]string{cmp.Or(q.path.fabric, api.SystemFabric): f.texts("roles")}
	}
	return as, f.err
}

// assigned returns the JSON fields of a reply that confirm the assigned roles. Clients check them, because earlier servers
// ignore roles. "unlimited" means that the request named no roles.
func assigned(body value.Value) []value.Member {
	roles, _ := body.Get("roles")
	out := []value.Member{member("unlimited", value.Bool(roles.IsNull()))}
	if !roles.IsNull() {
		out = append(out, member("roles", roles))
	}
	return out
}

// refuse fails if the body has the named field. Use it for a field that the client expects to restrict permissions, but that
// the operation would ignore.
func (f *fields) refuse(name, advice string) {
	if v, _ := f.of.Get(name); !v.IsNull() {
		f.fail("this operation does not take %s: %s", quote(name), advice)
	}
}

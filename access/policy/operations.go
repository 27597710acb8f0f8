package policy

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
)

// A role can forbid API operations by name, in its list "operations.deny". That also forbids their variants: other endpoints that do the
// same job. For example, denying insertDocument also denies insertDocuments and insertEdge.

// Operations maps each API operation to the operations that a role denies by naming it: the operation itself and its variants. The
// list is empty for an operation that needs no credential. A nil map expands nothing.
type Operations map[string][]string

// Expand returns the role with the variants of its denied operations denied
// too.
func (o Operations) Expand(r Role) Role {
	named := r.deny
	for _, name := range named {
		r.deny = slices.Concat(r.deny, o.deniedBy(name))
	}
	return r
}

// deniedBy lists what an entry of "deny" denies. An unknown name in a stored role denies all operations that it resembles.
func (o Operations) deniedBy(name string) []string {
	list, known := o[name]
	if known {
		return list
	}
	for _, id := range o.similarNames(name) {
		list = append(list, o[id]...)
	}
	return list
}

// similarNames lists the operation with the nearest name or, without one, those whose names contain the word.
func (o Operations) similarNames(name string) []string {
	ids := slices.Sorted(maps.Keys(o))
	if near := parse.Nearest(name, ids); near != "" {
		return []string{near}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return !strings.Contains(strings.ToLower(id), strings.ToLower(name)) })
}

// review lints a deny list, and adds the operations that it denies without naming them to out.Denied. A defect, unlike a warning,
// keeps a new role from being stored.
func (o Operations) review(out *Review, deny []string) {
	for _, name := range deny {
		list, known := o[name]
		switch {
		case o == nil:
		case known && len(list) == 0:
			out.addDefect("operations.deny: %q needs no credential, so no role can deny it", name)
		case known:
		case len(o.similarNames(name)) > 0:
			out.addDefect(`operations.deny: there is no operation %q; did you mean "%s"?`, name, strings.Join(o.similarNames(name), `" or "`))
		default:
			out.addDefect("operations.deny: there is no operation %q; use a name from the reference of operations", name)
		}
		if strings.HasSuffix(strings.TrimSuffix(name, "s"), "Document") && known && !slices.Contains(deny, "runQuery") {
			out.warn(`operations.deny: queries and transactions can still do what %q does; deny "runQuery", "runScript" and "writeAtomically" too, or take the right away`, name)
		}
		for _, id := range o.deniedBy(name) {
			if !slices.Contains(deny, id) && !slices.Contains(out.Denied, id) {
				out.Denied = append(out.Denied, id)
			}
		}
	}
}

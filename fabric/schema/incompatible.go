package schema

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A location refuses a promise that cannot hold together with the rest of the schema. But two locations can each declare one half of
// such a pair. Both halves then stay declared, and the promise is not active until a user withdraws one.

// Incompatibility names what keeps a declared promise from holding, or returns "". The text has no names from the schema, so every
// caller who sees the promise may see it.
func (c *Collection) Incompatibility(name string) string {
	if c.Active(name) && !c.HasParts {
		return "" // an older version may have activated it, and would do so again
	}
	p := c.Promises.only(func(other string) bool { return other == name })
	hidesChild := func(r Reference) bool { return r.HideChild }
	switch {
	case p.Strong() && len(c.ReferencedBy) > 0:
		return "a reference to this collection"
	case len(p.Unique) > 0 && c.Expiring():
		return "the expiry of documents"
	case len(p.Unique) > 0 && slices.ContainsFunc(c.Promises.Reference, hidesChild):
		return "a reference with onConflict child"
	case len(p.Unique) > 0 && c.hasMergeRule(p.Unique[0]), len(p.Check) > 0 && c.hasMergeRule(p.Named[p.Check[0]]):
		return "a crdt or increasing declaration of one of its fields"
	case len(p.Increasing) > 0:
		if _, _, applies := c.IncreasingField(p.Increasing[0]); !applies {
			return "another merge rule of its field"
		}
	case len(p.Reference) > 0:
		return c.referenceIncompatibility(p.Reference[0].Field)
	}
	return ""
}

func (c *Collection) hasMergeRule(fields []string) bool {
	return slices.ContainsFunc(fields, func(field string) bool {
		path, err := value.ParsePath(field)
		return err == nil && len(path) > 0 && c.CRDT.Below(path[:1])
	})
}

func (c *Collection) referenceIncompatibility(field string) string {
	all := c.ForeignKeys()
	at := slices.IndexFunc(all, func(f *ForeignKey) bool { return f.Field == field })
	if at < 0 {
		return "the drop of the collection that it refers to"
	}
	if f := all[at]; f.To.Expiring() || f.Since == Suspended || !f.HideChild && c.Expiring() {
		return "the expiry of documents"
	}
	return ""
}

package api

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Role is a role of a fabric, with what it implies and what may be wrong with it.
type Role struct {
	access.Role
	policy.Review
}

// The sample in which the fields of a role are searched ends at one of these limits.
const (
	sampleDocuments = 1000
	sampleBytes     = 4 << 20
)

// reviewRoles compares roles with the fabric of the call.
func reviewRoles(s *Service, c *Call, roles ...access.Role) ([]Role, error) {
	v := c.Fabric.View()
	defer shut(v)
	catalog := policy.Catalog{Collections: visibleNames(v), Operations: s.access.Operations,
		MissingFields: func(collection string, paths []value.Path) ([]value.Path, int) {
			return missingFields(v, collection, paths)
		}}
	for _, in := range []string{queryworker.Collection, function.Collection, PipelinesCollection} {
		err := v.Each(in, "", false, func(d fabric.Document) bool {
			if !strings.Contains(d.Key, ":") { // the others are versions
				catalog.Workers = append(catalog.Workers, d.Key)
			}
			return true
		})
		if err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
			return nil, AsError(err)
		}
	}
	out := make([]Role, len(roles))
	for i, r := range roles {
		out[i].Role = r
		if parsed, err := policy.ParseRole(r.Rules); err != nil {
			out[i].Defects = []string{err.Error()}
		} else {
			out[i].Review = parsed.Review(catalog)
		}
	}
	return out, nil
}

func visibleNames(v *fabric.View) []string {
	return slices.DeleteFunc(slices.Clone(v.Listed()), hidden)
}

// missingFields returns the paths that none of the first documents of a collection has. It returns none for a collection that
// is empty or cannot be scanned, such as a stream.
func missingFields(v *fabric.View, collection string, paths []value.Path) (missing []value.Path, sample int) {
	missing, bytes := slices.Clone(paths), 0
	err := v.Each(collection, "", false, func(d fabric.Document) bool {
		doc := value.Lazy(d.Text)
		missing = slices.DeleteFunc(missing, func(path value.Path) bool { return hasField(doc, path) })
		sample, bytes = sample+1, bytes+len(d.Text)
		return len(missing) > 0 && sample < sampleDocuments && bytes < sampleBytes
	})
	if err != nil || sample == 0 {
		return nil, 0
	}
	return missing, sample
}

// hasField follows a path as roles do: through arrays to each element.
func hasField(v value.Value, path value.Path) bool {
	if len(path) == 0 {
		return true
	}
	if v.Kind() == value.KindArray {
		return slices.ContainsFunc(v.Items(), func(item value.Value) bool { return hasField(item, path) })
	}
	member, ok := v.Get(path[0])
	return ok && hasField(member, path[1:])
}

// withoutMisspelt takes the collections from a caller whose restriction one of its roles misspells.
func withoutMisspelt(c *Call, rights *policy.Rights) *policy.Rights {
	if !rights.NeedsSchema() || c.Fabric == nil {
		return rights
	}
	v := c.Fabric.View()
	defer shut(v)
	exists := func(name string) bool { _, ok := v.Collection(name); return ok }
	return rights.WithoutMisspelt(exists, func() []string { return visibleNames(v) })
}

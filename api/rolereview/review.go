// Package rolereview compares roles with the contents of a fabric, to find misspelt names of collections, fields and workers
// (saved queries, functions and pipelines).
package rolereview

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/membership"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	definitions "github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Role is a stored role together with its review: implied permissions, defects and warnings.
type Role struct {
	access.Role
	policy.Review
}

// The search for the fields that a role names samples a collection up to these
// limits.
const (
	sampleDocuments = 1000
	sampleBytes     = 4 << 20
)

// Review compares roles with a fabric.
func Review(f *fabric.Fabric, operations policy.Operations, roles ...access.Role) ([]Role, error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	catalog := policy.Catalog{Collections: visibleNames(v), Operations: operations, TopicsStream: stream.TopicsStream,
		// A membership is a list that the role looks up in a collection, such as the caller's teams.
		CheckMembership: func(m *policy.Membership) error {
			c, exists := v.Collection(m.Collection)
			if !exists {
				return nil
			}
			return membership.Describe(c).Check(m)
		},
		MissingFields: func(collection string, paths []value.Path) ([]value.Path, int) {
			return missingFields(v, collection, paths)
		}}
	for _, workerCollection := range []string{queryworker.Collection, function.Collection, reserved.Pipelines} {
		err := v.Each(workerCollection, "", false, func(d fabric.Document) bool {
			if !strings.Contains(d.Key, ":") { // keys with a colon are stored versions and catalogue entries
				name, _ := definitions.SplitKey(d.Key)
				catalog.Workers = append(catalog.Workers, name)
			}
			return true
		})
		if err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
			return nil, errcode.From(err)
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
	return slices.DeleteFunc(slices.Clone(v.Listed()), reserved.Hidden)
}

// missingFields returns the paths that none of the first documents of a collection has. It returns none for a collection that
// is empty or cannot be scanned.
func missingFields(v *fabric.View, collection string, paths []value.Path) (missing []value.Path, sample int) {
	missing, bytes := slices.Clone(paths), 0
	coll, ok := v.Collection(collection)
	err := v.Each(collection, "", false, func(d fabric.Document) bool {
		doc := value.Lazy(d.Text)
		if ok && coll.Stream != nil { // rules apply to the value of a message
			doc, _ = doc.Get("payload")
		}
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

// WithoutMisspelt makes a misspelt restriction fail closed. A role that grants "orders" but restricts the rows of "ordres" would expose
// all orders, so the caller loses access to the collection that was probably meant.
func WithoutMisspelt(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if !rights.NeedsSchema() || f == nil {
		return rights
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	exists := func(name string) bool { _, ok := v.Collection(name); return ok }
	return rights.WithoutMisspelt(exists, func() []string { return visibleNames(v) })
}

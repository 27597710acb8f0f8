package scope

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// Before feature.Repairs, pipelines and functions did not record all data subjects of what they stored, and that can outlast their
// definitions. The collection of the definitions is never dropped, so it can say whether a fabric may have such leftovers.

// extraTraced is the option of a collection of definitions that was created when no older version ran.
const extraTraced = "traced"

// EnsureDefinitions is reserved.Ensure for reserved.Pipelines and reserved.Functions.
func EnsureDefinitions(ctx context.Context, f *fabric.Fabric, name string) error {
	if _, exists := f.Collection(name); exists || f.Primary() != nil || feature.Lacks(f.FeatureLevel(), feature.Repairs) {
		return reserved.Ensure(ctx, f, name)
	}
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", System: true, Extra: map[string]string{extraTraced: "true"}}
	if _, err := f.CreateCollection(ctx, spec, nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
		return err
	}
	return nil
}

// IsTraced reports whether EnsureDefinitions has created a collection when no older version ran.
func IsTraced(c *fabric.Collection) bool { return c.Extra[extraTraced] != "" }

// HadOlder reports whether an older version may have run the pipelines or functions of a fabric. name is as for EnsureDefinitions.
func HadOlder(f *fabric.Fabric, name string) bool {
	c, exists := f.Collection(name)
	return exists && !IsTraced(c)
}

package matview

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// The rows of a view (a materialized query) are in a local collection, which would hide a replicated ("shared") collection of
// the same name. A location refuses to create both, but two locations can each create one at the same time. Every location that
// then sees both renames the query. Queries are stored as options of the system collection Catalogue. Concurrent renames are
// harmless, because they write the same options.

const (
	collisionSuffix = "_query"
	maxNameBytes    = 64 // of a collection
)

// hasCollision reports whether a replicated collection has the name of a running view. The caller holds v.mu.
func (v *Views) hasCollision(all *schema.Schema) bool {
	for name := range v.running {
		if _, exists := all.FindReplicated(name); exists {
			return true
		}
	}
	return false
}

// resolveCollisions renames the materialized queries that have the name of a replicated collection.
func (v *Views) resolveCollisions() (errs error) {
	f := v.cfg.Fabric
	defined := Definitions(f)
	for name := range defined {
		if _, exists := f.Schema().FindReplicated(name); !exists {
			continue
		}
		newName := alternativeName(name, func(newName string) bool {
			_, isQuery := defined[newName]
			_, isCollection := f.Collection(newName)
			return !isQuery && !isCollection
		})
		if err := rename(v.ctx, f, name, newName); err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		v.cfg.Log.Warn("a materialized query was renamed, because another location concurrently created a collection with its name",
			"fabric", f.Name(), "was", name, "name", newName)
	}
	return errors.Join(errs, moveIndexes(v.ctx, f))
}

// alternativeName appends collisionSuffix, and a number if necessary, to name, and returns the first result that is free.
func alternativeName(name string, isFree func(string) bool) string {
	for n := 1; ; n++ {
		suffix := collisionSuffix
		if n > 1 {
			suffix += strconv.Itoa(n)
		}
		if newName := name[:min(len(name), maxNameBytes-len(suffix))] + suffix; isFree(newName) {
			return newName
		}
	}
}

// rename gives a materialized query another name. moveIndexes lets its indexes follow.
func rename(ctx context.Context, f *fabric.Fabric, from, newName string) error {
	catalogue, _ := f.Collection(Catalogue)
	text := catalogue.Extra[queryOption+from]
	if text == "" { // the rename of another location has arrived
		return nil
	}
	return setOptions(ctx, f, map[string]string{queryOption + from: "", queryOption + newName: text, renamedOption + from: newName})
}

// moveIndexes gives renamed queries the indexes that were defined under their former names. Those can arrive after the rename.
func moveIndexes(ctx context.Context, f *fabric.Fabric) error {
	catalogue, exists := f.Collection(Catalogue)
	if !exists {
		return nil
	}
	options := map[string]string{}
	for option, text := range catalogue.Extra {
		rest, isIndex := strings.CutPrefix(option, indexOption)
		from, index, _ := strings.Cut(rest, "/")
		if !isIndex || text == "" || catalogue.Extra[queryOption+from] != "" {
			continue
		}
		if newName := catalogue.Extra[renamedOption+from]; catalogue.Extra[queryOption+newName] != "" {
			options[option], options[indexOption+newName+"/"+index] = "", text
		}
	}
	if len(options) == 0 {
		return nil
	}
	return setOptions(ctx, f, options)
}

package apply

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

func indexSpec(x definition.Index) fabric.IndexSpec {
	return fabric.IndexSpec{Name: x.Name, Type: cmp.Or(x.Type, schema.Persistent), Fields: x.Fields, Unique: x.Unique, Sparse: x.Sparse,
		Deduplicate: trueIfNil(x.Deduplicate), ExpireAfter: x.ExpireAfter, GeoJSON: x.GeoJSON, MinLength: x.MinLength}.Normal()
}

// indexOf returns the normal form of an index, which omits the defaults of its type.
func indexOf(spec fabric.IndexSpec) definition.Index {
	defaults := indexSpec(definition.Index{Type: spec.Type})
	x := definition.Index{Name: spec.Name, Type: omitDefault(spec.Type, schema.Persistent), Fields: spec.Fields, Unique: spec.Unique, Sparse: spec.Sparse && !defaults.Sparse,
		Deduplicate: nilIfTrue(spec.Deduplicate || !defaults.Deduplicate), GeoJSON: spec.GeoJSON, MinLength: omitDefault(spec.MinLength, defaults.MinLength)}
	if spec.Type == schema.TTL {
		x.ExpireAfter = spec.ExpireAfter
	}
	return x
}

func indexesOf(specs []fabric.IndexSpec) (out []definition.Index) {
	for _, spec := range specs {
		out = append(out, indexOf(spec))
	}
	slices.SortFunc(out, func(a, b definition.Index) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func normalizeIndexes(list []definition.Index) error {
	for i, x := range list {
		if x.ExpireAfter != 0 && x.Type != schema.TTL || x.GeoJSON && x.Type != schema.Geo || x.MinLength != 0 && x.Type != schema.Fulltext {
			return withPath(errors.New("expireAfter needs the type ttl, geoJson the type geo, and minLength the type fulltext"), "indexes", strconv.Itoa(i))
		}
		list[i] = indexOf(indexSpec(x))
	}
	return nil
}

// omitDerivedNames clears the names that the database has chosen.
func omitDerivedNames(list []definition.Index) {
	for i, x := range list {
		if strings.HasPrefix(x.Name, cmp.Or(x.Type, schema.Persistent)+"_") {
			list[i].Name = ""
		}
	}
}

// indexObject identifies an index by what it does, as in orders/persistent(customer) sparse, because its name is optional.
func indexObject(collection string, x definition.Index) definition.Object {
	label := collection + "/" + cmp.Or(x.Type, schema.Persistent) + "(" + strings.Join(x.Fields, ", ") + ")"
	x.Name, x.Type = "", ""
	for _, option := range valueOf(x).Without("fields").Members() {
		label += " " + strings.TrimSuffix(option.Name+"="+option.Value.String(), "=true")
	}
	return object(kindIndex, label)
}

// isConstraint reports whether an index decides which documents a collection can hold.
func isConstraint(x definition.Index) bool { return x.Unique || x.Type == schema.TTL }

// planIndexes adds the steps that turn the existing indexes of a collection (have) into the declared ones (want). section is
// the part of the definition that declares the collection. A declared index without a name matches an existing one by its
// settings.
func (p *plan) planIndexes(section, collection string, have, want []definition.Index, stepPhase phase) {
	type identity struct {
		object definition.Object
		name   string // empty for any
	}
	present, declared, declaredNames := map[identity]bool{}, map[identity]bool{}, map[string]bool{}
	for _, x := range want {
		declared[identity{indexObject(collection, x), x.Name}], declaredNames[x.Name] = true, true
	}
	for _, x := range have {
		o := indexObject(collection, x)
		if named, unnamed := (identity{o, x.Name}), (identity{o, ""}); declared[named] || declared[unnamed] && !declaredNames[x.Name] {
			present[named], present[unnamed] = true, true
		} else if declaredNames[x.Name] || p.classifyUndeclared(o) { // its name is reused, or an earlier apply declared it
			s := p.add(definition.Remove, o, []string{section, collection, "indexes"}, nil)
			s.setRun(phaseRemoveIndexes, "dropIndex", func(ctx context.Context, t *target) error {
				return errorOf(t.service.DropIndex(ctx, t.call, collection, x.Name))
			})
			if isConstraint(x) || declaredNames[x.Name] {
				s.phase = phaseRemoveConflicts // drop it before it can conflict with a new index or a migration
			}
			if x.Unique {
				s.Destructive = "it withdraws a unique key"
			}
		}
	}
	for i, x := range want {
		o := indexObject(collection, x)
		if present[identity{o, x.Name}] {
			continue
		}
		s := p.add(definition.Create, o, []string{section, collection, "indexes", strconv.Itoa(i)}, nil)
		s.setRun(stepPhase, "createIndex", func(ctx context.Context, t *target) error {
			return errorOf(t.service.CreateIndex(ctx, t.call, collection, api.IndexRequest(indexSpec(x))))
		})
		if isConstraint(x) && p.mayLoseData(kindCollection, collection) { // the collection may already have documents
			// phaseTighten follows the migrations, so that they can repair the documents first.
			if s.phase = max(stepPhase, phaseTighten); x.Type == schema.TTL {
				s.Destructive = "existing documents expire"
			} else if !p.hasMigrations {
				s.check = func(ctx context.Context) error {
					return checkUnique(ctx, p.target.call.Fabric, collection, indexSpec(x))
				}
			}
		}
	}
}

// checkUnique refuses a unique index that the documents of a collection break.
func checkUnique(ctx context.Context, f *fabric.Fabric, collection string, spec fabric.IndexSpec) error {
	keyByEntry, x := map[string]string{}, fabric.Index{IndexSpec: spec}
	return eachDocument(ctx, f, collection, func(key string, doc value.Value) error {
		for _, entry := range index.Entries(&x, doc, key) {
			if holder, taken := keyByEntry[string(entry)]; taken {
				return api.Fail(api.BadParameter, "the documents %q and %q have the same value: correct them in a migration", holder, key)
			}
			keyByEntry[string(entry)] = strings.Clone(key)
		}
		return nil
	})
}

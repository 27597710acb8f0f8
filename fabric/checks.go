package fabric

import (
	"fmt"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Predicate is the compiled text of a check. It is used from many goroutines.
type Predicate struct {
	Fields []value.Path // that it names
	// Holds tells whether a document fulfils the check. It is true while a field is missing.
	Holds func(doc value.Value) bool
}

// predicates are the checks of all collections, each compiled when it is needed first.
type predicates struct {
	compile func(text string) (*Predicate, error)
	made    sync.Map // compiled by text
}

type compiled struct {
	predicate *Predicate
	err       error
}

func (p *predicates) of(text string) (*Predicate, error) {
	if known, ok := p.made.Load(text); ok {
		made, _ := known.(compiled)
		return made.predicate, made.err
	}
	made := compiled{err: fmt.Errorf("this program cannot compute checks")}
	if p.compile != nil {
		made.predicate, made.err = p.compile(text)
	}
	p.made.Store(text, made)
	return made.predicate, made.err
}

// know says whether this program can compute all checks of a collection, and no field in them has been given a merge rule at
// another location that did not know them.
func (p *predicates) know(in *Collection) bool {
	return !slices.ContainsFunc(in.Promises.Check, func(text string) bool {
		_, err := p.of(text)
		return err != nil || onlyRegisters(in, text, in.Promises.Named[text]) != nil
	})
}

// keep refuses a write after which a document breaks a check.
func (p *predicates) keep(d *writing) error {
	if !d.exists {
		return nil
	}
	for _, text := range d.collection.Promises.Check {
		reason, err := p.broken(text, d.value)
		name := schema.NameOf(schema.Check, text)
		if err != nil {
			return failure(SchemaInvalid, "%s cannot be computed by the version of this location: upgrade it, or take the check back: %v", name, err).in(d.collection.Name, d.key).from(err)
		}
		if reason != "" {
			return failure(InvariantBroken, "%s %s", name, reason).in(d.collection.Name, d.key)
		}
	}
	return nil
}

// broken says how a document breaks a check, "" when it does not.
func (p *predicates) broken(text string, doc value.Value) (string, error) {
	predicate, err := p.of(text)
	if err != nil {
		return "", err
	}
	for _, path := range predicate.Fields {
		if v, _ := doc.At(path); v.Kind() == value.KindObject {
			return fmt.Sprintf("names %s, which is an object: members of objects merge one by one, so name them in the check, or write a single value or an array", path), nil
		}
	}
	if !predicate.Holds(doc) {
		return "does not hold", nil
	}
	return "", nil
}

// inspections gives, by the name of the promise, what finds the documents that break it. Promises that no document can break
// have none. stored reads a document as it is now.
func inspections(c *Core, in *Collection, promises map[string]uint64, stored func(key string) (value.Value, bool, error)) map[string]inspection {
	out := map[string]inspection{}
	for _, text := range in.Promises.Check {
		out[schema.NameOf(schema.Check, text)] = func(_ string, doc value.Value) (bool, error) {
			reason, err := c.checks.broken(text, doc)
			return reason != "", err
		}
	}
	for _, fields := range in.Promises.Unique {
		name := schema.NameOf(schema.Unique, fields...)
		if x, ok := in.IndexNamed(schema.UniqueName(fields)); ok && x.Ready {
			out[name] = indexedDuplicates(c, &x, fields)
		} else {
			out[name] = repeats(fields, stored)
		}
	}
	inspectReferences(c, in, promises, out)
	for name := range out {
		if _, wanted := promises[name]; !wanted {
			delete(out, name)
		}
	}
	return out
}

// repeats finds documents that have the same values in some fields as one before them. It remembers the first valuesRemembered values.
func repeats(fields []string, stored func(key string) (value.Value, bool, error)) inspection {
	first := map[uint64]string{}
	return func(key string, doc value.Value) (bool, error) {
		mine, whole := uniqueValue(fields, doc)
		if !whole {
			return false, nil
		}
		other, taken := first[guard(mine)]
		if !taken || other == key {
			if len(first) < valuesRemembered {
				first[guard(mine)] = key
			}
			return false, nil
		}
		now, there, err := stored(other) // it may have changed since
		if err != nil {
			return false, err
		}
		if theirs, whole := uniqueValue(fields, now); there && whole && string(theirs) == string(mine) {
			return true, nil
		}
		first[guard(mine)] = key
		return false, nil
	}
}

// storedDocument reads what the store has under a key, expired or not.
func storedDocument(c *Core, in *Collection, key string) (doc value.Value, there bool, err error) {
	dkey := c.keys.Document(nil, in.Number, key)
	record, _, err := c.db.Get(dkey)
	if err != nil || record == nil || codec.RecordHidden(record) {
		return doc, false, err
	}
	if doc, err = value.Parse(codec.RecordText(record), storedLimits); err != nil {
		return doc, false, corrupt(dkey, err)
	}
	return doc, true, nil
}

package fabric

import (
	"fmt"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// This file evaluates CHECK constraints on writes, and provides the tests for existing documents when a constraint of any kind is added.
// The code calls a declared constraint (check, unique key, foreign key and so on) a promise.

// Predicate is a compiled check constraint. It is safe for concurrent use.
type Predicate struct {
	Fields []value.Path // the fields that the check reads
	// Holds reports whether a document fulfils the check. A document that lacks one of the fields passes.
	Holds func(doc value.Value) bool
	// Failure returns the error, if any, because of which Holds is false. It may be nil.
	Failure func(doc value.Value) error
}

// checkCache compiles the checks of all collections on first use.
type checkCache struct {
	compile func(text string) (*Predicate, error)
	byText  sync.Map // holds compiledCheck values
}

type compiledCheck struct {
	predicate *Predicate
	err       error
}

func (p *checkCache) get(text string) (*Predicate, error) {
	if known, ok := p.byText.Load(text); ok {
		entry, _ := known.(compiledCheck)
		return entry.predicate, entry.err
	}
	entry := compiledCheck{err: fmt.Errorf("this binary cannot evaluate check constraints")}
	if p.compile != nil {
		entry.predicate, entry.err = p.compile(text)
	}
	p.byText.Store(text, entry)
	return entry.predicate, entry.err
}

// canEvaluate reports whether this binary can compile all checks of a collection.
func (p *checkCache) canEvaluate(coll *Collection) bool {
	return !slices.ContainsFunc(coll.Promises.Check, func(text string) bool {
		_, err := p.get(text)
		return err != nil
	})
}

// enforce refuses a write that leaves a document in violation of a check. d is the document after the write.
func (p *checkCache) enforce(d *writing, writer schema.Writer) error {
	if !d.exists {
		return nil
	}
	checks := d.collection.Promises.Check
	if next := d.collection.NextChecks; len(next) > 0 && writer == schema.ActiveVersion {
		checks = slices.Concat(checks, next)
	}
	for _, text := range checks {
		reason, err := p.violation(text, d.value)
		name := schema.NameOf(schema.Check, text)
		if err != nil {
			return failure(SchemaInvalid, "%s cannot be evaluated by the version that this location runs: upgrade it, or remove the check: %v", name, err).in(d.collection.Name, d.key).from(err)
		}
		if reason != "" {
			return failure(InvariantBroken, "%s %s", name, reason).in(d.collection.Name, d.key)
		}
	}
	return nil
}

// violation describes how a document violates a check, or returns "".
func (p *checkCache) violation(text string, doc value.Value) (string, error) {
	predicate, err := p.get(text)
	if err != nil {
		return "", err
	}
	for _, path := range predicate.Fields {
		if v, _ := doc.At(path); v.Kind() == value.KindObject {
			return fmt.Sprintf("names %s, which is an object: members of objects merge one by one, so name them in the check, or write a single value or an array", path), nil
		}
	}
	if predicate.Holds(doc) {
		return "", nil
	}
	if predicate.Failure != nil {
		if cause := predicate.Failure(doc); cause != nil {
			return fmt.Sprintf("does not hold, because it cannot be evaluated: %v; change the check or the document", cause), nil
		}
	}
	return "does not hold", nil
}

// inspections returns a test for each constraint whose name is a key of promises. The test reports whether a document violates that
// constraint.
func (ps *Promises) inspections(coll *Collection, promises map[string]uint64) map[string]inspection {
	out := map[string]inspection{}
	for _, text := range coll.Promises.Check {
		out[schema.NameOf(schema.Check, text)] = func(_ string, doc value.Value) (bool, error) {
			reason, err := ps.checks.violation(text, doc)
			return reason != "", err
		}
	}
	for _, fields := range coll.Promises.Unique {
		name := schema.NameOf(schema.Unique, fields...)
		if x, ok := coll.IndexNamed(schema.UniqueName(fields)); ok && x.Ready {
			out[name] = indexedDuplicates(ps.core, &x, fields)
		} else {
			out[name] = findDuplicates(ps.core, coll, fields)
		}
	}
	ps.inspectReferences(coll, promises, out)
	for name := range out {
		if _, wanted := promises[name]; !wanted {
			delete(out, name)
		}
	}
	return out
}

// findDuplicates finds documents whose values in the fields equal those of an earlier document. It remembers at most
// maxRememberedValues values.
func findDuplicates(c *Core, coll *Collection, fields []string) inspection {
	encoder := index.NewEncoder(&schema.Index{IndexSpec: schema.IndexSpec{Type: schema.Persistent, Fields: fields, Sparse: true}})
	first := map[uint64]string{} // maps guard(value), a 64-bit hash, to the first document that has it
	return func(key string, doc value.Value) (bool, error) {
		entries := encoder.Entries(doc, nil)
		if len(entries) == 0 {
			return false, nil
		}
		encoded := entries[0]
		other, taken := first[guard(encoded)]
		if !taken || other == key {
			if len(first) < maxRememberedValues {
				first[guard(encoded)] = key
			}
			return false, nil
		}
		otherDoc, exists, err := storedDocument(c, coll, other) // the earlier document may have changed since the scan passed it
		if err != nil {
			return false, err
		}
		if otherEncoded, complete := uniqueValue(fields, otherDoc); exists && complete && string(otherEncoded) == string(encoded) {
			return true, nil
		}
		first[guard(encoded)] = key
		return false, nil
	}
}

// storedDocument reads the stored content of a document, expired or not.
func storedDocument(c *Core, coll *Collection, key string) (doc value.Value, exists bool, err error) {
	return c.readStored(coll, key, func(dkey []byte) ([]byte, error) {
		record, _, err := c.db.Get(dkey)
		return record, err
	})
}

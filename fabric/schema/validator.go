package schema

import (
	"errors"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

// These are the keys of further options in CollectionSpec.Extra.
const (
	ExtraGeneratesKeys = "generatesKeys" // not empty if users may not choose the keys of new documents
	ExtraReadOnly      = "readOnly"      // not empty while the documents may not be written
	ExtraSchema        = "schema"        // the JSON Schema definition (package validation); "" disables validation
	ExtraMaterialized  = "materialized"  // of an unreplicated collection: the query whose result it materializes
)

// Validator checks documents against a collection's JSON Schema, at the location where they are written.
// It is safe for concurrent use.
type Validator struct {
	definition    func() (*validation.Definition, error) // parsed on first use, because there can be many collections
	rules         sync.Pool                              // of *validation.Rule, one for each check that runs
	ignoredMember string                                 // a built-in field that the check ignores
}

// readExtra parses the options in CollectionSpec.Extra into the fields of the collection.
func (c *Collection) readExtra() {
	c.Validator = c.newValidator(c.Extra[ExtraSchema])
	c.readTransition()
	c.NextChecks = parseNextChecks(c.Extra[ExtraNextChecks])
	c.GeneratesKeys = c.Extra[ExtraGeneratesKeys] != ""
	c.ReadOnly = c.Extra[ExtraReadOnly] != ""
	c.FormerShards = ParseFormerShards(c.Extra[ExtraFormerShards])
	c.Derived = c.Local && c.Extra[ExtraMaterialized] != ""
	options, _ := value.Parse([]byte(c.Extra[ExtraKeyOptions]), value.DefaultLimits) // absent options give the defaults
	c.Keys = ParseKeyOptions(options)
	c.Placement = readPlacement(c.Extra[ExtraPlacement]) // which locations store which rows
	// A bounded counter, such as stock >= 0, is split into shares that locations spend independently. Read who holds them at first.
	c.readEscrow()
	// Promises are the declared constraints, such as unique keys and checks. Activation says which are in force.
	c.Promises, c.Activation = PromisesOf(c.Extra), readActivation(c.Extra[ExtraActive])
	// A promise overrules a weaker durability that another location has set concurrently.
	c.AllowAsync = c.AllowAsync && c.Promises.Empty()
	c.WaitForSync = c.WaitForSync || c.Promises.RequiresSync()
	// The fields of a constraint such as start < end merge as one unit, because a mix of two concurrent writes could violate it.
	c.Units = c.Promises.units()
}

// newValidator returns the validator of a stored schema, or nil for an empty text.
func (c *Collection) newValidator(text string) *Validator {
	if text == "" {
		return nil
	}
	v := &Validator{definition: sync.OnceValues(func() (*validation.Definition, error) {
		v, err := value.Parse([]byte(text), value.DefaultLimits)
		if err != nil {
			return nil, err
		}
		return validation.Parse(v)
	})}
	if c.Model == "KV" {
		v.ignoredMember = "expireAt"
	}
	return v
}

// Check describes how a write violates the schema, or returns "". An error means that the schema itself cannot be applied,
// for example because a newer version wrote it. old is the previous document, if one existed.
func (v *Validator) Check(old value.Value, existed bool, next value.Value) (violation string, err error) {
	return v.check(old, existed, next, false)
}

// IsClosed reports whether a schema is in force that forbids members which it does not name. v may be nil.
func (v *Validator) IsClosed() bool {
	if v == nil {
		return false
	}
	d, _ := v.definition() // a schema that cannot be applied refuses the write
	return d != nil && d.Closed && d.Level != validation.None
}

// check is Check, with at most the moderate level if that is asked for. A nil validator accepts everything.
func (v *Validator) check(old value.Value, existed bool, next value.Value, moderate bool) (violation string, err error) {
	if v == nil {
		return "", nil
	}
	d, err := v.definition()
	if err != nil || d == nil || d.Level == validation.None || d.Level == validation.New && existed {
		return "", err
	}
	rule, _ := v.rules.Get().(*validation.Rule)
	if rule == nil {
		if rule, err = validation.Compile(d.Rule); err != nil {
			return "", err
		}
	}
	defer v.rules.Put(rule)
	reason := rule.Check(v.withoutIgnored(next))
	if reason == nil {
		return "", nil
	}
	// The moderate level allows changes to a document that is known to have been invalid already.
	if (moderate || d.Level == validation.Moderate) && existed {
		if before := rule.Check(v.withoutIgnored(old)); before != nil && !errors.Is(before, validation.ErrUndecided) {
			return "", nil
		}
	}
	if d.Message == "" {
		return reason.Error(), nil
	}
	return fmt.Sprintf("%s (%v)", d.Message, reason), nil
}

func (v *Validator) withoutIgnored(doc value.Value) value.Value {
	if v.ignoredMember == "" {
		return doc
	}
	return doc.Without(v.ignoredMember)
}

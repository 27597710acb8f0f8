package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

// SchemaDeclaration is a request to give a new or existing collection a schema, whose "rule" is a JSON Schema.
type SchemaDeclaration struct {
	Collection *CollectionSpec
	Schema     value.Value
	Restore    bool // the schema was stored before, so it may have constraints without effect
}

// Check validates the schema and returns its text, as ParseSchema does. A rule that is new to the collection is also refused if
// the validator would ignore one of its keywords (except in a restore).
func (d SchemaDeclaration) Check(f *Fabric) (string, error) {
	text, err := ParseSchema(d.Schema)
	if err != nil || text == "" {
		return "", err
	}
	rule, _ := d.Schema.Get("rule")
	if c, ok := f.Collection(d.Collection.Name); ok && value.Equal(storedRule(c), rule) {
		return text, nil
	}
	compiled, err := validation.Compile(rule)
	if err == nil && !d.Restore {
		err = compiled.Ignored()
	}
	if err != nil {
		return "", failure(SchemaInvalid, "%v", err).from(err)
	}
	return text, nil
}

// storedRule returns the JSON Schema of a collection, or null.
func storedRule(c *Collection) value.Value {
	definition, _ := value.Parse([]byte(c.Extra[schema.ExtraSchema]), value.DefaultLimits) // null without a schema
	rule, _ := definition.Get("rule")
	return rule
}

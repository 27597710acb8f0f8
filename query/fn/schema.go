package fn

import (
	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

// schemaFunctions give queries access to document validation. A collection's "schema" is an object: rule is the JSON Schema itself, level
// selects the writes that are checked, and message is a custom error text.
var schemaFunctions = []Function{
	{
		Name: "SCHEMA_GET", Family: "database", Reads: true, Cost: 100, Returns: Object | Null,
		Params: unary("collection", Text|Collection),
		Doc:    "Gives the schema of a collection, with rule, level and message; null when it has none.",
		Eval:   evalSchemaGet,
	},
	{
		Name: "SCHEMA_VALIDATE", Family: "database", Deterministic: true, Cost: 200, Returns: Object | Null,
		Params: []Param{one("document", Object), one("schema", Object|Null)},
		Doc: "Checks a document against a schema, as it is given for a collection or by SCHEMA_GET, regardless of its level: valid tells whether " +
			"it follows the rule, errorMessage why not. Everything is valid without a schema.",
		Examples: []Example{
			{`RETURN SCHEMA_VALIDATE({n: 1}, {rule: {required: ["n"]}})`, `[{"valid": true}]`},
			{`RETURN SCHEMA_VALIDATE({n: "x"}, {rule: {properties: {n: {type: "number"}}}}).errorMessage`, `["at /n: got string, want number"]`},
		},
		Eval: evalSchemaValidate,
	},
}

// checkedRule caches the last schema of SCHEMA_VALIDATE, which is usually the same for all rows.
type checkedRule struct {
	schema value.Value
	rule   *validation.Rule // nil accepts every document
	err    error
	set    bool
}

func evalSchemaGet(c *Context, a []value.Value) value.Value {
	switch {
	case a[0].Kind() != value.KindString:
		return c.badType("SCHEMA_GET")
	case c.Data == nil:
		return c.noData("SCHEMA_GET")
	}
	schema, found, err := c.Data.Schema(a[0].Str())
	switch {
	case err != nil:
		return c.fail(err)
	case !found:
		return c.fail(&Error{Number: ErrorCollection, Text: "collection or view not found: " + a[0].Str()})
	}
	return schema
}

func evalSchemaValidate(c *Context, a []value.Value) value.Value {
	if a[0].Kind() != value.KindObject {
		return c.badType("SCHEMA_VALIDATE")
	}
	checked := c.compileSchemaRule(a[1])
	if checked.err != nil {
		c.warn(WarnSchema, "invalid schema in call to function 'SCHEMA_VALIDATE()': %v", checked.err)
		return value.Null()
	}
	var violation error
	if checked.rule != nil {
		violation = checked.rule.Check(a[0])
	}
	out := []value.Member{{Name: "valid", Value: value.Bool(violation == nil)}}
	if violation != nil {
		out = append(out, value.Member{Name: "errorMessage", Value: value.String(violation.Error())})
	}
	return value.Object(out...)
}

func (c *Context) compileSchemaRule(schema value.Value) *checkedRule {
	if c != nil && c.rule.set && value.Identical(c.rule.schema, schema) {
		return &c.rule
	}
	compiled := checkedRule{schema: schema.Clone(), set: true}
	d, err := validation.Parse(schema)
	if err == nil && d != nil {
		compiled.rule, err = validation.Compile(d.Rule)
	}
	compiled.err = err
	if c == nil {
		return &compiled
	}
	c.rule = compiled
	return &c.rule
}

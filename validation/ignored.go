package validation

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Ignored describes a constraint of the rule, a JSON Schema, that has no effect, or returns nil. With a custom vocabulary, the
// jsonschema library checks only parts of a rule against the meta-schema, and skips the keywords that it cannot read. Compile
// must keep accepting such rules in the same draft, because they are stored.
func (r *Rule) Ignored() error { return r.ignored }

// firstDraft has the draft that introduced each constraint which draft 4 lacks.
var firstDraft = map[string]int{
	"const": 6, "contains": 6, "propertyNames": 6, "if": 7, "then": 7, "else": 7,
	"minContains": 2019, "maxContains": 2019, "dependentRequired": 2019, "dependentSchemas": 2019,
	"unevaluatedItems": 2019, "unevaluatedProperties": 2019, "$recursiveRef": 2019, "prefixItems": 2020, "$dynamicRef": 2020,
}

// findIgnored describes the first constraint of a subschema that has no effect. fallback means that the rule names no draft and
// is read as an older one, because it is not valid in the newest.
func findIgnored(subschema *jsonschema.Schema, keywords map[string]any, fallback bool) error {
	_, pointer, _ := strings.Cut(subschema.Location, "#")
	for _, name := range slices.Sorted(maps.Keys(keywords)) {
		switch v := keywords[name]; {
		case subschema.DraftVersion < firstDraft[name]:
			if fallback {
				return fmt.Errorf("at %s/%s: the constraint would be ignored, because the rule is read as draft %d; set $schema to %q",
					pointer, name, subschema.DraftVersion, jsonschema.Draft2020)
			}
		case isUnset(name, v):
		case subschema.Ref != nil && subschema.DraftVersion < 2019: // these drafts define that the siblings of $ref have no effect
		default:
			if ok, want := hasEffect(subschema, name, v); !ok {
				return fmt.Errorf("at %s/%s: the constraint would be ignored; want %s", pointer, name, want)
			}
		}
	}
	return nil
}

// isUnset reports whether a value states no constraint, even if the keyword does not allow it. Generators write such values.
func isUnset(keyword string, v any) bool {
	switch v := v.(type) {
	case nil:
		return keyword != "type"
	case bool:
		return !v && slices.Contains([]string{"required", "exclusiveMinimum", "exclusiveMaximum"}, keyword)
	case string:
		return keyword == "type" && v == "any"
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return false
}

// hasEffect reports whether the library applies all of a keyword's value. want describes the values that it supports. Annotations always pass.
func hasEffect(subschema *jsonschema.Schema, keyword string, v any) (ok bool, want string) {
	switch keyword {
	case "type":
		return isTypeName(v) || isArrayOf(v, isTypeName), `"array", "boolean", "integer", "null", "number", "object", "string", or an array of these`
	case "minimum", "maximum":
		return toRational(v) != nil, "a number"
	case "exclusiveMinimum": // the library also applies draft 4's boolean in later drafts
		return toRational(v) != nil || subschema.ExclusiveMinimum != nil, "a number"
	case "exclusiveMaximum":
		return toRational(v) != nil || subschema.ExclusiveMaximum != nil, "a number"
	case "multipleOf":
		n := toRational(v)
		return n != nil && n.Sign() != 0, "a number above 0"
	case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
		n := toRational(v)
		return n != nil && n.IsInt(), "an integer"
	case "uniqueItems":
		return is[bool](v), "a boolean"
	case "pattern", "$ref", "$recursiveRef", "$dynamicRef":
		return is[string](v), "a string"
	case "enum":
		return is[[]any](v), "an array"
	case "required":
		return isStringArray(v), "an array of property names, in the schema of the object that has them"
	case "dependentRequired":
		return isObjectOf(v, isStringArray), "an object with arrays of property names"
	case "dependencies":
		return isObjectOf(v, func(v any) bool { return isStringArray(v) || isSchema(v) }), "an object with schemas or arrays of property names"
	case "properties", "patternProperties", "dependentSchemas":
		return isObjectOf(v, isSchema), "an object with a schema for each member"
	case "allOf", "anyOf", "oneOf", "prefixItems":
		return isArrayOf(v, isSchema), "an array of schemas"
	case "items":
		return isSchema(v) || subschema.DraftVersion < 2020 && isArrayOf(v, isSchema), "a schema; an array of schemas belongs under prefixItems, unless $schema names an older draft"
	case "not", "if", "then", "else", "contains", "propertyNames", "additionalProperties", "additionalItems", "unevaluatedProperties", "unevaluatedItems":
		return isSchema(v), "a schema: an object or a boolean"
	}
	return true, ""
}

func is[T any](v any) bool {
	_, ok := v.(T)
	return ok
}

func isSchema(v any) bool { return is[bool](v) || is[map[string]any](v) || isUnset("", v) }

func isStringArray(v any) bool { return isArrayOf(v, is[string]) }

func isTypeName(v any) bool {
	name, _ := v.(string)
	return slices.Contains([]string{"array", "boolean", "integer", "null", "number", "object", "string"}, name)
}

func isArrayOf(v any, valid func(any) bool) bool {
	items, ok := v.([]any)
	return ok && !slices.ContainsFunc(items, func(item any) bool { return !valid(item) })
}

func isObjectOf(v any, valid func(any) bool) bool {
	members, ok := v.(map[string]any)
	return ok && isArrayOf(slices.Collect(maps.Values(members)), valid)
}

// toRational returns a number as the library reads it, and nil for other values.
func toRational(v any) *big.Rat {
	if !is[json.Number](v) && !is[float64](v) {
		return nil
	}
	n, _ := new(big.Rat).SetString(fmt.Sprint(v))
	return n
}

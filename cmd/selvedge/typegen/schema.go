package typegen

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

type object = map[string]any

// translator turns the JSON Schemas of collections into TypeScript types. The target of each $ref becomes a type alias, which allows recursion
// and keeps the output as small as the schema.
type translator struct {
	root       any               // the schema of the collection being translated
	aliasByRef map[string]string // its aliases, by reference and CRDT node
	aliases    []string          // the TypeScript declarations of the aliases of all collections
	expanding  []string          // the aliases being expanded since the last object or array; TypeScript forbids a cycle among them

	closesObjects bool // an object with properties has no other fields, unless its schema mentions some
}

// typeOf returns the TypeScript type of a schema. Apart from its schema, a collection can declare fields as CRDTs, such as counters, which
// affects their types. crdt is the node for this value in the tree of those declarations. It is nil unless the value is the whole document, a
// CRDT field (kind is set), or an object that contains one.
func (t *translator) typeOf(schema any, crdt *crdtNode) string {
	if crdt != nil && crdt.kind != "" {
		return crdt.adjustType(t.typeOf(schema, nil))
	}
	if allowed, ok := schema.(bool); ok && !allowed {
		return neverType
	}
	s, _ := schema.(object)
	if v, ok := s["const"]; ok {
		return literal(v)
	}
	if values, ok := s["enum"].([]any); ok {
		return union(mapTypes(values, literal))
	}
	translate := func(schema any) string { return t.typeOf(schema, crdt) }
	all, _ := s["allOf"].([]any)
	parts := mapTypes(all, translate)
	if ref, ok := s["$ref"].(string); ok {
		parts = append(parts, t.aliasFor(ref, crdt))
	}
	for _, keyword := range []string{"anyOf", "oneOf"} {
		if list, ok := s[keyword].([]any); ok {
			parts = append(parts, union(mapTypes(list, translate)))
		}
	}
	kinds := kindsOf(s)
	if kinds == nil && crdt != nil && intersection(slices.Clone(parts)) == anyType {
		kinds = []any{"object"}
	}
	if kinds != nil {
		parts = append(parts, union(mapTypes(kinds, func(kind any) string { return t.typeOfKind(kind, s, crdt) })))
	}
	return intersection(parts)
}

func mapTypes(list []any, translate func(any) string) (types []string) {
	for _, item := range list {
		types = append(types, translate(item))
	}
	return types
}

// kindsOf returns the JSON types that a schema declares. Without "type", it infers object or array from the other keywords.
func kindsOf(s object) []any {
	switch list, isList := s["type"].([]any); {
	case isList:
		return list
	case s["type"] != nil:
		return []any{s["type"]}
	case s["properties"] != nil || s["required"] != nil || s["additionalProperties"] != nil:
		return []any{"object"}
	case s["items"] != nil || s["prefixItems"] != nil:
		return []any{"array"}
	}
	return nil
}

func (t *translator) typeOfKind(kind any, s object, crdt *crdtNode) string {
	defer func(outer []string) { t.expanding = outer }(t.expanding)
	t.expanding = nil
	switch name, _ := kind.(string); name {
	case "string", "number", "boolean", "null":
		return name
	case "integer":
		return "number"
	case "array":
		return t.arrayType(s)
	case "object":
		return t.objectType(s, crdt)
	}
	return anyType
}

func (t *translator) arrayType(s object) string {
	prefix, _ := s["prefixItems"].([]any)
	rest := s["items"]
	if list, ok := rest.([]any); ok { // drafts before 2020
		prefix, rest = list, s["additionalItems"]
	}
	if len(prefix) == 0 {
		return arrayOf(t.typeOf(rest, nil))
	}
	required, _ := strconv.Atoi(literal(s["minItems"])) // 0 if it is absent
	items := make([]string, len(prefix))
	for i, item := range prefix {
		if items[i] = t.typeOf(item, nil); i >= required {
			items[i] += "?"
		}
	}
	return "[" + strings.Join(items, ", ") + ", ..." + arrayOf(t.typeOf(rest, nil)) + "]"
}

func (t *translator) objectType(s object, crdt *crdtNode) string {
	members := t.members(s, crdt)
	additionalType := anyType
	if s["patternProperties"] == nil {
		additionalType = t.typeOf(s["additionalProperties"], nil)
	}
	switch {
	case additionalType == neverType || t.closesObjects && namesAllFields(s):
		return block(members)
	case len(members) > 0 || crdt != nil: // an index signature also covers the named fields, and _key
		additionalType = anyType
	}
	return block(append(members, "[field: string]: "+additionalType))
}

// namesAllFields reports whether a schema lists properties, and has no keyword that allows or describes further ones.
func namesAllFields(s object) bool {
	properties, _ := s["properties"].(object)
	others := []string{"additionalProperties", "patternProperties", "unevaluatedProperties", "then", "else", "dependentSchemas", "dependencies"}
	return len(properties) > 0 && !slices.ContainsFunc(others, func(keyword string) bool { return s[keyword] != nil && s[keyword] != false })
}

// members declares the fields that an object's schema or CRDT declarations name.
func (t *translator) members(s object, crdt *crdtNode) (members []string) {
	var fields map[string]*crdtNode
	if crdt != nil {
		fields = crdt.fields
	}
	properties, _ := s["properties"].(object)
	optionalMarks := map[string]string{}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(properties)), maps.Keys(fields)) {
		optionalMarks[name] = "?"
	}
	required, _ := s["required"].([]any)
	for _, item := range required {
		if name, ok := item.(string); ok {
			optionalMarks[name] = ""
		}
	}
	for _, name := range slices.Sorted(maps.Keys(optionalMarks)) {
		property, _ := properties[name].(object)
		if text, ok := property["description"].(string); ok {
			members = append(members, comment(text))
		}
		typ := t.typeOf(properties[name], fields[name])
		if typ == anyType && properties == nil && fields[name] == nil {
			typ = "unknown" // another part of the schema may give the type, which `any` would erase
		}
		members = append(members, literal(name)+optionalMarks[name]+": "+typ)
	}
	return members
}

// aliasFor returns the alias for a pointer into the schema, and the type `any` for other references.
func (t *translator) aliasFor(ref string, crdt *crdtNode) string {
	key, target := fmt.Sprintf("%s %p", ref, crdt), resolvePointer(t.root, ref)
	name, known := t.aliasByRef[key]
	switch {
	case target == nil || known && slices.Contains(t.expanding, name): // an alias cannot be defined by itself
		return anyType
	case known:
		return name
	}
	at := len(t.aliases)
	name = fmt.Sprint("Schema", at+1)
	t.aliasByRef[key], t.aliases, t.expanding = name, append(t.aliases, ""), append(t.expanding, name)
	typ := t.typeOf(target, crdt)
	t.aliases[at], t.expanding = "\n"+comment(ref)+"\ntype "+name+" = "+typ+"\n", t.expanding[:len(t.expanding)-1]
	return name
}

// resolvePointer follows a JSON pointer such as "#/$defs/item". It returns nil if the target does not exist.
func resolvePointer(schema any, ref string) any {
	ref, err := url.PathUnescape(ref)
	steps := strings.Split(ref, "/")
	if err != nil || steps[0] != "#" {
		return nil
	}
	for _, step := range steps[1:] {
		list, _ := schema.([]any)
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(list) {
			schema = list[i]
			continue
		}
		s, _ := schema.(object)
		schema = s[strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")]
	}
	return schema
}

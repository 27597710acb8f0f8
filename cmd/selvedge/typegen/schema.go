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

// translator turns JSON Schemas into types. The target of each reference becomes an alias, which allows recursion and keeps the output
// as small as the schema.
type translator struct {
	root       any               // the schema of the present collection
	aliasByRef map[string]string // its aliases, by reference and CRDT node
	aliases    []string          // declarations
	direct     []string          // the aliases being expanded since the last object or array; TypeScript forbids a cycle among them
}

// typeOf returns the type of a schema. declared is nil unless the value is the document or has CRDT declarations.
func (t *translator) typeOf(schema any, declared *crdtNode) string {
	if declared != nil && declared.kind != "" {
		return declared.apply(t.typeOf(schema, nil))
	}
	if allowed, ok := schema.(bool); ok && !allowed {
		return neverType
	}
	s, _ := schema.(object)
	if v, ok := s["const"]; ok {
		return literal(v)
	}
	if values, ok := s["enum"].([]any); ok {
		return union(each(values, literal))
	}
	same := func(schema any) string { return t.typeOf(schema, declared) }
	all, _ := s["allOf"].([]any)
	parts := each(all, same)
	if ref, ok := s["$ref"].(string); ok {
		parts = append(parts, t.reference(ref, declared))
	}
	for _, keyword := range []string{"anyOf", "oneOf"} {
		if list, ok := s[keyword].([]any); ok {
			parts = append(parts, union(each(list, same)))
		}
	}
	kinds := kindsOf(s)
	if kinds == nil && declared != nil && intersection(slices.Clone(parts)) == anyType {
		kinds = []any{"object"}
	}
	if kinds != nil {
		parts = append(parts, union(each(kinds, func(kind any) string { return t.ofKind(kind, s, declared) })))
	}
	return intersection(parts)
}

func each(list []any, translate func(any) string) (types []string) {
	for _, item := range list {
		types = append(types, translate(item))
	}
	return types
}

// kindsOf returns the JSON types that a schema names, or else the one that its keywords are meant for.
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

func (t *translator) ofKind(kind any, s object, declared *crdtNode) string {
	defer func(outer []string) { t.direct = outer }(t.direct)
	t.direct = nil
	switch name, _ := kind.(string); name {
	case "string", "number", "boolean", "null":
		return name
	case "integer":
		return "number"
	case "array":
		return t.array(s)
	case "object":
		return t.object(s, declared)
	}
	return anyType
}

func (t *translator) array(s object) string {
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

func (t *translator) object(s object, declared *crdtNode) string {
	members := t.members(s, declared)
	others := anyType
	if s["patternProperties"] == nil {
		others = t.typeOf(s["additionalProperties"], nil)
	}
	switch {
	case others == neverType:
		return block(members)
	case len(members) > 0 || declared != nil: // an index signature also covers the named fields, and _key
		others = anyType
	}
	return block(append(members, "[field: string]: "+others))
}

// members declares the fields that an object's schema or CRDT declarations name.
func (t *translator) members(s object, declared *crdtNode) (members []string) {
	var fields map[string]*crdtNode
	if declared != nil {
		fields = declared.fields
	}
	properties, _ := s["properties"].(object)
	marks := map[string]string{}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(properties)), maps.Keys(fields)) {
		marks[name] = "?"
	}
	required, _ := s["required"].([]any)
	for _, item := range required {
		if name, ok := item.(string); ok {
			marks[name] = ""
		}
	}
	for _, name := range slices.Sorted(maps.Keys(marks)) {
		property, _ := properties[name].(object)
		if text, ok := property["description"].(string); ok {
			members = append(members, comment(text))
		}
		typ := t.typeOf(properties[name], fields[name])
		if typ == anyType && properties == nil && fields[name] == nil {
			typ = "unknown" // another part of the schema may give the type, which `any` would erase
		}
		members = append(members, literal(name)+marks[name]+": "+typ)
	}
	return members
}

// reference returns the alias for a pointer into the schema, and the type `any` for other references.
func (t *translator) reference(ref string, declared *crdtNode) string {
	key, target := fmt.Sprintf("%s %p", ref, declared), resolve(t.root, ref)
	name, known := t.aliasByRef[key]
	switch {
	case target == nil || known && slices.Contains(t.direct, name): // an alias cannot be defined by itself
		return anyType
	case known:
		return name
	}
	at := len(t.aliases)
	name = fmt.Sprint("Schema", at+1)
	t.aliasByRef[key], t.aliases, t.direct = name, append(t.aliases, ""), append(t.direct, name)
	typ := t.typeOf(target, declared)
	t.aliases[at], t.direct = "\n"+comment(ref)+"\ntype "+name+" = "+typ+"\n", t.direct[:len(t.direct)-1]
	return name
}

// resolve follows a JSON pointer in a fragment. It returns nil if there is no such place.
func resolve(schema any, ref string) any {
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

package released

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// To detect breaking changes of the HTTP API, its OpenAPI document is flattened into short strings (facts), grouped by subject. For
// example, the subject "GET /orders" could have the facts "status 200" and "query limit integer". BreakingChanges compares them with those
// recorded for an earlier release.

type object = map[string]any

// document is an OpenAPI document that is being reduced to facts.
type document struct {
	root     object
	facts    Facts
	visiting map[string]bool // references that are being followed, to end cycles
}

// OpenAPI reduces a document to Facts about its operations, parameters, bodies and replies, for comparison with an earlier
// release. It follows references, so the names of components do not matter.
func OpenAPI(text []byte) (Facts, error) {
	d := document{facts: Facts{}, visiting: map[string]bool{}}
	if err := json.Unmarshal(text, &d.root); err != nil {
		return nil, fmt.Errorf("OpenAPI document: %w", err)
	}
	for path, item := range d.resolve(d.root["paths"]) {
		for method, operation := range d.resolve(item) {
			if operation, ok := operation.(object); ok {
				d.operation(strings.ToUpper(method)+" "+path, operation, asList(d.resolve(item)["parameters"]))
			}
		}
	}
	return d.facts, nil
}

func asList(v any) []any {
	items, _ := v.([]any)
	return items
}

// resolve returns the object that a value is or refers to, and nil for other
// values.
func (d *document) resolve(v any) object {
	o, _ := v.(object)
	ref, ok := o["$ref"].(string)
	if !ok {
		return o
	}
	o = d.root
	for _, name := range strings.Split(ref, "/")[1:] {
		o = d.resolve(o[name])
	}
	return o
}

// operation adds the facts of one operation. shared has the parameters that all operations of its path take.
func (d *document) operation(name string, operation object, shared []any) {
	d.facts.add(name, fmt.Sprint("id ", operation["operationId"]))
	for _, item := range slices.Concat(shared, asList(operation["parameters"])) {
		p := d.resolve(item)
		parameter := fmt.Sprint(p["in"], " ", p["name"])
		d.addSchema(name, parameter, p["schema"], true)
		if p["required"] == true {
			d.facts.require(name, parameter)
		}
	}
	body := d.resolve(operation["requestBody"])
	if body["required"] == true {
		d.facts.require(name, "a body")
	}
	for media, content := range d.resolve(body["content"]) {
		d.addSchema(name+" takes "+media, "", d.resolve(content)["schema"], true)
	}
	for status, reply := range d.resolve(operation["responses"]) {
		d.facts.add(name, "status "+status)
		for header := range d.resolve(d.resolve(reply)["headers"]) {
			d.facts.add(name, "status "+status+" with "+header)
		}
		for media, content := range d.resolve(d.resolve(reply)["content"]) {
			d.addSchema(name+" "+status+" "+media, "", d.resolve(content)["schema"], false)
		}
	}
}

// addSchema adds the facts of the value at a path. An input may accept more types and values later. An output must keep its types,
// and the members that it always had.
func (d *document) addSchema(subject, path string, v any, input bool) {
	raw, _ := v.(object)
	if ref, ok := raw["$ref"].(string); ok {
		if d.visiting[ref] {
			return
		}
		d.visiting[ref] = true
		defer delete(d.visiting, ref)
	}
	s := d.resolve(v)
	branches := slices.Concat(asList(s["oneOf"]), asList(s["anyOf"]), asList(s["allOf"]))
	for _, branch := range branches {
		d.addSchema(subject, path, branch, input)
	}
	types := d.types(s)
	switch {
	case !input:
		d.facts.add(subject, path+" "+strings.Join(types, "|"))
	case len(branches) == 0:
		for _, t := range types {
			d.facts.add(subject, path+" "+t)
		}
		for _, allowed := range asList(s["enum"]) {
			d.facts.add(subject, fmt.Sprint(path, " may be ", allowed))
		}
	}
	if input && s["properties"] != nil {
		d.facts.add(subject+path, "object")
	}
	for _, name := range asList(s["required"]) {
		if input {
			d.facts.require(subject+path, fmt.Sprint(name))
		} else {
			d.facts.add(subject, fmt.Sprint(path, ".", name, " always"))
		}
	}
	members, _ := s["properties"].(object)
	for name, member := range members {
		d.addSchema(subject, path+"."+name, member, input)
	}
	if items, ok := s["items"].(object); ok {
		d.addSchema(subject, path+"[]", items, input)
	}
	if others, ok := s["additionalProperties"].(object); ok {
		d.addSchema(subject, path+".*", others, input)
	}
}

// types lists the types of a schema and of its branches, in order.
func (d *document) types(s object) []string {
	found := map[string]bool{}
	for _, t := range append(asList(s["type"]), s["type"]) {
		if name, ok := t.(string); ok {
			found[name] = true
		}
	}
	for _, branch := range slices.Concat(asList(s["oneOf"]), asList(s["anyOf"]), asList(s["allOf"])) {
		for _, name := range d.types(d.resolve(branch)) {
			found[name] = true
		}
	}
	if len(found) == 0 {
		return []string{"any"}
	}
	return slices.Sorted(maps.Keys(found))
}

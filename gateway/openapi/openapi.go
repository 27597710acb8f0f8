// Package openapi describes the REST surface as data: each operation once, with the shapes of what it takes and gives.
// From that come the routes of gateway/http, the OpenAPI 3.1 document, the page docs/reference/operations.md, and
// the checks of package conform. The right that an operation needs is in package api/operation.
//
// # Guarantees
//
// The document is the same at every call. Every operation in it has been answered by the server in the tests of
// gateway/http, and every successful answer there has the shape that stands here, member by member.
//
// # What is not guaranteed
//
// Shapes of refusals beyond the envelope, headers, and the bodies of multipart requests are described, not checked.
// Members may be added to objects by later versions; that is why the document leaves objects open.
//
// # Shapes
//
// Shapes are written in a notation of their own, see parse:
//
//	string integer number boolean null any    kinds; any is every value
//	"text"                                    that text alone
//	[T]  <T>  T | U  Name                     arrays, objects of any names, unions, a shape of the list of names
//	{a: T, b?: T, ...Name, ...}               objects; ? may be missing; ...Name has the members of another; ... is open
package openapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
)

// Operation is one method of one path below /_fabric/NAME/_api. It is also what the server finds requests by: see
// package gateway/http.
type Operation struct {
	// Method may be * for any. A path that ends in /... takes what is longer, too, unless another operation has its path.
	// Without a path the server finds the operation by other means.
	Method, Path string
	Also         string // further forms "METHOD PATH", separated by semicolons, that are not in the document
	Reserved     bool   // its last word is never the parameter of another operation, whatever the method
	When         string // only if this parameter is there; then it goes before the operation that has the same path
	Tag, ID      string
	Names        string // members of the body of which the first that is there names what is made, for the audit log
	Alone        bool   // makes no sense in a batch or in the background
	Hidden       bool   // is not in the document
	Summary      string
	Query        string // members of an object: the parameters behind the question mark
	Body         string // a shape, or empty
	Replies      string // "STATUS SHAPE", separated by semicolons; without a shape the reply has no JSON
	Media        string // of the replies, when it is not JSON
	BodyMedia    string // of the body, when it is not JSON

	operation.Spec // All fills it in by the ID
}

// Reply is one status of an operation.
type Reply struct {
	Status int
	Shape  *Shape // nil when the body is not JSON
}

// Each reads the replies.
func (o *Operation) Each() ([]Reply, error) {
	var out []Reply
	for _, text := range split(o.Replies, ';') {
		text = strings.TrimSpace(text)
		number, shape, _ := strings.Cut(text, " ")
		r := Reply{}
		if _, err := fmt.Sscanf(number, "%d", &r.Status); err != nil {
			return nil, fmt.Errorf("%s %s: reply %q: want a status", o.Method, o.Path, text)
		}
		if shape != "" {
			var err error
			if r.Shape, err = parse(shape); err != nil {
				return nil, fmt.Errorf("%s %s: %w", o.Method, o.Path, err)
			}
		}
		out = append(out, r)
	}
	return out, nil
}

// Takes reads the shape of the body, nil when there is none.
func (o *Operation) Takes() (*Shape, error) {
	if o.Body == "" || o.BodyMedia != "" {
		return nil, nil
	}
	return parse(o.Body)
}

// Parameters names those behind the question mark.
func (o *Operation) Parameters() (map[string]bool, error) {
	of, err := parse("{" + o.Query + "}")
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", o.Method, o.Path, err)
	}
	out := map[string]bool{}
	for _, m := range of.members {
		out[m.name] = true
	}
	for _, p := range common {
		if p.in == "query" && o.Right != operation.Public {
			out[p.name] = true
		}
	}
	return out, nil
}

// Named is the shape of a name.
func Named(name string) *Shape { return &Shape{kind: named, name: name} }

// Operations lists those of the document, in its order.
func Operations() []Operation {
	return slices.DeleteFunc(All(), func(o Operation) bool { return o.Hidden })
}

// All lists every operation that the server has.
func All() []Operation {
	var out []Operation
	for _, group := range groups {
		for _, o := range group.operations {
			o.Tag = group.tag
			if spec := operation.Find(o.ID); spec != nil {
				o.Spec = *spec
			}
			out = append(out, o)
		}
	}
	return out
}

// Synonyms are first segments of paths that drivers of other systems use, and what they mean.
func Synonyms() map[string]string {
	return map[string]string{"gharial": "graph", "aqlfunction": "c8qlfunction", "apikey": "key"}
}

// group is the operations about one thing.
type group struct {
	tag, text  string
	operations []Operation
}

// shown tells whether the document has any of them.
func (g *group) shown() bool {
	return slices.ContainsFunc(g.operations, func(o Operation) bool { return !o.Hidden })
}

// Document is the OpenAPI 3.1 document.
func Document(version string) ([]byte, error) {
	d := &document{strict: false}
	out, err := d.make(version)
	if err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(out, "", " ")
	if err != nil {
		return nil, fmt.Errorf("writing the OpenAPI document: %w", err)
	}
	return append(text, '\n'), nil
}

// Package binding declares the host API of user functions: the methods and properties that the server implements for them.
//
// A function is called with three arguments: its event, the object db, and a context with the other objects and the properties.
//
// The engine builds its JavaScript objects from these declarations, package api/functions checks
// arguments against them, and the reference page and the TypeScript types are generated from
// them.
package binding

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Parameter is a parameter of a method.
type Parameter struct {
	Name     string
	Kind     value.Kind // KindNull accepts any value
	Type     string     // in TypeScript
	Optional bool       // an object that defaults to empty
}

// Method is a host call that functions can make.
type Method struct {
	Object, Name string // as in db.get
	Params       []Parameter
	Generic      string // type parameters in TypeScript
	Returns      string // the result type in TypeScript
	ReadOnly     bool   // also set for db.query, although a query may write
	ActionOnly   bool   // it cannot be part of a transaction
	Doc          string
	// Example is an expression and Result its value as JSON. A test runs them against the
	// data on the reference page.
	Example, Result string
}

// Object is a group of methods.
type Object struct{ Name, Type, Doc string }

// Database is the object that functions get as their second argument. The other objects are
// members of the third.
const Database = "db"

// Key returns the method's name in host calls.
func (m *Method) Key() string {
	if m.Object == Database {
		return m.Name
	}
	return m.Object + "." + m.Name
}

// QualifiedName returns the method's name in JavaScript.
func (m *Method) QualifiedName() string { return m.Object + "." + m.Name }

// Objects lists the objects in the order of the reference page.
func Objects() []Object { return slices.Clone(objects) }

// Methods lists all methods, grouped by object.
func Methods() []Method { return slices.Clone(methods) }

// Find returns the method with a key, or nil.
func Find(key string) *Method {
	for i := range methods {
		if m := &methods[i]; m.Key() == key {
			found := *m
			return &found
		}
	}
	return nil
}

// Signature returns the method's name and parameters.
func (m *Method) Signature() string {
	names := make([]string, len(m.Params))
	for i, p := range m.Params {
		if names[i] = p.Name; p.Optional {
			names[i] = "[" + p.Name + "]"
		}
	}
	return m.QualifiedName() + "(" + strings.Join(names, ", ") + ")"
}

// Types returns the TypeScript declarations of the objects.
func Types() string {
	var b strings.Builder
	for _, o := range objects {
		b.WriteString("/** " + o.Doc + " */\nexport interface " + o.Type + " {\n")
		for i := range methods {
			m := &methods[i]
			if m.Object != o.Name {
				continue
			}
			params := make([]string, len(m.Params))
			for i, p := range m.Params {
				mark := ""
				if p.Optional {
					mark = "?"
				}
				params[i] = p.Name + mark + ": " + p.Type
			}
			b.WriteString("  /** " + m.Doc + " */\n  " + m.Name + m.Generic + "(" + strings.Join(params, ", ") + "): " + m.Returns + "\n")
		}
		b.WriteString("}\n\n")
	}
	b.WriteString("/** The third argument of a function. */\nexport interface Context {\n")
	for _, o := range objects[1:] {
		b.WriteString("  " + o.Name + ": " + o.Type + "\n")
	}
	for _, p := range properties {
		b.WriteString("  /** " + p.Doc + " */\n  readonly " + p.Name + ": " + p.Type + "\n")
	}
	return b.String() + "}\n"
}

// Script returns the two JavaScript arguments of the engine's prelude.js: a function that builds the
// objects from the host call, and the names of the properties.
func Script() string {
	var b strings.Builder
	b.WriteString("ask => ({")
	for _, o := range objects {
		b.WriteString(o.Name + ": {")
		for i := range methods {
			m := &methods[i]
			if m.Object != o.Name {
				continue
			}
			var params, names []string
			for _, p := range m.Params {
				names = append(names, p.Name)
				if p.Optional {
					params = append(params, p.Name+" = {}")
				} else {
					params = append(params, p.Name)
				}
			}
			b.WriteString(m.Name + ": (" + strings.Join(params, ", ") + ") => ask(" + strings.Join(append([]string{"'" + m.Key() + "'"}, names...), ", ") + "), ")
		}
		b.WriteString("}, ")
	}
	b.WriteString("}), [")
	for _, p := range properties {
		b.WriteString("'" + p.Name + "', ")
	}
	b.WriteString("]")
	return b.String()
}

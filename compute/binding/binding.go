// Package binding declares what functions can use besides their event: the methods that a host answers.
//
// The engine makes the objects of JavaScript from these declarations, package api checks arguments against them, and the reference page and the
// types for TypeScript are written from them.
package binding

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Parameter is one of a method.
type Parameter struct {
	Name     string
	Kind     value.Kind // KindNull for any
	Type     string     // in TypeScript
	Optional bool       // an object, which is empty when it is left out
}

// Method is something that a function asks its host for.
type Method struct {
	Of, Name string // as in db.get
	Params   []Parameter
	Generic  string // type parameters in TypeScript
	Gives    string // in TypeScript
	Reads    bool   // it changes nothing
	Doc      string
	// Example is an expression, and Result what it gives, as JSON. A test runs them on what the reference page says.
	Example, Result string
}

// Object has methods.
type Object struct{ Name, Type, Doc string }

// Database is the object that functions get as their second argument. The others are members of the third one.
const Database = "db"

// Key names the method in questions of functions.
func (m *Method) Key() string {
	if m.Of == Database {
		return m.Name
	}
	return m.Of + "." + m.Name
}

// Call is how a function writes it.
func (m *Method) Call() string { return m.Of + "." + m.Name }

// Objects lists the objects in the order of the reference.
func Objects() []Object { return slices.Clone(objects) }

// Methods lists all methods, those of an object one after another.
func Methods() []Method { return slices.Clone(methods) }

// Find gives the method with a key, nil when there is none.
func Find(key string) *Method {
	for i := range methods {
		if m := &methods[i]; m.Key() == key {
			found := *m
			return &found
		}
	}
	return nil
}

// Signature is a call with its parameters.
func (m *Method) Signature() string {
	names := make([]string, len(m.Params))
	for i, p := range m.Params {
		if names[i] = p.Name; p.Optional {
			names[i] = "[" + p.Name + "]"
		}
	}
	return m.Call() + "(" + strings.Join(names, ", ") + ")"
}

// Types declares the objects in TypeScript.
func Types() string {
	var b strings.Builder
	for _, o := range objects {
		b.WriteString("/** " + o.Doc + " */\nexport interface " + o.Type + " {\n")
		for i := range methods {
			m := &methods[i]
			if m.Of != o.Name {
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
			b.WriteString("  /** " + m.Doc + " */\n  " + m.Name + m.Generic + "(" + strings.Join(params, ", ") + "): " + m.Gives + "\n")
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

// Script has two arguments in JavaScript: a function that makes the objects, by their names, with what asks the host, and the names of the properties.
func Script() string {
	var b strings.Builder
	b.WriteString("ask => ({")
	for _, o := range objects {
		b.WriteString(o.Name + ": {")
		for i := range methods {
			m := &methods[i]
			if m.Of != o.Name {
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

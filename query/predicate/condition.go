package predicate

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// document is the name that a condition has for the document.
const document = "d"

// Condition is a compiled condition over a document d and over attributes of whoever asks, such as "d.owner == @user".
type Condition struct {
	text       string
	attributes []string // that it names, in order
	parts      []Part
	compiled
}

// Part is one of the conditions that AND joins, as a query may ask it.
type Part struct {
	Document *ast.Variable // what stands for it in Expr
	Expr     ast.Expr      // with a Param for each attribute, called as Parameter says
	Fields   []value.Path
}

// Parameter is the name that an attribute has in a query. No text can name it, as no name there has a dot.
func Parameter(attribute string) string { return "caller." + attribute }

// compiled is a condition over the values at some paths.
type compiled struct {
	fields  []value.Path
	extract *value.Extractor
	shape   closure.Shape
	test    closure.Test
}

// NewCondition reads a condition. It holds when it is true, and never by what is missing: a comparison with a field, a member,
// an element or a result that is missing or null is neither true nor false, and so is what NOT, AND and OR make of it.
// The same goes for a comparison between values of different types.
func NewCondition(text string) (*Condition, error) {
	e, err := parse.Expression(text, parse.Limits{Bytes: 1 << 16, Depth: 100, Chain: 500, Items: 10_000})
	if err != nil {
		return nil, err
	}
	if err := suits(text, e); err != nil {
		return nil, err
	}
	e, vars, err := resolve(text, e, []string{document})
	if err != nil {
		return nil, err
	}
	c := &Condition{text: text}
	ast.Walk(e, func(x ast.Expr) bool {
		if p, ok := x.(*ast.Param); ok && !slices.Contains(c.attributes, p.Name) {
			c.attributes = append(c.attributes, p.Name)
		}
		return true
	})
	s := strict{document: vars[0]}
	for _, conjunct := range conjuncts(e, nil) {
		part := Part{Document: vars[0], Expr: conjunct, Fields: s.paths(conjunct)}
		if filters(conjunct) { // what is missing within an expansion counts there otherwise than in a query
			part.Expr = s.when(conjunct, true)
		}
		part.Expr = ast.Rewrite(part.Expr, func(x ast.Expr) ast.Expr {
			if p, ok := x.(*ast.Param); ok {
				return &ast.Param{Pos: p.Pos, Name: Parameter(p.Name)}
			}
			return x
		})
		c.parts = append(c.parts, part)
	}
	s.typed = true // the parts need no type guards: they may be true of more documents than the condition
	return c, c.compile(vars[0], s.when(e, true))
}

// compile makes the test of an expression over a document.
func (c *compiled) compile(of *ast.Variable, e ast.Expr) error {
	p := places{document: of}
	e = p.rewrite(e)
	c.fields = p.paths
	c.extract = value.NewExtractor(c.fields...)
	compiler := &closure.Compiler{Shape: &c.shape, Slot: func(v *ast.Variable) int { return slices.Index(p.vars, v) }}
	var err error
	c.test, err = compiler.Test(e)
	return err
}

// String is the text of the condition.
func (c *Condition) String() string { return c.text }

// Attributes are the names of those that the condition asks for.
func (c *Condition) Attributes() []string { return c.attributes }

// Fields are the paths that decide; an empty one is the whole document.
func (c *Condition) Fields() []value.Path { return c.fields }

// Parts are conditions as a query may ask them: each is true of every document of which the condition holds.
func (c *Condition) Parts() []Part { return c.parts }

// Bind gives the condition with attributes. It is false when one of them is not there, or null: then it never holds.
func (c *Condition) Bind(attributes value.Value) (*Bound, bool) {
	for _, name := range c.attributes {
		if v, _ := attributes.Get(name); v.IsNull() {
			return nil, false
		}
	}
	return &Bound{of: c, attributes: attributes}, true
}

// Bound is a condition with the attributes of somebody. It may be used from many goroutines.
type Bound struct {
	of         *Condition
	attributes value.Value
	tries      sync.Pool // of *try
}

// try is what one evaluation needs.
type try struct {
	env *closure.Env
	row []value.Value
	id  []byte
}

// Condition is what was bound.
func (b *Bound) Condition() *Condition { return b.of }

func (b *Bound) begin() *try {
	if t, ok := b.tries.Get().(*try); ok {
		*t.env.Failed = nil
		return t
	}
	return &try{env: newEnv(&b.of.shape, b.attributes), row: make([]value.Value, len(b.of.fields))}
}

func (b *Bound) end(t *try) bool {
	holds := b.of.test(t.env, t.row) && *t.env.Failed == nil
	clear(t.row) // which refers to the document
	b.tries.Put(t)
	return holds
}

// Holds says whether the condition is true of a document with its system attributes. One for which it cannot be computed,
// as it takes too much memory, it is not true of.
func (b *Bound) Holds(doc value.Value) bool {
	t := b.begin()
	for i, path := range b.of.fields {
		t.row[i], _ = doc.At(path)
	}
	return b.end(t)
}

// HoldsOf is Holds for a document as it is stored: its text, and its key apart. The key is not kept.
func (b *Bound) HoldsOf(text []byte, collection string, key []byte) bool {
	t := b.begin()
	t.row = b.of.extract.Extract(text, t.row)
	for i, path := range b.of.fields {
		switch {
		case len(path) == 0:
			t.row[i] = value.Lazy(text).With("_key", value.String(string(key))).With("_id", value.String(collection+"/"+string(key)))
		case len(path) == 1 && path[0] == "_key":
			t.row[i] = value.String(unsafe.String(unsafe.SliceData(key), len(key)))
		case len(path) == 1 && path[0] == "_id":
			t.id = append(append(append(t.id[:0], collection...), '/'), key...)
			t.row[i] = value.String(unsafe.String(unsafe.SliceData(t.id), len(t.id)))
		}
	}
	return b.end(t)
}

// suits refuses what no condition may hold.
func suits(text string, e ast.Expr) (err error) {
	refuse := func(at ast.Expr, message, cure string) {
		if err == nil {
			err = parse.Fault(text, at.At(), parse.Syntax, message, cure)
		}
	}
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Ref:
			if x.Var == nil && x.Name != document && !strings.EqualFold(x.Name, "CURRENT") {
				refuse(x, fmt.Sprintf("the name %q is not known here", x.Name), fmt.Sprintf("write d.%s for a field of the document, @%s for an attribute of the caller", x.Name, x.Name))
			}
		case *ast.AttributeParam:
			refuse(x, "an attribute cannot name a field", "write the name of the field")
		case *ast.Subquery, *ast.CollectionRef:
			refuse(x, "a condition is about one document, not about a collection", "name fields of d only")
		case *ast.Literal:
			if x.Value.IsNull() {
				refuse(x, "nothing equals null in a condition, as what is missing never matches", `write HAS(d, "name") to ask whether a field is there`)
			}
		case *ast.Attribute:
			if r, ok := x.Of.(*ast.Ref); ok && r.Name == document && x.Name == "_rev" {
				refuse(x, "a revision changes with every write, so no condition may name it", "name another field")
			}
		case *ast.Call:
			f, ok := fn.Lookup(x.Name) // package check reports unknown ones
			switch {
			case x.Name == "IS_NULL":
				refuse(x, "IS_NULL() is never true in a condition, as what is missing never matches", `write NOT HAS(d, "name")`)
			case strings.HasPrefix(x.Name, "CURRENT_USER"):
				refuse(x, x.Name+"() is not known here", "write @user, or @name for another attribute of the caller")
			case ok && (!f.Deterministic || f.Reads || x.Name == "CALL" || x.Name == "APPLY"):
				refuse(x, x.Name+"() reads data or the clock, or can give another result each time", "use a function of the document and attributes alone")
			}
		}
		return err == nil
	})
	return err
}

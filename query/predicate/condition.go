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

// documentVariable is the variable name by which a condition refers to the document.
const documentVariable = "d"

// Condition is a compiled row-level security predicate over a document d and the attributes of the signed-in caller, such as
// "d.owner == @user".
type Condition struct {
	strict     ast.Expr // see Filter
	text       string
	attributes []string // in order of appearance
	parts      []Part
	ofKey      ast.Expr // the conjuncts that read only _key and _id; nil if there are none
	compiledCondition
}

// Part is one conjunct of a condition, in a form that a query can use as a filter.
type Part struct {
	Document *ast.Variable // the document's variable in Expr
	Expr     ast.Expr      // has a Param per attribute, named by Parameter
	Fields   []value.Path
}

// Parameter returns an attribute's name as a bind parameter. The dot keeps query text from naming it.
func Parameter(attribute string) string { return "caller." + attribute }

// compiledCondition is a condition over the values at some paths.
type compiledCondition struct {
	fields  []value.Path
	extract *value.Extractor
	shape   closure.Shape
	test    closure.Test
}

// NewCondition compiles a condition with three-valued logic. A comparison with a missing or
// null value, or between different types, is unknown, and NOT, AND and OR propagate that.
// The condition holds only if it is true.
func NewCondition(text string) (*Condition, error) {
	e, err := parse.Expression(text, parse.Limits{Bytes: 1 << 16, Depth: 100, Chain: 500, Items: 10_000})
	if err != nil {
		return nil, err
	}
	if err := validateCondition(text, e); err != nil {
		return nil, err
	}
	e, vars, err := resolve(text, e, []string{documentVariable})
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
	s := strictRewriter{document: vars[0]}
	for _, conjunct := range conjuncts(e, nil) {
		part := Part{Document: vars[0], Expr: conjunct, Fields: s.paths(conjunct)}
		if hasFilter(conjunct) {
			// In an array filter, such as d.items[* FILTER ...], a query treats missing values differently, so spell out the three-valued logic.
			part.Expr = s.truthTest(conjunct, true)
		}
		part.Expr = ast.Rewrite(part.Expr, func(x ast.Expr) ast.Expr {
			if p, ok := x.(*ast.Param); ok {
				return &ast.Param{Pos: p.Pos, Name: Parameter(p.Name)}
			}
			return x
		})
		c.parts = append(c.parts, part)
	}
	s.checkTypes = true // the parts need no type guards, because they may match more documents than the condition
	c.strict = s.truthTest(e, true)
	for i, conjunct := range conjuncts(e, nil) {
		if !slices.ContainsFunc(c.parts[i].Fields, IsContent) {
			c.ofKey = and(c.ofKey, s.truthTest(conjunct, true))
		}
	}
	return c, c.compile(vars[0], c.strict)
}

// compile builds the test of an expression over a document.
func (c *compiledCondition) compile(variable *ast.Variable, e ast.Expr) error {
	p := fieldVariables{document: variable}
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

// Filter returns an expression for a query that is true exactly if the condition holds. Attributes are its bind parameters.
func (c *Condition) Filter() string {
	text := "(" + ast.String(c.strict) + ")"
	for _, name := range c.attributes {
		text += " AND @" + name + " != null"
	}
	return text
}

// Attributes returns the names of the attributes that the condition uses.
func (c *Condition) Attributes() []string { return c.attributes }

// Fields returns the paths that the condition reads. An empty path is the whole document.
func (c *Condition) Fields() []value.Path { return c.fields }

// Parts returns filters that are true of every document for which the condition holds.
func (c *Condition) Parts() []Part { return c.parts }

// Bind supplies the attributes. It returns false if one is missing or null, since the
// condition then never holds.
func (c *Condition) Bind(attributes value.Value) (*Bound, bool) {
	for _, name := range c.attributes {
		if v, _ := attributes.Get(name); v.IsNull() {
			return nil, false
		}
	}
	return &Bound{condition: c, attributes: attributes}, true
}

// Bound is a condition with one caller's attributes. It is safe for concurrent use.
type Bound struct {
	condition  *Condition
	attributes value.Value
	pool       sync.Pool // of *evaluation
	aligned    sync.Map  // of alignment, by layoutOf
}

// evaluation holds the buffers of one evaluation.
type evaluation struct {
	env *environment
	row []value.Value
	id  []byte
}

// Condition returns the unbound condition.
func (b *Bound) Condition() *Condition { return b.condition }

func (b *Bound) acquireEvaluation() *evaluation {
	if t, ok := b.pool.Get().(*evaluation); ok {
		return t
	}
	env := newEnvironment(&b.condition.shape, b.attributes)
	return &evaluation{env: env, row: make([]value.Value, len(b.condition.fields))}
}

func (b *Bound) evaluateAndRelease(t *evaluation) bool {
	holds := t.env.passes(b.condition.test, t.row)
	clear(t.row) // the pool must not keep the document alive
	if t.env.reset() {
		b.pool.Put(t)
	}
	return holds
}

// Holds reports whether the condition is true of a document that includes _key and _id. It
// returns false if the evaluation needs too much memory.
func (b *Bound) Holds(doc value.Value) bool {
	t := b.acquireEvaluation()
	for i, path := range b.condition.fields {
		t.row[i], _ = doc.At(path)
	}
	return b.evaluateAndRelease(t)
}

// HoldsStored is Holds for a stored document, whose key is separate from its text. It does not retain key.
func (b *Bound) HoldsStored(text []byte, collection string, key []byte) bool {
	t := b.acquireEvaluation()
	t.row = b.condition.extract.Extract(text, t.row)
	for i, path := range b.condition.fields {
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
	return b.evaluateAndRelease(t)
}

// IsContent reports whether a path reads more of a document than its key.
func IsContent(path value.Path) bool { return len(path) == 0 || path[0] != "_key" && path[0] != "_id" }

// ExcludesKey reports whether the key alone shows that the condition does not hold. It compiles on each call.
func (b *Bound) ExcludesKey(collection, key string) bool {
	c, ofKey := b.condition, Bound{condition: new(Condition), attributes: b.attributes}
	if c.ofKey == nil || ofKey.condition.compile(c.parts[0].Document, c.ofKey) != nil {
		return false
	}
	return !ofKey.HoldsStored([]byte("{}"), collection, []byte(key))
}

// validateCondition refuses the constructs that a condition may not contain.
func validateCondition(text string, e ast.Expr) (err error) {
	refuse := func(at ast.Expr, message, hint string) {
		if err == nil {
			err = parse.Fault(text, at.At(), parse.Syntax, message, hint)
		}
	}
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Ref:
			if x.Var == nil && x.Name != documentVariable && !strings.EqualFold(x.Name, "CURRENT") {
				refuse(x, fmt.Sprintf("the name %q is not known here", x.Name), fmt.Sprintf("write d.%s for a field of the document, @%s for an attribute of the caller", x.Name, x.Name))
			}
		case *ast.AttributeParam:
			refuse(x, "an attribute cannot name a field", "write the name of the field")
		case *ast.Subquery, *ast.CollectionRef:
			refuse(x, "a condition is about one document, not about a collection", "name fields of d only")
		case *ast.Literal:
			if x.Value.IsNull() {
				refuse(x, "nothing equals null in a condition, because a missing value never matches", `write HAS(d, "name") to ask whether a field is there`)
			}
		case *ast.Attribute:
			if r, ok := x.Of.(*ast.Ref); ok && r.Name == documentVariable && x.Name == "_rev" {
				refuse(x, "a revision changes with every write, so no condition may name it", "name another field")
			}
		case *ast.Call:
			f, ok := fn.Lookup(x.Name) // package check reports unknown ones
			switch {
			case x.Name == "IS_NULL":
				refuse(x, "IS_NULL() is never true in a condition, because a missing value never matches", `write NOT HAS(d, "name")`)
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

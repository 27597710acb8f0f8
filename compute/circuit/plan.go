package circuit

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// ReasonSearch is why no query with a text or vector search has a circuit.
const ReasonSearch = "it searches an index, and any write can change all scores"

// Plan is a query compiled for incremental view maintenance: changes to documents flow through a chain of operators, such as joins and
// aggregations, which update the result without rerunning the query. A Circuit is a running instance of a plan, and holds the operators'
// state. A Plan is immutable, so circuits may share it.
type Plan struct {
	Collections []string // the distinct collections that the query reads

	shape   closure.Shape
	sources []*source // the first one begins the chain, and each other one is the right side of a join
	stages  []stage
}

// stage is a stateful operator with its segment: the stateless operations that follow it.
type stage struct {
	operator operator
	segment  *segment
}

type operator interface {
	// connect returns the input of the operator in a circuit.
	connect(c *Circuit, next receiver) receiver
}

// CompileText is Compile for the text of a query and an object with its parameters. See check.AlignKeys for the collections.
func CompileText(text string, bind value.Value, collections ...*rows.Collection) (plan *Plan, reason string) {
	parameters := map[string]value.Value{}
	for _, m := range bind.Members() {
		parameters[m.Name] = m.Value
	}
	checked, err := parseAndCheck(text, parameters)
	if err != nil {
		return nil, "it cannot be compiled: " + err.Error()
	}
	check.AlignKeys(checked, collections)
	return Compile(ast.RewriteBlock(checked.Query.Body, func(e ast.Expr) ast.Expr {
		if p, ok := e.(*ast.Param); ok {
			return &ast.Literal{Value: parameters[p.Name]}
		}
		return e
	}))
}

// Compile returns the plan of a checked query without parameters. If the query cannot be maintained incrementally, it returns the reason instead.
func Compile(body *ast.Block) (plan *Plan, reason string) {
	p := &planner{plan: &Plan{}, rest: flatten(body.Ops)}
	if p.checkIncremental(); p.reason == "" {
		p.planFirstSource()
	}
	for len(p.rest) > 0 && p.reason == "" {
		p.planNext()
	}
	if p.reason != "" {
		return nil, p.reason
	}
	return p.plan, ""
}

// flatten splits filters at AND, and inlines the internal subquery that semantic analysis (package check) adds to keep early variables
// visible after COLLECT, the query language's GROUP BY.
func flatten(ops []ast.Operation) (flat []ast.Operation) {
	for _, o := range ops {
		switch o := o.(type) {
		case *ast.For:
			if nested, ok := o.In.(*ast.Subquery); ok && o.Var.Internal {
				return append(flat, flatten(nested.Body.Ops)...)
			}
		case *ast.Filter:
			if and, ok := o.Cond.(*ast.Binary); ok && and.Op == ast.OpAnd {
				flat = append(flat, flatten([]ast.Operation{&ast.Filter{Cond: and.L}, &ast.Filter{Cond: and.R}})...)
				continue
			}
		}
		flat = append(flat, o)
	}
	return flat
}

// collectionOf returns the collection that an operation loops over, or "".
func collectionOf(o ast.Operation) string {
	if loop, ok := o.(*ast.For); ok {
		if in, ok := loop.In.(*ast.CollectionRef); ok {
			return in.Collection.Name
		}
	}
	return ""
}

// checkIncremental refuses a query that writes, or that depends on anything but the documents of its outermost loops.
func (p *planner) checkIncremental() {
	others := slices.DeleteFunc(slices.Clone(p.rest), func(o ast.Operation) bool { return collectionOf(o) != "" })
	ast.WalkBlock(&ast.Block{Ops: others}, func(o ast.Operation) bool {
		switch o.(type) {
		case *ast.Modify, *ast.Upsert:
			p.refuse("it writes")
		case *ast.Traversal, *ast.PathSearch:
			p.refuse("it traverses edges")
		}
		return true
	}, func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Search:
			p.refuse(ReasonSearch)
		case *ast.CollectionRef:
			p.refuse("it reads " + e.Collection.Name + " in a subquery or an expression")
		case *ast.Call:
			p.checkCall(e.Name)
			p.checkAnalyzer(e)
		}
		return true
	})
}

func (p *planner) checkCall(name string) {
	switch f, known := fn.Lookup(name); {
	case !known || f.Name == fn.Script || f.Name == "CALL" || f.Name == "APPLY":
		p.refuse("it calls a function in JavaScript, or one that the data selects")
	case f.Role != 0:
		p.refuse(ReasonSearch)
	case f.Reads:
		p.refuse("it calls a function that reads other documents")
	case f.Deterministic:
	case strings.HasPrefix(f.Name, "CURRENT_"):
		p.refuse(f.Name + "() depends on the caller")
	case f.Stable: // constant within one run, but not between runs
		p.refuse("its result depends on the time")
	default:
		p.refuse(f.Name + "() has to be called in each run")
	}
}

package batched

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// Refuse returns the error for a query that batches would change, or that they cannot run.
func Refuse(format string, args ...any) error {
	return errcode.Fail(errcode.BadParameter, format, args...).WithTitle("the query cannot run in batches").
		WithHelp("Change the query, or run it as one transaction with POST /cursor.")
}

// mainLoop returns the FOR over a collection that only LETs precede, and its position. The loop is nil if there is none.
func mainLoop(ops []ast.Operation) (_ *ast.For, at int) {
	for i, o := range ops {
		if loop, ok := o.(*ast.For); ok {
			if _, ok := loop.In.(*ast.CollectionRef); ok {
				return loop, i
			}
		}
		if _, ok := o.(*ast.Let); !ok {
			break
		}
	}
	return nil, 0
}

// Over makes a query that Analyze has accepted loop over the documents of one batch. A filter on their keys would leave the planner
// free to choose an index, and so to read the whole collection for each batch.
func Over(q *check.Checked, documents []value.Value) error {
	loop, at := mainLoop(q.Query.Body.Ops)
	if loop == nil {
		return Refuse("it no longer begins with a loop over a collection")
	}
	q.Query.Body.Ops[at] = &ast.For{Pos: loop.Pos, Var: loop.Var, In: &ast.Literal{Pos: loop.Pos, Value: value.OwnItems(documents)}}
	return nil
}

// Shape is how a query uses collections.
type Shape struct {
	Source *fabric.Collection
	Local  bool // it uses a local collection
}

// Analyze refuses a query in which one batch could affect another, or which needs all rows at once. The query must have been checked
// with exact keys. f is the fabric, and not one of its regions.
func Analyze(q *check.Checked, f *fabric.Fabric) (Shape, error) {
	ops := q.Query.Body.Ops
	loop, at := mainLoop(ops)
	switch {
	case len(q.Writes) == 0:
		return Shape{}, Refuse("it writes nothing")
	case loop == nil && q.Searches:
		return Shape{}, Refuse("it must begin with FOR over a collection and without SEARCH, because keys divide it: use FILTER")
	case loop == nil:
		return Shape{}, Refuse("it must begin with FOR over a collection, whose keys divide it")
	case loop.Options != nil:
		return Shape{}, Refuse("its first FOR reads in the order of keys, and takes no OPTIONS")
	}
	a := analysis{fabric: f, loop: loop, top: ops}
	name := loop.In.(*ast.CollectionRef).Collection.Name
	var exists bool
	if a.Source, exists = f.Collection(name); !exists || a.Source.Series != nil {
		return Shape{}, Refuse("%s has no stored keys that could divide it", name)
	}
	a.use(name)
	for _, c := range q.Writes {
		a.written = append(a.written, c.Name)
		a.use(c.Name)
		if from, to := a.Source.Placement, c.Placement; (from == nil) != (to == nil) || from != nil && from.Shards != to.Shards {
			a.refuse("a batch writes the region or shard that it reads, but %s and %s are placed differently", name, c.Name)
		}
	}
	ast.WalkBlock(&ast.Block{Ops: ops[:at]}, nil, a.checkRepeatable)
	ast.WalkBlock(q.Query.Body, a.checkOperation, a.checkExpression)
	return a.Shape, a.err
}

type analysis struct {
	Shape
	fabric  *fabric.Fabric
	loop    *ast.For
	top     []ast.Operation // those outside subqueries
	written []string
	err     error // the first refusal
}

func (a *analysis) refuse(format string, args ...any) { a.err = cmp.Or(a.err, Refuse(format, args...)) }

func (a *analysis) use(name string) {
	if c, ok := a.fabric.Collection(name); ok && c.Derived {
		a.refuse("the materialized query %s could change with its writes", name)
	} else if ok && c.Local {
		a.Local = true
	}
}

func (a *analysis) read(name string) {
	if a.use(name); slices.Contains(a.written, name) {
		a.refuse("it reads %s besides its first FOR, and would see what earlier batches have written there", name)
	}
}

// checkRepeatable checks an expression before the loop, which each batch evaluates again.
func (a *analysis) checkRepeatable(e ast.Expr) bool {
	if call, ok := e.(*ast.Call); ok {
		if f, known := fn.Lookup(call.Name); !known || call.Name == fn.Script || !f.Deterministic && !f.Stable && !f.Reads {
			a.refuse("the function at line %d, column %d could give each batch another value: pass the value as a parameter", call.Pos.Line, call.Pos.Column)
		}
	}
	return true
}

func (a *analysis) checkOperation(o ast.Operation) bool {
	isTop := slices.Contains(a.top, o)
	switch o := o.(type) {
	case *ast.Sort, *ast.Limit, *ast.Collect, *ast.Window:
		if isTop {
			a.refuse("SORT, LIMIT, COLLECT and WINDOW would apply to each batch alone")
		}
	case *ast.Return:
		if isTop {
			a.refuse("the rows of a lost reply could not be returned again: leave out RETURN")
		}
	case *ast.Traversal, *ast.PathSearch:
		a.refuse("a walk in a graph could reach what earlier batches have written: join the edge collection instead")
	case *ast.Modify:
		a.checkWrite(o.Into.Name, isTop, o.Kind != ast.Insert && a.namesOwnRow(cmp.Or(o.Key, o.Doc)))
	case *ast.Upsert:
		a.checkWrite(o.Into.Name, isTop, false)
	}
	return true
}

func (a *analysis) checkWrite(collection string, isTop, ownRow bool) {
	if !isTop {
		a.refuse("it writes in a subquery: move the write into the main loop")
	} else if collection == a.Source.Name && !ownRow {
		a.refuse("later batches would read what it writes to %s: there it may only UPDATE, REPLACE or REMOVE %s or %[2]s._key", collection, a.loop.Var.Name)
	}
}

// namesOwnRow reports whether the target of a write is d, d._key or {_key: d._key, ...}, for the variable d of the main loop.
func (a *analysis) namesOwnRow(target ast.Expr) bool {
	isRow := func(e ast.Expr) bool {
		ref, ok := e.(*ast.Ref)
		return ok && ref.Var == a.loop.Var
	}
	switch e := target.(type) {
	case *ast.Attribute:
		return e.Name == "_key" && isRow(e.Of)
	case *ast.Object:
		keys := slices.DeleteFunc(slices.Clone(e.Members), func(m ast.ObjectMember) bool { return m.Computed == nil && m.Name != "_key" })
		return len(keys) == 1 && keys[0].Computed == nil && a.namesOwnRow(keys[0].Value)
	}
	return isRow(target)
}

func (a *analysis) checkExpression(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.CollectionRef:
		if a.loop.In != e {
			a.read(e.Collection.Name)
		}
	case *ast.Call:
		if f, known := fn.Lookup(e.Name); !known || !f.Reads || f.Role != 0 || len(e.Args) == 0 || e.Name == fn.Script {
			break
		} else if name := collectionOf(f, e.Args); name != "" {
			a.read(name)
		} else {
			a.refuse("%s() could read what earlier batches have written: name its collection, as in DOCUMENT(customers, key)", f.Name)
		}
	}
	return true
}

// collectionOf returns the only collection that a call can read, or "" if its text does not tell.
func collectionOf(f *fn.Function, args []ast.Expr) string {
	if f.Name == "CALL" || f.Name == "APPLY" || f.Name == "DOCUMENT" && len(args) == 1 {
		return ""
	}
	switch first := args[0].(type) {
	case *ast.CollectionRef:
		return first.Collection.Name
	case *ast.Literal:
		return first.Value.Str()
	}
	return ""
}

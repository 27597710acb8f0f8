package distribute

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/value"
)

// A geo-partitioned collection stores its rows in regions, such as "eu" and "us", and a document's key begins with its region. To send a
// query only to the regions that it needs, the planner evaluates keys and filter values in advance: CONCAT("eu:", @id) needs only "eu".
// This file does that constant folding. In the query language, LET defines a variable, FOR loops, and COLLECT is GROUP BY.

const (
	// maxSteps bounds the analysis, whose work is the product of regions, conditions and the items of lists.
	maxSteps = 30_000_000
	// maxKeyBytes bounds the arguments from which a key is computed.
	maxKeyBytes = 1024
)

// constants evaluates what is known before a query runs.
type constants struct {
	bind    map[string]value.Value     // the bind parameters
	defined map[*ast.Variable]ast.Expr // by LET, or as a group of COLLECT
	lists   map[*ast.Variable]ast.Expr // what a FOR iterates over
	steps   int
}

func (k *constants) checkStepLimit() error {
	if k.steps > maxSteps {
		return refuse("the query has too many keys and conditions to find its regions: send fewer at a time, or %s", regionHeaderHint)
	}
	return nil
}

// resolve follows variables to their definitions, and returns a literal where it can. It builds no array or object.
func (k *constants) resolve(e ast.Expr) ast.Expr {
	if k.steps++; k.steps > maxSteps {
		return e
	}
	switch x := e.(type) {
	case *ast.Param:
		return literal(k.bind[x.Name])
	case *ast.Ref:
		if definition, ok := k.defined[x.Var]; ok {
			return k.resolve(definition)
		}
	case *ast.Attribute:
		if member := k.member(x.Of, x.Name); member != nil {
			return member
		}
	case *ast.Index:
		if of, ok := k.constant(x.Of); ok {
			if at, ok := k.constant(x.Index); ok {
				return literal(operator.Index(of, at))
			}
		}
	case *ast.Call:
		return k.computeKey(x)
	}
	return e
}

func (k *constants) constant(e ast.Expr) (value.Value, bool) {
	if l, ok := k.resolve(e).(*ast.Literal); ok {
		return l.Value, true
	}
	return value.Null(), false
}

// member resolves a member of a constant or of an object literal. It returns nil for other objects.
func (k *constants) member(object ast.Expr, name string) ast.Expr {
	switch of := k.resolve(object).(type) {
	case *ast.Literal:
		return literal(operator.Attribute(of.Value, name))
	case *ast.Object:
		var found ast.Expr
		for _, m := range of.Members {
			if m.Computed != nil || m.Name == name && found != nil {
				return nil
			}
			if m.Name == name {
				found = m.Value
			}
		}
		return k.resolve(cmp.Or(found, literal(value.Null())))
	}
	return nil
}

// computeKey constant-folds the functions that queries use to build keys.
func (k *constants) computeKey(x *ast.Call) ast.Expr {
	if fn.ConvertsKeys(x.Name) {
		return k.convertKeys(x)
	}
	if x.Name != "CONCAT" && x.Name != "LOWER" && x.Name != "TO_STRING" {
		return x
	}
	args := make([]value.Value, len(x.Args))
	for i, arg := range x.Args {
		v, ok := k.constant(arg)
		if !ok || v.Kind() != value.KindString && v.Kind() != value.KindNumber || len(v.Str()) > maxKeyBytes {
			return x
		}
		args[i] = v
	}
	return literal(fn.Call(&fn.Context{}, x.Name, args))
}

// convertKeys constant-folds a conversion between the forms of sharded keys. Such a call may come from the query's text, so its result
// counts as work.
func (k *constants) convertKeys(x *ast.Call) ast.Expr {
	if x.Name == fn.KeyAs || x.Name == fn.KeyInPage {
		if bound, _ := k.constant(x.Args[1]); fn.NamesShard(bound) && (x.Name == fn.KeyInPage || isLiteralWithTruth(x.Args[2], false)) {
			return k.resolve(x.Args[0])
		}
		return x
	}
	args := make([]value.Value, len(x.Args))
	for i, arg := range x.Args {
		var known bool
		if args[i], known = k.constantOrArray(arg); !known || args[i].Memory() > maxConvertedBytes {
			return x
		}
	}
	f, _ := fn.Lookup(x.Name)
	keys := f.Eval(&fn.Context{}, args)
	k.steps += len(keys.Items())
	return literal(keys)
}

// maxConvertedBytes bounds the lists of keys that are converted in advance. Longer ones reach every shard anyway.
const maxConvertedBytes = 16 << 10

func (k *constants) constantOrArray(e ast.Expr) (value.Value, bool) {
	e = k.resolve(e)
	list, ok := e.(*ast.Array)
	if !ok {
		return k.constant(e)
	}
	items := make([]value.Value, len(list.Items))
	for i, item := range list.Items {
		if items[i], ok = k.constant(item); !ok {
			return value.Null(), false
		}
	}
	return value.OwnItems(items), true
}

// items returns the elements of a constant or of an array literal.
func (k *constants) items(e ast.Expr) (items []ast.Expr, ok bool) {
	switch list := k.resolve(e).(type) {
	case *ast.Array:
		items, ok = slices.Clone(list.Items), true
	case *ast.Literal:
		for _, v := range list.Value.Items() {
			items = append(items, literal(v))
		}
		ok = list.Value.Kind() == value.KindArray
	}
	k.steps += len(items)
	return items, ok && k.steps <= maxSteps
}

// sources returns the variables that an expression depends on, also through definitions, in the order of their first use.
func (k *constants) sources(e ast.Expr) (found []*ast.Variable) {
	seen := ast.Set{}
	var visit func(ast.Expr) bool
	visit = func(x ast.Expr) bool {
		k.steps++
		if r, ok := x.(*ast.Ref); ok && !seen.Has(r.Var) {
			seen.Add(r.Var)
			found = append(found, r.Var)
			ast.Walk(k.defined[r.Var], visit)
		}
		return k.steps <= maxSteps
	}
	ast.Walk(e, visit)
	return found
}

// withBinding runs do while the variable of a loop stands for one item.
func (k *constants) withBinding(v *ast.Variable, item ast.Expr, do func()) {
	k.defined[v] = item
	do()
	delete(k.defined, v)
}

// eachBinding runs do for each item of the first known list that e depends on, or once if there is none.
func (k *constants) eachBinding(e ast.Expr, do func()) {
	for _, v := range k.sources(e) {
		if items, _ := k.items(k.lists[v]); len(items) > 0 && k.defined[v] == nil {
			for _, item := range items {
				k.withBinding(v, item, do)
			}
			return
		}
	}
	do()
}

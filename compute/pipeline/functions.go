package pipeline

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// Function describes a built-in function of pipeline programs (streaming SQL). Each is a macro that expands to an expression of
// C8QL, the query language. Both the compiler (checker) and the reference documentation use these descriptions.
type Function struct {
	Family string // the namespace, as in str:concat; empty for the core functions
	Name   string
	Params string // comma-separated names; [x] is optional and defaults to null, x... is variadic
	Doc    string
	// Definition defines the function in C8QL. Parameters appear there as @name, and a variadic one as an array whose alternate elements are
	// @even and @odd. A bare name is a C8QL function with the same arguments. Lookup says what the functions do with null.
	Definition string
	// Example is a call, and Result its result as JSON.
	Example, Result string
}

// Functions lists all functions by family.
func Functions() []Function {
	all := slices.Concat(functions, addedFunctions, workerFunctions)
	slices.SortStableFunc(all, func(a, b Function) int {
		return strings.Compare(strings.ToLower(a.qualifiedName()), strings.ToLower(b.qualifiedName()))
	})
	return all
}

func (f *Function) qualifiedName() string {
	if f.Family == "" {
		return f.Name
	}
	return f.Family + ":" + f.Name
}

// Signature is the call with its parameters.
func (f *Function) Signature() string { return f.qualifiedName() + "(" + f.Params + ")" }

func (f *Function) params() []string {
	if f.Params == "" {
		return nil
	}
	return strings.Split(f.Params, ", ")
}

// arity returns the minimum and maximum number of arguments. The maximum is -1 for a variadic function.
func (f *Function) arity() (minArgs, maxArgs int) {
	for _, p := range f.params() {
		if strings.HasSuffix(p, "...") {
			return minArgs + 1, -1
		}
		if maxArgs++; p[0] != '[' {
			minArgs++
		}
	}
	return minArgs, maxArgs
}

// expandCall returns the C8QL expression for a call.
func (f *Function) expandCall(pos ast.Pos, args []ast.Expr) ast.Expr {
	bindings := map[string]ast.Expr{}
	for i, p := range f.params() {
		name := strings.Trim(p, "[].")
		switch {
		case strings.HasSuffix(p, "..."):
			bindings[name] = &ast.Array{Pos: pos, Items: args[i:]}
			alternating := [2]*ast.Array{{Pos: pos}, {Pos: pos}}
			for k, arg := range args[i:] {
				alternating[k%2].Items = append(alternating[k%2].Items, arg)
			}
			bindings["even"], bindings["odd"] = alternating[0], alternating[1]
		case i < len(args) && name == "path":
			bindings[name] = pathExpr(pos, args[i])
		case i < len(args):
			bindings[name] = args[i]
		default:
			bindings[name] = &ast.Literal{Pos: pos, Value: value.Null()}
		}
	}
	if isLetter(f.Definition[0]) && !strings.Contains(f.Definition, "(") {
		return &ast.Call{Pos: pos, Name: f.Definition, Args: args}
	}
	return expand(f.Definition, pos, bindings)
}

// expand parses a C8QL expression and substitutes the given expressions for its parameters.
func expand(text string, pos ast.Pos, bindings map[string]ast.Expr) ast.Expr {
	body, err := parse.Expression(text, parse.Limits{})
	if err != nil {
		return &ast.Literal{Pos: pos, Value: value.Null()} // a test checks that all definitions parse
	}
	return ast.Rewrite(body, func(e ast.Expr) ast.Expr {
		if p, ok := e.(*ast.Param); ok {
			return bindings[p.Name]
		}
		return e
	})
}

// pathExpr returns an expression for the names and indexes of a path such as $.a[0].b. It splits a literal at compile time only if that is $
// or has an index. Other literals must still be split at run time: a window finds its stored state by the text of its expanded keys and
// aggregates (flow.Plan), so that text must not change between releases.
func pathExpr(pos ast.Pos, e ast.Expr) ast.Expr {
	text, constant := stringLiteral(e)
	if text == "$" || strings.Contains(text, "[") {
		text = strings.TrimSuffix(text, "[*]") // all elements of a list are that list
		return &ast.Literal{Pos: pos, Value: splitPath(strings.TrimPrefix(text, "$"))}
	}
	parts := expand(computedPath, pos, map[string]ast.Expr{"path": e})
	if constant {
		return parts
	}
	return callOf(pos, pathStepsCall, parts)
}

// findFunction searches only the functions that every release supports. Those in addedFunctions need all locations to be upgraded.
func findFunction(name string, args int) *Function { return findFunctionIn(functions, name, args) }

// findFunctionIn looks a function up by name. It ignores case except in unit conversions, where Mm is not mm. The number of
// arguments selects among overloads.
func findFunctionIn(table []Function, name string, args int) (found *Function) {
	for i := range table {
		f := &table[i]
		if !strings.EqualFold(f.qualifiedName(), name) || f.Family == conversionFamily && !strings.HasSuffix(name, f.Name) {
			continue
		}
		if f.acceptsArgCount(args) {
			return f
		}
		found = cmp.Or(found, f)
	}
	return found
}

// acceptsArgCount reports whether the function exists and accepts a number of arguments.
func (f *Function) acceptsArgCount(args int) bool {
	if f == nil {
		return false
	}
	minArgs, maxArgs := f.arity()
	return args >= minArgs && (maxArgs < 0 || args <= maxArgs)
}

// lookupFunction returns the function of a call. Version 2 of the pipeline language redefines some functions, and those take
// precedence there. If there is no such function, it records an error and returns nil.
func (c *checker) lookupFunction(e *ast.Call) *Function {
	n := len(e.Args)
	if e.Name == alignedStart.Name && n == 2 {
		return &alignedStart
	}
	if f := findFunctionIn(referenceFunctions, e.Name, n); c.ReferenceRules && f.acceptsArgCount(n) {
		return f
	}
	if f := findFunctionIn(language2Functions, e.Name, n); c.Language == 2 && f.acceptsArgCount(n) {
		c.recordDifference(f.qualifiedName() + "() can have other results")
		return f
	}
	original := findFunction(e.Name, n)
	if original.acceptsArgCount(n) {
		return original
	}
	added := cmp.Or(findFunctionIn(addedFunctions, e.Name, n), findFunctionIn(aggregationFunctions, e.Name, n))
	if added.acceptsArgCount(n) {
		return added
	}
	newest := findFunctionIn(workerFunctions, e.Name, n)
	if newest.acceptsArgCount(n) {
		c.NeedsWorkers = true
		return newest
	}
	if f := cmp.Or(original, added, newest); f != nil {
		c.fail(e.Pos.Offset, f.qualifiedName()+"() has the wrong number of arguments", "write "+f.Signature())
	} else if c.err == nil { // only the first error is reported, and a suggestion is costly
		c.fail(e.Pos.Offset, "unknown function "+abbreviate(e.Name)+"()", cmp.Or(refusedFunctionHint(e.Name), processorHint(e.Name), suggestFunction(e.Name)))
	}
	return nil
}

// suggestFunction names the functions that the author may have meant.
func suggestFunction(name string) string {
	if other := foreignFunctions[strings.ToLower(name)]; other != "" {
		return "write " + other + "()"
	}
	family, _, hasFamily := strings.Cut(name, ":")
	calls, inFamily := map[string][]string{}, []string(nil) // calls is keyed by the name without its family
	for _, call := range allFunctionNames() {
		short := shortName(call)
		calls[short] = append(calls[short], call+"()")
		if hasFamily && len(call) > len(family) && strings.EqualFold(call[:len(family)+1], family+":") {
			inFamily = append(inFamily, call+"()")
		}
	}
	short := shortName(name)
	if calls[short] == nil {
		short = parse.Nearest(short, slices.Sorted(maps.Keys(calls)))
	}
	switch {
	case short != "":
		return "did you mean " + strings.Join(calls[short], " or ") + "?"
	case len(inFamily) > 0:
		return "known are " + shortenedList(inFamily)
	}
	return "docs/reference/pipelines.md lists the functions"
}

func shortName(call string) string {
	return strings.ToLower(call[strings.LastIndexByte(call, ':')+1:])
}

// allFunctionNames names the functions and aggregates as programs call them.
func allFunctionNames() (out []string) {
	for _, f := range Functions() {
		out = append(out, f.qualifiedName())
	}
	out = slices.Compact(out)
	for _, t := range Aggregates() {
		call, _, _ := strings.Cut(t.signature, "(")
		out = append(out, call)
	}
	return out
}

// Aggregate is an aggregate function over the rows of a window. Error messages call it a total.
type Aggregate struct {
	Name, Doc string
	signature string
	args      int
	// kind is the AggregateCall.Kind that it uses, if that differs from its name. expression is a C8QL expression that computes
	// the result from @total and from the second argument, @other.
	kind, expression string
	defaultArgument  string // the default of an optional second argument
	// Example is a call over four rows, in which v is 3, 1, 2 and 2, and Result is its result as JSON.
	Example, Result string
}

// Aggregates lists the aggregates by name.
func Aggregates() []Aggregate {
	var out []Aggregate
	for name, t := range aggregateTable {
		t.Name = name
		out = append(out, t)
	}
	slices.SortFunc(out, func(a, b Aggregate) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Signature is the call with its parameters.
func (a *Aggregate) Signature() string { return a.signature }

var aggregateTable = map[string]Aggregate{
	"count":           {signature: "count([value])", Doc: "How many rows there are. With a value: how many have one that is not null.", Example: `count()`, Result: `4`},
	"sum":             {signature: "sum(number)", args: 1, Doc: "The sum. Whole numbers are added exactly.", Example: `sum(v)`, Result: `8`},
	"avg":             {signature: "avg(number)", args: 1, Doc: "The mean.", Example: `avg(v)`, Result: `2`},
	"min":             {signature: "min(value)", args: 1, Doc: "The least value.", Example: `min(v)`, Result: `1`},
	"max":             {signature: "max(value)", args: 1, Doc: "The greatest value.", Example: `max(v)`, Result: `3`},
	"stddev":          {signature: "stdDev(number)", args: 1, Doc: "The standard deviation of all rows.", Example: `stdDev(v) > 0.7`, Result: `true`},
	"distinctcount":   {signature: "distinctCount(value)", args: 1, Doc: "The number of distinct values.", Example: `distinctCount(v)`, Result: `3`},
	"first":           {signature: "first(value)", args: 1, Doc: "The value of the row that came first.", Example: `first(v)`, Result: `3`},
	"last":            {signature: "last(value)", args: 1, Doc: "The value of the row that came last. Selecting a field that is not in GROUP BY gives the same.", Example: `last(v)`, Result: `2`},
	"list:collect":    {signature: "list:collect(value, [distinct])", args: 1, kind: "collect", Doc: "A list of the values, in the order in which the rows came. With true, each value comes once.", Example: `list:collect(v)`, Result: `[3,1,2,2]`},
	"json:group":      {signature: "json:group(value)", args: 1, kind: "collect", Doc: "The same as list:collect.", Example: `json:group(v)`, Result: `[3,1,2,2]`},
	"str:groupconcat": {signature: "str:groupConcat(value, [separator])", args: 2, defaultArgument: ",", kind: "collect", expression: "CONCAT_SEPARATOR(@other, @total)", Doc: "The values as one text, with a separator between them.", Example: `str:groupConcat(v, '-')`, Result: `"3-1-2-2"`},
	"math:percentile": {signature: "math:percentile(number, percent)", args: 2, kind: "collect", expression: "PERCENTILE(@total, @other)", Doc: "The percentile. The window keeps all values.", Example: `math:percentile(v, 50)`, Result: `2`},
	"unionset":        {signature: "unionSet(list)", args: 1, kind: "union", Doc: "The distinct elements of all lists.", Example: `unionSet(createSet(v, 9))`, Result: `[1,2,3,9]`},
}

// result returns the expression that computes the aggregate's result from its accumulated value, total. The further arguments are resolved
// in the scope of SELECT.
func (a *Aggregate) result(pos ast.Pos, total ast.Expr, args []ast.Expr, resolve func(ast.Expr) ast.Expr) ast.Expr {
	if a.expression == "" {
		return total
	}
	other := ast.Expr(&ast.Literal{Pos: pos, Value: value.String(a.defaultArgument)})
	if len(args) > 1 {
		other = resolve(args[1])
	}
	return expand(a.expression, pos, map[string]ast.Expr{"total": total, "other": other})
}

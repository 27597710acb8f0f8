// Package materialized plans how the result of a query is maintained as documents change.
//
// A query that package circuit can compile is incremental: Rows turns the changes of its result into changes of documents. Any other query
// needs a full refresh (Plan.RefreshReason says why).
//
// # Guarantees
//
//   - Equal documents give equal rows with equal keys, at every location and for any order of changes.
//   - Sums and averages are exact: adding a number and taking it away again leaves what was there before.
//
// The package is pure.
package materialized

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
)

// Plan describes how the result of a query is maintained.
type Plan struct {
	Circuit       *circuit.Plan // nil if the query needs full refreshes
	RefreshReason string        // why it needs them
	Variant       string        // differs between circuits of one text that compare sharded keys differently
	keys          keySource
	body          *ast.Block

	Reads              []string // the collections that the text names
	ReadsAnyCollection bool     // a function such as DOCUMENT can read any collection
	Traverses          bool     // it follows edges, which can lead to any collection
	TimeDependent      bool     // the result depends on the time
	Searches           bool     // it has a text or vector search
	ReadsViews         bool     // it searches a view, whose links can change; Analyse leaves this to a caller that knows the views
}

// ReadsUnnamed reports whether the query may read collections besides Reads.
func (p *Plan) ReadsUnnamed() bool { return p.ReadsAnyCollection || p.Traverses || p.ReadsViews }

// HasSourceKeys reports whether each row has the key of its source document or group, as in a simple query (see simpleQuery). A
// full refresh would assign different keys.
func (p *Plan) HasSourceKeys() bool { return p.keys != fromResult }

// maxQueryBytes limits the text of a materialized query.
const maxQueryBytes = 64 << 10

// Analyse makes the plan of a query. It fails for queries that cannot be materialized at all. A plan that is to run needs the
// collections for check.AlignKeys.
func Analyse(text string, collections ...*rows.Collection) (*Plan, error) {
	parsed, err := parse.Query(text, parse.Limits{Bytes: maxQueryBytes})
	if err != nil {
		return nil, err
	}
	checked, err := check.Query(parsed, check.Env{})
	if err != nil {
		return nil, err
	}
	if len(checked.Params) > 0 {
		return nil, fmt.Errorf("parameter @%s: a materialized query has no parameters; write the value into its text", checked.Params[0])
	}
	p := &Plan{Reads: checked.Collections, Searches: checked.Searches, body: checked.Query.Body}
	if err := p.inspect(checked.Query.Body); err != nil {
		return nil, err
	}
	if check.AlignKeys(checked, collections); collections != nil {
		if aligned := checked.Query.String(); aligned != (&ast.Query{With: checked.Query.With, Body: p.body}).String() {
			p.Variant = hashKey(aligned)
		}
	}
	body, keys := withKeys(checked.Query.Body)
	if p.Circuit, p.RefreshReason = circuit.Compile(body); p.Circuit != nil {
		p.keys = keys
	}
	return p, nil
}

// inspect refuses writes and nondeterministic functions, and records what functions read.
func (p *Plan) inspect(b *ast.Block) error {
	var firstErr error
	refuse := func(format string, args ...any) {
		if firstErr == nil {
			firstErr = fmt.Errorf(format, args...)
		}
	}
	ast.WalkBlock(b, func(o ast.Operation) bool {
		switch o.(type) {
		case *ast.Modify, *ast.Upsert:
			refuse("a materialized query only reads, and this one writes")
		case *ast.Traversal, *ast.PathSearch:
			p.Traverses = true
		}
		return true
	}, func(e ast.Expr) bool {
		call, ok := e.(*ast.Call)
		if !ok {
			return true
		}
		f, _ := fn.Lookup(call.Name)
		switch {
		case f != nil && (f.Name == "CALL" || f.Name == "APPLY"):
			refuse("%s() selects its function at run time; call that function directly in the query", f.Name)
		case f != nil && f.Name == fn.Script:
			refuse("a materialized query cannot call functions in JavaScript: write what %s computes into the query", call.Args[0].(*ast.Literal).Value.Str())
		case f == nil || f.Deterministic || live.NamesItsSource(call, f):
		case strings.HasPrefix(f.Name, "CURRENT_"):
			refuse("%s() depends on the caller, and a materialized query has the same rows for everybody", f.Name)
		case f.Reads:
			p.ReadsAnyCollection = true
		case f.Stable: // constant within one run, but not between runs
			p.TimeDependent = true
		default:
			refuse("%s() gives another result each time, so no stored result would be up to date", f.Name)
		}
		return true
	})
	return firstErr
}

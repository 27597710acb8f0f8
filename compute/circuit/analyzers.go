package circuit

import (
	"cmp"
	"fmt"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// A circuit has only the built-in analyzers. A custom one can be replaced, and a row would then not retract what it has added.

// checkAnalyzer refuses the calls that may name a custom analyzer.
func (p *planner) checkAnalyzer(call *ast.Call) {
	mayBeCustom := call.Name == "HIGHLIGHT" && len(call.Args) > 2
	if call.Name == "TOKENS" && len(call.Args) > 1 {
		if name, ok := call.Args[1].(*ast.Literal); ok {
			_, builtin := text.Builtin(name.Value.Str())
			mayBeCustom = !builtin
		}
	}
	if mayBeCustom {
		p.refuse("it may use a custom analyzer")
	}
}

// computedAnalyzers fails a row that computes the name of a custom analyzer, for which TOKENS would otherwise give null.
type computedAnalyzers struct{ circuit *Circuit }

func (a computedAnalyzers) Analyzer(name string) (*text.Analyzer, error) {
	tokens, failure, err := a.circuit.host.Subquery(`RETURN TOKENS("", @name)`, value.Object().With("name", value.String(name)))
	if a.circuit.stop(err); tokens.IsNull() {
		return nil, cmp.Or[error](err, failure, &text.AnalyzerError{Name: name})
	}
	return nil, fmt.Errorf("an incremental query cannot compute the name of the custom analyzer %q: write it as a constant", name)
}

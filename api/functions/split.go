package functions

import (
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/rows"
)

// DefaultScheduleIn returns the ScheduleIn of a deployment that leaves it open.
func DefaultScheduleIn(e edition.Edition, schedule string) string {
	if schedule != "" && e.Has(edition.ScheduleSplit) {
		return function.Once
	}
	return ""
}

func splitWarning(name string) string {
	return name + " runs in each region or shard if it needs several, and its totals, ranks and LIMIT then cover one each: set scheduleIn to regions or once"
}

// withScheduleAdvice adds to the refusal of a scope how a schedule can run in each. A fault has only the message.
func withScheduleAdvice(err error, fn *Deployment) error {
	if fn.ScheduleIn != function.Once {
		return err
	}
	e := *api.AsError(err)
	e.Message += "; to run the schedule in each region or shard, set scheduleIn to regions"
	return &e
}

const runOnceHelp = "Otherwise deploy it as an action with `scheduleIn: once`, and write each row in a transaction of its own. That needs shards or the policy `forward`."

// checkSplit refuses a query whose answer changes because its schedule runs in each region without having asked for that.
func (r *router) checkSplit(text string, f api.QueryFootprint) error {
	if r.host.function.ScheduleIn != "" || f.Body == nil || f.Home == r.here {
		return nil
	}
	// Once a query has handed rows to the code, another scan may look for their related rows, which can be anywhere.
	rowQuery := &r.rowQuery
	if a := r.host.scopes; a != nil {
		rowQuery = &a.rowQuery
	}
	switch scans := countScans(f); {
	case scans == 0:
	case scans > 1 || !isRowByRow(f) || *rowQuery != "" && *rowQuery != text:
		r.refusal = api.Fail(api.WrongScope, "the schedule must run in each region or shard, but its queries rank, total or join rows of all: set scheduleIn to regions if each may see only its own").
			WithHelp(runOnceHelp)
	case len(f.Writes) == 0:
		*rowQuery = text
	}
	return r.refusal
}

func hasPlaced(collections []*rows.Collection, name string) bool {
	return slices.ContainsFunc(collections, func(c *rows.Collection) bool { return c.Name == name && isPlaced(c) })
}

func namesPlaced(f api.QueryFootprint, e ast.Expr) bool {
	ref, ok := e.(*ast.CollectionRef)
	return ok && hasPlaced(f.Reads, ref.Collection.Name)
}

// countScans counts the places at which a query searches a placed collection.
func countScans(f api.QueryFootprint) (scans int) {
	count := func(isScan bool) bool {
		if isScan {
			scans++
		}
		return true
	}
	ast.WalkBlock(f.Body, func(op ast.Operation) bool {
		switch op := op.(type) {
		case *ast.Upsert:
			return count(hasPlaced(f.Writes, op.Into.Name))
		case *ast.Traversal, *ast.PathSearch:
			return count(slices.ContainsFunc(f.Reads, isPlaced))
		}
		return true
	}, func(e ast.Expr) bool { return count(namesPlaced(f, e)) })
	return scans
}

// isRowByRow reports whether a query loops over a placed collection and treats each row by itself. A LIMIT without an order or an
// offset only sets the size of a batch.
func isRowByRow(f api.QueryFootprint) bool {
	var inLoop, sorted, combines bool
	for _, op := range f.Body.Ops {
		switch op := op.(type) {
		case *ast.For:
			if s, ok := op.In.(*ast.Search); ok && len(s.Links) == 1 && namesPlaced(f, s.Links[0].Collection) || namesPlaced(f, op.In) {
				inLoop, sorted, combines = true, false, false
			}
		case *ast.Sort:
			sorted = true
		case *ast.Limit:
			combines = combines || sorted || op.Offset != nil
		case *ast.Return:
			combines = combines || op.Distinct
		case *ast.Collect, *ast.Window:
			combines = true
		}
	}
	ast.WalkBlock(f.Body, nil, func(e ast.Expr) bool {
		call, ok := e.(*ast.Call)
		combines = combines || ok && (call.Name == "BM25" || call.Name == "TFIDF") // a score depends on all rows
		return !combines
	})
	return inLoop && !combines
}

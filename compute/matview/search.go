package matview

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/rows"
)

// Analyse is materialized.Analyse with the search views of a fabric, whose collections take their place in Plan.Reads.
func Analyse(f *fabric.Fabric, text string, keyed ...*rows.Collection) (*materialized.Plan, error) {
	p, err := materialized.Analyse(text, keyed...)
	if err != nil {
		return nil, err
	}
	linked, hasViews := scope.ResolveViews(f, p.Reads)
	if hasViews && !p.Searches { // while the view is dropped, the loop would pass for one over an empty collection
		return nil, errors.New("its loop over a view needs a SEARCH: add SEARCH true to read all documents")
	}
	mayBeView := func(name string) bool { return !isCollection(f, name) }
	p.Reads, p.ReadsViews = linked, p.Searches && (p.ReadsAnyCollection || slices.ContainsFunc(p.Reads, mayBeView))
	return p, nil
}

func isCollection(f *fabric.Fabric, name string) bool {
	_, exists := circuitrunner.Collection(f, name)
	return exists
}

// definitionsRead lists the system collections whose views and analyzers can change the result.
func (v *view) definitionsRead() (names []string) {
	if v.plan.ReadsViews {
		names = append(names, reserved.Views)
	}
	if live.MayUseAnalyzers(v.definition.Query) {
		names = append(names, reserved.Analyzers)
	}
	return names
}

// searchIndexesChanged reports whether an index that the query may search has changed since the last call.
func (v *view) searchIndexesChanged() bool { return v.plan.Searches && v.searched.Changed(v.fabric) }

// lacksIndex reports whether a refresh has failed for want of a search index. No change of a document announces that it is there.
func (v *view) lacksIndex(err error) bool {
	e, ok := errors.AsType[*query.Error](err)
	return ok && v.plan.Searches && (e.Number == plan.IndexBuilding || e.Number == fn.ErrorNoFulltextIndex)
}

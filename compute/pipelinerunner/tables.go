package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// maxLookupDocuments limits the documents that an index returns for one row. It is one more than a row may join, so that the
// join operator in package flow notices when its limit is exceeded.
const maxLookupDocuments = 10_001

// Tables looks up documents in the collections that a pipeline joins with its streams.
type Tables struct{ View *fabric.View }

// supportsJoin reports whether an index, once it is built, finds all documents with a value of a field.
func supportsJoin(index *fabric.Index, field string) bool {
	return !index.IsSearch() && index.Fields[0] == field && (!index.Sparse || len(index.Fields) == 1) && slices.Contains([]string{rows.Persistent, rows.Hash, rows.SkipList}, index.Type)
}

// refuseMaterialized stops a step if a materialized query has taken the name of one of its tables since the deployment, which
// refuses those. The step would join the rows of an unfinished build.
func (t Tables) refuseMaterialized(program *pipeline.Program) error {
	for _, s := range program.Streams {
		if c, ok := t.View.Collection(s.Target); ok && s.Table && c.Derived {
			return errcode.Fail(errcode.CollectionNotFound, "the table %s has been replaced by a materialized query, which a pipeline cannot use: "+
				"drop that query and create the table, or deploy the pipeline without it", errcode.Quote(s.Target))
		}
	}
	return nil
}

// Find implements flow.Step.Find. It visits the documents whose field equals want, or all documents if field is empty. indexed
// is false if no index covers the field.
func (t Tables) Find(table, field string, want value.Value, visit func(doc value.Value) bool) (indexed bool, err error) {
	visitDocument := func(d fabric.Document) bool { return visit(value.Lazy(d.AppendServed(nil))) }
	switch field {
	case "":
		return true, t.View.Each(table, "", false, visitDocument)
	case flow.KeysAfter:
		return true, t.View.Each(table, want.Str(), false, visitDocument)
	case "_key":
		keys := []string{want.Str()}
		if c, ok := t.View.Collection(table); ok {
			keys = c.Placement.WholeKeys(want.Str())
		}
		for _, key := range keys {
			if d, found, err := t.View.Get(table, key); err != nil || found && !visitDocument(d) {
				return true, err
			}
		}
		return true, nil
	}
	c, _ := t.View.Collection(table)
	for i := 0; c != nil && i < len(c.Indexes); i++ {
		index := &c.Indexes[i]
		if !index.Ready || !supportsJoin(index, field) {
			continue
		}
		found, err := t.View.Lookup(table, index.Name, []value.Value{want}, maxLookupDocuments)
		for _, d := range found {
			if !visitDocument(d) {
				break
			}
		}
		return true, err
	}
	return false, nil
}

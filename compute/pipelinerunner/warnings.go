package pipelinerunner

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Warnings reports the parts of a program that cannot work with the current contents of a fabric, and suggests what to create.
func Warnings(v *fabric.View, program *pipeline.Program) []string {
	return append(joinWarnings(v, program), sinkWarnings(v, program)...)
}

// joinWarnings warns of each join without an index whose table exceeds the scan limit, or half of it.
func joinWarnings(v *fabric.View, program *pipeline.Program) (warnings []string) {
	for _, s := range program.Streams {
		coll, exists := v.Collection(s.Target)
		if !exists {
			continue
		}
		for _, field := range s.LookupFields() {
			advice := indexAdvice(coll, field)
			scans := func(q *pipeline.Query) bool {
				return q.Join != nil && q.Join.Table == s && q.Join.Field == field && q.Join.Periods == nil
			}
			if advice == "" || !slices.ContainsFunc(program.Queries, scans) {
				continue
			}
			switch share := scanShare(v, s.Target); {
			case share > 1:
				warnings = append(warnings, fmt.Sprintf("%s is too large for a join without an index, so the rows that join it become faults: %s", s.Target, advice))
			case share > 0.5:
				warnings = append(warnings, fmt.Sprintf("%s has %d%% of the size at which a join without an index fails: %s", s.Target, int(100*share), advice))
			}
		}
	}
	return warnings
}

// indexAdvice explains how to make a join on field use an index. It returns "" if the join already uses one.
func indexAdvice(coll *fabric.Collection, field string) string {
	switch field {
	case "_key":
		return ""
	case "":
		return "add an ON condition that its _key or an indexed field equals a value of the stream"
	}
	advice := fmt.Sprintf("create one with `selvedge index create %s %s`", coll.Name, field)
	for i := range coll.Indexes {
		if index := &coll.Indexes[i]; supportsJoin(index, field) {
			if index.Ready {
				return ""
			}
			advice = "wait until the index " + index.Name + " is built"
		}
	}
	return advice
}

// scanShare returns the size of a table as a fraction of the limit for a join without an index. It stops reading at the limit.
func scanShare(v *fabric.View, table string) (share float64) {
	documents, bytes := 0, 0
	_, _ = Tables{View: v}.Find(table, "", value.Null(), func(doc value.Value) bool { // a read that only serves a warning must not fail a deployment
		documents, bytes = documents+1, bytes+doc.Memory()
		share = flow.ScanLimitFraction(documents, bytes)
		return share <= 1
	})
	return share
}

// sinkWarnings warns of sinks whose saved query is missing.
func sinkWarnings(v *fabric.View, program *pipeline.Program) (warnings []string) {
	for _, s := range program.Streams {
		if !s.Output || s.Sink.Kind != pipeline.ToQuery {
			continue
		}
		if _, found, err := v.Get(queryworker.Collection, s.Sink.Target); err == nil && !found || fabric.CodeOf(err) == fabric.CollectionNotFound {
			warnings = append(warnings, fmt.Sprintf("the saved query %s does not exist, so the rows of %s become faults: save a query under that name", s.Sink.Target, s.Name))
		}
	}
	return warnings
}

package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
)

// storesDocuments reports whether a step may add to the documents of its tenant.
// Every row that a region exports to its parent counts, and every write except a removal.
func (o *Output) storesDocuments() bool {
	return len(o.exports) > 0 || slices.ContainsFunc(o.Writes, func(w fabric.Write) bool { return w.Op != fabric.Remove })
}

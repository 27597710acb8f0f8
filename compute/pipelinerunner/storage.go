package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
)

// storesDocuments reports whether the output may increase the tenant's document storage. That is true of every write except a
// removal, and of every row that a region (child fabric) exports to its parent.
func (o *Output) storesDocuments() bool {
	return len(o.exports) > 0 || slices.ContainsFunc(o.Writes, func(w fabric.Write) bool { return w.Op != fabric.Remove })
}

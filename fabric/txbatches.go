package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
)

// A batched query (package api/batched) is a long series of transactions, each of which also advances a checkpoint.

// BatchCheckpointPrefix begins the keys of those checkpoints.
const BatchCheckpointPrefix = "batched:checkpoint:"

const applicationCollection = "_system.application"

// AsBulk makes the commit yield to interactive ones, like a chunk of an import. It reports whether those were recent, in which case
// the caller should keep the transaction small.
func (t *Tx) AsBulk() (contended bool) {
	t.bulk = true
	return t.fabric.pipeline.arbiter.Contended(t.fabric.cfg.Env.Clock.Monotonic())
}

// batchRefusal returns why Recommit refuses a batch, or "" for any other transaction. Recommit leaves out the checkpoint, so the query
// would apply the batch a second time when it resumes.
func batchRefusal(changes []codec.Change) string {
	if slices.ContainsFunc(changes, func(ch codec.Change) bool {
		return ch.Collection == applicationCollection && strings.HasPrefix(ch.Key, BatchCheckpointPrefix)
	}) {
		return "it belongs to a batched query: repeat that query with its id, which writes the batches that are missing"
	}
	return ""
}

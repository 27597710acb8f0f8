package fabric

import (
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A batched query (package api/batched) is a long series of transactions, each of which also advances a checkpoint.

// BatchCheckpointPrefix begins the keys of those checkpoints.
const BatchCheckpointPrefix = "batched:checkpoint:"

// MigrationCheckpointPrefix begins the keys of the checkpoints of migrations.
const MigrationCheckpointPrefix = "migration:"

const applicationCollection = "_system.application"

// AsBulk makes the commit yield to interactive ones, like a chunk of an import. It reports whether those were recent, in which case
// the caller should keep the transaction small.
func (t *Tx) AsBulk() (contended bool) {
	if t.bulk == nil {
		t.bulk, t.state.eager = &kv.AscendingReader{Reader: t.reader.Base(), PrefixBytes: documentKeyOffset}, true
	}
	return t.fabric.pipeline.arbiter.Contended(t.fabric.cfg.Env.Clock.Monotonic())
}

// batchRefusal returns why Recommit refuses a batch, or "" for any other transaction. A location that has repeated the batch has written
// an equal checkpoint, which is no conflict, so the batch would count twice. Outside regions, the lock of a migration conflicts instead.
func batchRefusal(changes []codec.Change) string {
	for i := range changes {
		switch ch := &changes[i]; {
		case ch.Collection != applicationCollection:
		case strings.HasPrefix(ch.Key, BatchCheckpointPrefix):
			return "it belongs to a batched query: repeat that query with its id, which writes the batches that are missing"
		case strings.HasPrefix(ch.Key, MigrationCheckpointPrefix):
			return "it belongs to a migration: apply again, which writes the batches that are missing"
		}
	}
	return ""
}

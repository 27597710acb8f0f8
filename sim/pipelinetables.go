package sim

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// pipelineTables wraps the key-value state tables of one partition of a simulated pipeline. It simulates an upgrade: replicated
// tables become available during the run, so pipelines migrate their state from one record to a table while faults are
// injected.
type pipelineTables struct {
	*fabric.Tables
	pipeline *simPipeline
	part     string
}

// Replicates turns true in the first half of a run, at a time that depends on the location. It stays false for the mutant (injected bug)
// "silent-late", which can only edit a state that is one record.
func (t pipelineTables) Replicates() bool {
	w := t.pipeline.site.w
	return w.mutant != "silent-late" && w.now >= w.cfg.Duration.Microseconds()*int64(2+(uint64(t.pipeline.site.index)+w.cfg.Seed)%4)/10
}

// Open opens a state table. Every third location gets a minimal cache, of one cell (a key and its value).
func (t pipelineTables) Open(v *fabric.View, id fabric.TableID) (*state.Table, error) {
	if kept := t.pipeline.staleTables[t.part]; kept != nil {
		delete(t.pipeline.staleTables, t.part)
		return kept, nil
	}
	table, err := t.Tables.Open(v, id)
	if err == nil && t.pipeline.site.index%3 == 2 {
		table = state.NewTable(state.NewCache(1), table.Bytes())
	}
	t.pipeline.tables[t.part] = table
	return table, err
}

// injectStaleCache injects a bug: it caches the changes of a failed commit as if they were committed, and passes the table to the
// partition's next processor.
func (k *simPipeline) injectStaleCache(part string) {
	if table := k.tables[part]; table != nil {
		table.Committed()
		k.staleTables[part] = table
	}
}

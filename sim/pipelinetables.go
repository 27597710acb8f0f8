package sim

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// pipelineTables wraps the key-value state tables of one partition of a simulated pipeline.
type pipelineTables struct {
	*fabric.Tables
	pipeline *simPipeline
	part     string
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

package flow

import "github.com/selvedge-db/selvedge/fabric/state"

const (
	memoryStateBytes = 16 << 20 // the default of Run.MaxBytes for cells in memory
	memoryCacheBytes = 16 << 10 // small, because the cells are in memory anyway
)

// New returns a run without state that keeps its cells in memory, and commits them itself after each step.
func (p *Plan) New() *Run {
	r, _ := openInMemory(&state.Memory{}, nil, p.Open) // only a stored state can be damaged
	return r
}

// NewTrial is like New, for a dry run. Its inputs become idle as soon as they are drained.
func (p *Plan) NewTrial() *Run {
	r := p.New()
	r.clocks.idleAfter = 0
	return r
}

func openInMemory(cells *state.Memory, stored []byte, open func(*state.Table, []byte) (*Run, error)) (*Run, error) {
	table := state.NewTable(state.NewCache(memoryCacheBytes), cells.Bytes())
	table.Begin(cells)
	r, err := open(table, stored)
	if err != nil {
		return nil, err
	}
	r.memory, r.MaxBytes = cells, memoryStateBytes
	return r, nil
}

func (r *Run) commitToMemory() {
	r.memory.Apply(r.table.Changes())
	r.table.Committed()
}

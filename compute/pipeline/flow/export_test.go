package flow

import (
	"bytes"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// MaxStateBytes is the limit of the runs from NewSmall.
const MaxStateBytes = 2 << 20

// NewSmall is like New, with a limit that a test can reach quickly.
func (p *Plan) NewSmall() *Run {
	r := p.New()
	r.MaxBytes = MaxStateBytes
	return r
}

// Saved is all that a location stores of a run.
type Saved struct {
	Header []byte
	Cells  []state.Cell
}

// Size returns the bytes of the header and the cells.
func (s Saved) Size() int {
	n := len(s.Header)
	for _, c := range s.Cells {
		n += len(c.Key) + len(c.Value)
	}
	return n
}

// State saves a run whose cells are in memory.
func (r *Run) State() Saved {
	r.commitToMemory()
	s := Saved{Header: r.Header()}
	_ = r.memory.Scan(nil, nil, false, func(key, value []byte) bool {
		s.Cells = append(s.Cells, state.Cell{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		return true
	})
	return s
}

func (s Saved) memory() *state.Memory {
	m := &state.Memory{}
	m.Apply(state.Changes{Cells: s.Cells, Bytes: int64(s.Size() - len(s.Header))})
	return m
}

// Resume continues a saved run of this program, as after a restart.
func (p *Plan) Resume(s Saved) (*Run, error) { return openInMemory(s.memory(), s.Header, p.Open) }

// Adopt is like Resume, for a run of a previous version of the program.
func (p *Plan) Adopt(previous *Plan, s Saved) (*Run, error) {
	return openInMemory(s.memory(), s.Header, func(table *state.Table, stored []byte) (*Run, error) { return p.OpenFrom(previous, table, stored) })
}

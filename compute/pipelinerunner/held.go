package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
)

// Holding says how the state of a pipeline keeps the values of its events.
type Holding struct {
	Delays  bool // it can emit a row for an event later, as a window does when it closes
	Forever bool // it keeps some without an end, as a running total does
}

// HoldingOf describes a stored pipeline. A program that this release cannot read may do both.
func HoldingOf(f *fabric.Fabric, name string) (h Holding, _ error) {
	d, err := Find(f, name)
	if d == nil {
		return h, err
	}
	plan, err := Compile(d.Text)
	if err != nil {
		return Holding{Delays: true, Forever: true}, nil
	}
	for _, q := range plan.Program.Queries {
		w := q.Window
		h.Delays = h.Delays || w != nil && w.Kind != pipeline.Running || q.Pattern != nil || q.StreamJoin != nil || q.Rate != nil
		h.Forever = h.Forever || w != nil && (w.Kind == pipeline.Running || w.Kind == pipeline.LastRows)
	}
	return h, nil
}

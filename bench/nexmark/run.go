package nexmark

import (
	"fmt"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// Compile prepares the pipeline.
func (q *Query) Compile() (*flow.Plan, error) {
	program, err := pipeline.Read(q.Text)
	if err == nil {
		var plan *flow.Plan
		if plan, err = flow.Compile(program); err == nil {
			return plan, nil
		}
	}
	return nil, fmt.Errorf("%s: %w", q.Name, err)
}

// Inputs returns the events of the streams that a pipeline reads. All come from one replica (Origin), and their publication
// time (At) equals their event time.
func Inputs(plan *flow.Plan, events []Event) (out []flow.Event) {
	number := map[Stream]int{}
	for i, s := range plan.Inputs {
		number[Stream(s.Name)] = i
	}
	for i := range events {
		e := &events[i]
		if input, reads := number[e.Stream]; reads {
			out = append(out, flow.Event{Input: input, Origin: 1, At: e.Time, Time: e.Time, Payload: e.JSON()})
		}
	}
	return out
}

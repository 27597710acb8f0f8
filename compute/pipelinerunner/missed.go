package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// Missed counts the messages of all inputs that retention has deleted at this location before the pipeline had processed them.
func (d *Definition) Missed(f *fabric.Fabric, plan *flow.Plan) (sum int64, err error) {
	v := f.View()
	defer closeView(v)
	counted := map[string]bool{} // several sources can read one stream
	for _, input := range plan.Inputs {
		coll, exists := v.FindStream(d.StreamName(v, input.Target))
		if !exists || coll.Stream == nil || counted[input.Target] {
			continue
		}
		counted[input.Target] = true
		if input.Target == d.SubscribedStream(plan) {
			_, n, err := outbox.CountExpired(v, stream.NewLog(f, d.StreamName(v, input.Target), ""), d.Scope.Subscription(d.Name))
			if err != nil {
				return sum, err
			}
			sum += n
			continue
		}
		n, err := v.Skipped(coll, d.id)
		if err != nil {
			return sum, err
		}
		sum += int64(n)
	}
	return sum, nil
}

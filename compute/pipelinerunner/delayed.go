package pipelinerunner

import (
	"encoding/json"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// withReleased returns the messages that a result's faults and late events index: those of the step, and then the delayed ones that it has released.
func withReleased(messages []*delivery.Message, r *flow.Result) []*delivery.Message {
	if len(r.Faults)+len(r.Late) == 0 {
		return messages
	}
	messages = slices.Clip(messages)
	for i := range r.Released {
		e := &r.Released[i]
		m := &delivery.Message{ID: subscription.ID{Index: e.Index}, Stamp: clock.Stamp{Time: clock.TimeOf(e.At) + clock.Time(e.Count), Origin: e.Origin},
			Key: e.Key, EventTime: e.Time, Payload: e.Payload, JSON: json.Valid(e.Payload)}
		if e.Depth > 0 {
			m.Properties = nextDepthProperties(e.Depth - 1)
		}
		messages = append(messages, m)
	}
	return messages
}

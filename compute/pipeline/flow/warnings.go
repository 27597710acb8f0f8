package flow

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// IdleWarnings warns if a program leaves @App:idle at 0, and a pause of a producer could therefore make its events late.
func (p *Plan) IdleWarnings() []string {
	s := p.NeedsIdle()
	if s == nil {
		return nil
	}
	return []string{"@App:idle is 0, so time goes on whenever " + s.Name + " pauses, and events with a time of their own can then be dropped as late: " +
		"write the longest pause to wait for, as in @App:idle('10 sec'), or @App:idle('0 sec') to keep this without the warning"}
}

// NeedsIdle returns an input whose pause could make its events late, or nil if there is none or the program has @App:idle.
func (p *Plan) NeedsIdle() *pipeline.Stream {
	for input, s := range p.Inputs {
		hasOwnTimes := s.Time >= 0 || s.Connector == nil && s.ChangesOf == "" && s.Topic == nil
		if !p.Program.ExplicitIdle && hasOwnTimes && p.WaitsFor(input) {
			return s
		}
	}
	return nil
}

// NeedsOnLate reports whether events can be late, and the program does not say what becomes of them.
func (p *Plan) NeedsOnLate() bool {
	for input := range p.Inputs {
		if p.Program.LateStream == "" && p.Program.OnLate == "" && p.WaitsFor(input) {
			return true
		}
	}
	return false
}

// WaitsFor reports whether a result depends on the watermark of an input.
func (p *Plan) WaitsFor(input int) bool {
	for i := range p.queries {
		if q := &p.queries[i]; q.usesEventTime() && slices.Contains(q.upstream.inputs, input) {
			return true
		}
	}
	return false
}

// StatusWarnings says what a running program gets wrong: the late events that it has dropped, and the mistakes that only stored programs can have.
func (p *Plan) StatusWarnings(counts Counts) []string {
	warnings := slices.Clone(p.Program.Mistakes)
	if counts.Late == 0 || p.Program.LateStream != "" || p.Program.OnLate == pipeline.FaultLate {
		return warnings
	}
	noun := "events"
	if counts.Late == 1 {
		noun = "event"
	}
	return append(warnings, fmt.Sprintf("its queries have dropped %d late %s: raise @App:idle if producers pause, or @App:lateness if events are out of order; "+
		"@App:late names a stream that keeps them", counts.Late, noun))
}

package pipelinerunner

import (
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
)

// noteOldEvents records for the checkpoint whether one of the next n events may lack a migration of its collection.
func (p *Processor) noteOldEvents(v *fabric.View, n int, nowMs int64) {
	for input, s := range p.program.plan.Inputs {
		form := fabric.EventFormOf(v.Ground().Schema, s.Target)
		for i := p.consumed; form != 0 && i < p.consumed+n; i++ {
			if p.events[i].Input == input && form.IsOld(p.messages[i].Properties) {
				p.cells.oldEventMs = nowMs
				return
			}
		}
	}
}

// OldEventWarnings reports events that may have lacked a migration, until the next deployment.
func (d *Definition) OldEventWarnings(s *Status) []string {
	if s.oldEventMs == 0 || s.oldEventMs < d.DeployedAt {
		return nil
	}
	return []string{fmt.Sprintf("until %s the pipeline has taken events that may have documents in the form before a migration: "+
		"check its output of that time, and deploy the pipeline again to clear this warning", time.UnixMilli(s.oldEventMs).UTC().Format(time.RFC3339))}
}

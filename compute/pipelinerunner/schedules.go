package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
)

// In a pipeline (a streaming SQL program), a trigger is a source that emits rows on a schedule. A cron schedule is "extended" if it has a
// time zone, a macro such as @daily, the full name of a day or month, or a range that wraps around. Only releases with feature.TimeZones
// can parse those.

func hasExtendedTrigger(program *pipeline.Program) bool {
	return slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Trigger != nil && s.Trigger.At.Extended() })
}

// HasExtendedSchedule reports whether a pipeline of the fabric has a trigger that needs feature.TimeZones.
func HasExtendedSchedule(f *fabric.Fabric) (bool, error) {
	all, err := List(f)
	return slices.ContainsFunc(all, func(d Definition) bool {
		program, err := pipeline.Read(d.Text)
		return err == nil && hasExtendedTrigger(program)
	}), err
}

package api

import (
	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/compute/trigger"
)

// checkSchedule validates a schedule, and sets the function's trigger to the
// stream that receives the schedule's ticks.
func checkSchedule(c *Call, d *DeployRequest) error {
	if d.Schedule == "" {
		return nil
	}
	if d.Stream != "" && d.Stream != d.Name+trigger.ScheduleSuffix {
		return Fail(BadParameter, "a function has a stream or a schedule, not both: deploy another one for the schedule")
	}
	if _, err := schedule.Parse(d.Schedule); err != nil {
		return Fail(BadParameter, "%v", err)
	}
	d.Stream = d.Name + trigger.ScheduleSuffix
	if coll, ok := c.Fabric.Collection(d.Stream); ok && (coll.Stream == nil || coll.Local) {
		return Fail(BadParameter, "the times of the function go to the stream %s, and another collection has this name: choose another name for the function", quote(d.Stream))
	}
	return nil
}

package apply

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/rows"
)

// warnOfOldEvents follows a switch. Any consumer may still get an event of the old version, from its backlog or from another location.
func (e *execution) warnOfOldEvents(finished []migration.Migration) {
	f := e.target.call.Fabric
	for _, c := range f.Schema().All() {
		isDated := c.Versions.MigratedAt != 0 && c.Versions.MigratedAt == changeset.SwitchedAt(f)
		if c.EventStream == nil || !isDated && (!lacksLevels(c) || len(finished) == 0) {
			continue
		}
		which := "in any event, because a location runs an earlier release that does not mark them"
		if isDated {
			which = fmt.Sprintf("in events whose property %s is absent or below %d", fabric.MigratedProperty, c.Versions.MigratedAt)
		}
		name, stream := "of "+c.Name, rows.EventsOf(c.Name)
		if len(finished) > 0 {
			name = finished[len(finished)-1].Name
		}
		e.warnAboutMigration(name, fmt.Sprintf("it does not change events, so %s may get documents in their old form: let them accept it %s",
			e.consumersOf(stream), which))
	}
}

// consumersOf describes the readers of a stream after the switch, and names those that this location knows.
func (e *execution) consumersOf(stream string) string {
	var names []string
	for _, c := range []*contents{e.have, e.want} {
		isStale := func(kind, name string) bool { return c == e.have && e.managed[object(kind, name)] }
		for name, fn := range c.Functions {
			if fn.Stream == stream && !isStale(kindFunction, name) {
				names = append(names, "function "+name)
			}
		}
		for name, p := range c.Pipelines {
			if compiled, err := pipelinerunner.Compile(p.Program); err == nil && pipelinerunner.Reads(compiled, stream) && !isStale(kindPipeline, name) {
				names = append(names, "pipeline "+name)
			}
		}
		for name := range c.Streams[stream].Subscriptions {
			names = append(names, "subscription "+name)
		}
	}
	if names = sortedSet(names); len(names) == 0 {
		return "the consumers of " + stream
	}
	return fmt.Sprintf("the consumers of %s (%s)", stream, strings.Join(names, ", "))
}

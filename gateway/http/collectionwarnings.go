package http

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// collectionProperties are the JSON members that have an effect when a collection is created or changed.
var collectionProperties = []string{"name", "type", "isLocal", "isSystem", "waitForSync", "allowAsync", "stream", "hasStream", "events", "keyOptions",
	"crdt", "timeseries", "schema", "restoreSchema", "consistency", "materialized", "strong", "strongConsistency", "isSpot", "invariants", "baseInvariants", "placement",
	"acrossRegions", "readOnly", "files"}

// misspeltProperties returns a warning for each member that was probably meant to have an effect. Drivers of other databases send members
// of their own, so unknown members are accepted, with a warning only if they resemble a property.
func misspeltProperties(body value.Value) (warnings []string) {
	for _, m := range body.Members() {
		switch {
		// isStream and code appear in replies, and callers send back what they have read.
		case slices.Contains(collectionProperties, m.Name), m.Name == "isStream", m.Name == "code":
		case slices.Contains([]string{"unique", "check", "reference", "increasing"}, m.Name):
			warnings = append(warnings, fmt.Sprintf(`%q has no effect here; put it into "invariants"`, m.Name))
		default:
			if similar := api.SimilarName(m.Name, collectionProperties); similar != "" {
				warnings = append(warnings, fmt.Sprintf("%q is unknown and has no effect; did you mean %q?", m.Name, similar))
			}
		}
	}
	return warnings
}

// reviewProperties returns the warnings about the members of a collection's body that have no effect, or refuses those members.
func (q *request) reviewProperties(body value.Value, misspelt []string) ([]string, error) {
	foreign, err := reviewClusterOptions(q.call.Fabric.Edition(), body)
	return append(misspelt, foreign...), cmp.Or(q.call.Refuse(edition.CollectionProperties, misspelt...), err)
}

// creationWarnings is misspeltProperties for a new collection.
func creationWarnings(body value.Value) []string {
	warnings := misspeltProperties(body)
	if readOnly, _ := body.Get("readOnly"); readOnly.Bool() {
		warnings = append(warnings, `"readOnly" has no effect on a new collection; fill it, then set the property`)
	}
	return warnings
}

// refuseViewProperties fails if a request would change another property of a materialized view. Such a view is
// presented as a collection, but only its query, the property "materialized", can change.
func (q *request) refuseViewProperties(body value.Value) error {
	c, err := q.server.service.Collection(q.ctx, &q.call, q.path.at(1))
	if err != nil || c.Upkeep == nil { // only materialized views have a maintenance status
		return err
	}
	properties := value.Object(command.PropertiesOf(&c)...)
	for _, m := range body.Members() {
		current, shown := properties.Get(m.Name)
		mayChange := m.Name == "materialized" || m.Name == "acrossRegions" || m.Name == "waitForSync"
		if shown && !m.Value.IsNull() && !mayChange && slices.Contains(collectionProperties, m.Name) && !value.Equal(m.Value, current) {
			return api.Fail(api.BadParameter, "only the query of a materialized query can change: leave out %q", m.Name)
		}
	}
	return nil
}

// warningsMember is the member of a reply for warnings, or nothing if there are none.
func warningsMember(warnings []string) []value.Member {
	if len(warnings) == 0 {
		return nil
	}
	return []value.Member{member("warnings", textArray(warnings))}
}

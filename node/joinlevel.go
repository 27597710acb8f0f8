package node

import (
	"fmt"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// joinLevel returns the feature level (cluster version; see package feature) that a location needs to join f. offered is the
// level of the joining location. Documents are scanned only for features above that level, so the result is exact only if it
// exceeds offered.
func joinLevel(f *fabric.Fabric, offered uint32) (uint32, error) {
	needed := f.JoinLevel() // covers the features in the schema and the log
	for _, stored := range []struct {
		level uint32
		inUse func(*fabric.Fabric) (bool, error)
	}{
		{feature.AssignmentMarkers, access.HasAssignmentMarkers},
		{feature.SecretEncodings, function.HasEscapedSecrets},
		// This finds JSON Schema patterns that repeat a large character class many times.
		{feature.LargeClasses, func(f *fabric.Fabric) (bool, error) { return fabric.HasLargeClasses(f.Schema().All()), nil }},
		{feature.Applications, hasApplicationCollections},
		{feature.Applications, function.HasApplicationOptions},
		{feature.Cells, pipelinerunner.NeedsCells}, // pipelines with state tables
		{feature.Webhooks, function.HasSignedRequests},
		{feature.Webhooks, pipelinerunner.HasWebhookSink},
		{feature.Applications, access.HasMembershipRoles}, // roles that look up attributes, such as the caller's teams
		{feature.Topics, access.HasTopicRoles},
		{feature.Topics, pipelinerunner.HasTopicSource},
		{feature.TimeZones, function.HasExtendedSchedule},
		{feature.TimeZones, pipelinerunner.HasExtendedSchedule},
		{feature.Functions, function.NeedsFeature}, // timers, secrets or WebAssembly
		{feature.Roles, access.HasLimitedHolders},  // users or keys with roles or grants
	} {
		if stored.level <= max(needed, offered) {
			continue
		}
		inUse, err := stored.inUse(f)
		if err != nil {
			return 0, fmt.Errorf("checking whether fabric %s has %s: %w", f.Name(), feature.Name(stored.level), err)
		}
		if inUse {
			needed = stored.level
		}
	}
	return needed, nil
}

func hasApplicationCollections(f *fabric.Fabric) (bool, error) {
	for _, name := range []string{reserved.Application, reserved.Site, reserved.EndUsers, reserved.Revocations} {
		if _, ok := f.Collection(name); ok {
			return true, nil
		}
	}
	return false, nil
}

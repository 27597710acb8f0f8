package node

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// Locations can run different releases. One that asks to join a fabric, that is, to become a replica of it, must understand all that
// the fabric stores. Each release has a feature level, like etcd's cluster version, and each constant of package feature is the level
// that introduced a feature.

// joinLevel returns the feature level that a location needs to join f. offered is the level of the joining location. Documents are
// scanned only for features above that level, so the result is exact only if it exceeds offered.
func joinLevel(f *fabric.Fabric, offered uint32) (uint32, error) {
	needed := f.JoinLevel() // covers the features in the schema and the log
	for _, stored := range []struct {
		level uint32
		inUse func(*fabric.Fabric) (bool, error)
	}{
		{feature.ReferenceWorkers, pipelinerunner.NeedsConnectors},
		{feature.ReferenceWorkers, func(f *fabric.Fabric) (bool, error) { _, ok := f.Collection(reserved.StreamTTL); return ok, nil }},
		{feature.ReferenceWorkers, pipelinerunner.NeedsWorkers},
		{feature.ReferenceWorkers, api.HasPrefixedStreams},
		{feature.ReferenceWorkers, access.HasLevelsOfOneStream},
		{feature.Sets, hasSets},
		{feature.Sets, hasReadOnlyOrCopy},
		{feature.Deploys, enduser.HasExtendedIssuers},
		{feature.Deploys, function.HasModules},
		{feature.Layouts, function.HasScheduleIn},
		{feature.Layouts, function.HasIncrements},
		{feature.Deploys, site.HasOptions},
		{feature.Layouts, pipelinerunner.SpansShards},
		{feature.Layouts, pipelinerunner.NeedsKafkaRecords},
		{feature.AssignmentMarkers, access.HasAssignmentMarkers}, // permissions that must not pass to a later fabric of the same name
		{feature.Withdrawals, access.HasWithdrawals},
		{feature.MergedDefinitions, pipelinerunner.HasMergedDefinition},
		{feature.MergedDefinitions, function.HasMergedHead},
		{feature.SecretEncodings, function.HasEscapedSecrets},
		// This finds JSON Schema patterns that repeat a large character class many times.
		{feature.LargeClasses, func(f *fabric.Fabric) (bool, error) { return fabric.HasLargeClasses(f.Schema().All()), nil }},
		{feature.Applications, hasApplicationCollections},
		{feature.Applications, function.HasApplicationOptions},
		{feature.PipelineOptions, pipelinerunner.NeedsOptions},
		{feature.PipelineOptions, pipelinerunner.HasDelayed},
		{feature.Cells, pipelinerunner.NeedsCells}, // streaming SQL jobs with newer syntax or connectors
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

func hasReadOnlyOrCopy(f *fabric.Fabric) (bool, error) {
	return slices.ContainsFunc(f.Schema().All(), func(c *fabric.Collection) bool { return c.ReadOnly && !c.Local || c.Extra[schema.ExtraCopyOf] != "" }), nil
}

// hasApplicationCollections reports whether f has an internal collection for hosting an application. reserved.Site holds its static
// website.
func hasApplicationCollections(f *fabric.Fabric) (bool, error) {
	for _, name := range []string{reserved.Application, reserved.Site, reserved.EndUsers, reserved.Revocations} {
		if _, ok := f.Collection(name); ok {
			return true, nil
		}
	}
	return false, nil
}

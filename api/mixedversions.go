package api

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// Version 0.4.0 has no catalogue, so concurrent changes of a function, pipeline or issuer can lose one of them. The deployer gets a
// warning, the locations report each collision as an event, and the conflict records keep the lost definition.

// MixedVersionWarnings returns the warnings for a deployment or drop of a function, pipeline or issuer.
func (c *Call) MixedVersionWarnings() []string {
	if !feature.Lacks(c.Fabric.FeatureLevel(), feature.Repairs) {
		return nil
	}
	return []string{"a location runs 0.4.0, so a concurrent deployment or drop of this name, or a cut, can lose a definition or its timers, and skip or repeat messages: " +
		"change it at one location while all are connected, and look for alarms in GET /mesh/events"}
}

// definitionReaders has the operation that reads the definitions in a system collection.
var definitionReaders = map[string]string{reserved.Functions: "getDeployment", reserved.FunctionCode: "getDeployment", reserved.Pipelines: "getPipeline", reserved.EndUsers: "getIssuer"}

func (c *Call) mayReadDefinitions(collection string) bool {
	operation, found := definitionReaders[collection]
	return found && c.RequireAdmin() == nil && c.Rights.AllowsOperation(operation)
}

// isDefinition is false for the secrets and the records of end users, which share those collections.
func isDefinition(collection, key string) bool {
	return !strings.HasPrefix(key, ":") && (collection != reserved.EndUsers || strings.HasPrefix(key, "issuer:"))
}

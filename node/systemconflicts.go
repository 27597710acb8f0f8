package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// warnOfSystemConflict tells of concurrent changes of one permission or definition. Those of this version merge to the safe side, but
// an earlier release may have made them, and then the later one wins. So an operator should look at the result.
func (h *hosted) warnOfSystemConflict(records []fabric.ConflictRecord) {
	kind, isAccess := "", true
	switch records[0].Collection {
	case reserved.Users:
		kind = "user"
	case reserved.APIKeys:
		kind = "API key"
	case reserved.Roles:
		kind = "role"
	case reserved.Tenants:
		kind = "tenant"
	case reserved.Graphs:
		kind, isAccess = "graph", false
	case reserved.Functions:
		kind, isAccess = "function", false
	case reserved.Pipelines:
		kind, isAccess = "pipeline", false
	case reserved.EndUsers:
		if kind, isAccess = "issuer", false; !strings.HasPrefix(records[0].Key, "issuer:") {
			return
		}
	default:
		return
	}
	var changes []string
	for _, r := range records {
		path, _ := value.ParsePath(r.Path)
		switch {
		case r.Kept.Present == r.Lost.Present && value.Equal(r.Kept.Value, r.Lost.Value):
		case strings.HasPrefix(r.Key, catalog.EntryKey("")) && (r.Path != "version" || !r.Kept.Present || !r.Lost.Present): // the rest of an entry merges
		case r.Path == "":
			changes = append(changes, "a removal and a change")
		case function.IsCollision(&r):
			changes = append(changes, "its trigger or its first deployment beside version 0.4.0, so that messages of that time may be skipped or handled twice: "+
				"compare its effects with its stream, and publish the skipped ones again")
		case !isAccess: // the text of a program can have credentials
			changes = append(changes, r.Path)
		case access.IsSetting(path):
			changes = append(changes, fmt.Sprintf("%s is %.500s and %.500s", r.Path, r.Lost.Value, r.Kept.Value))
		}
	}
	if len(changes) == 0 {
		return
	}
	name := records[0].Key
	if kind == "function" || kind == "pipeline" || kind == "issuer" {
		name, _ = catalog.CutEntryKey(strings.TrimPrefix(name, "issuer:"))
		name, _ = catalog.SplitKey(name)
	}
	warning := fmt.Sprintf("two locations have changed the %s %q at once (%s): check that it is now as you want", kind, name, strings.Join(slices.Compact(changes), "; "))
	if kind == "pipeline" && slices.Contains(changes, "created") {
		warning += "; both have created it, so messages may have been skipped or handled twice: compare its output with its input, and publish the skipped ones again"
	}
	h.warnOfDivergence(warning + recoveryAdvice(name, records))
}

// warnOfUnseenCollisions follows a snapshot. That has the result of the merges at another location, which may run 0.4.0 and report none.
func (h *hosted) warnOfUnseenCollisions() {
	exists := func(name string) bool { _, ok := h.fabric.Collection(name); return ok }
	collections := []string{reserved.Functions, reserved.Pipelines, reserved.EndUsers}
	if h.fabric.Scope.Region != "" || !feature.Lacks(h.feature(), feature.Repairs) || !slices.ContainsFunc(collections, exists) {
		return
	}
	h.warnOfDivergence("this location has copied the fabric while a location runs 0.4.0, so it cannot report concurrent deployments and drops from before the copy. " +
		"If there were any, check that those functions, pipelines and issuers exist, and compare their effects with their streams. " +
		"For a day, GET /conflicts?collection=NAME at the location that dropped one shows its definition once that is upgraded, for the names " +
		strings.Join(append(collections, reserved.FunctionCode), ", "))
}

// recoveryAdvice says how to get back what the conflicts of a definition may have lost.
func recoveryAdvice(name string, records []fabric.ConflictRecord) string {
	const lookUp = ". If it is gone, deploy it again: for a day, GET /conflicts?collection=%s at this location shows its definition"
	switch collection := records[0].Collection; collection {
	case reserved.Pipelines, reserved.EndUsers:
		return fmt.Sprintf(lookUp, collection)
	case reserved.Functions:
		if versions, created := function.ConflictingHeads(records); len(versions) > 0 {
			return fmt.Sprintf(". If it is gone, deploy it again: GET /functions/%s?version=%s shows it, "+
				"or else, for a day at this location, GET /conflicts?collection=%s its settings, and GET /conflicts?collection=%s its code. "+
				"Its timers may not fire, and are kept for 30 days: to revive them, send POST /functions/%[1]s/rollback with the version in use and \"timersOf\": %[5]s "+
				"to an upgraded location, and again if 0.4.0 deploys it later",
				name, strings.Join(versions, " or "), collection, reserved.FunctionCode, strings.ReplaceAll(fmt.Sprint(created), " ", ","))
		}
	}
	return ""
}

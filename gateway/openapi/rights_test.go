package openapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
)

func TestEveryOperationHasOnePath(t *testing.T) {
	t.Parallel()
	var withPath, withSpec []string
	for _, o := range All() {
		withPath = append(withPath, o.ID)
	}
	for _, s := range operation.All() {
		withSpec = append(withSpec, s.ID)
	}
	slices.Sort(withPath)
	if slices.Sort(withSpec); !slices.Equal(withPath, withSpec) {
		t.Errorf("operations with a path:\n%v\nin package operation:\n%v", withPath, withSpec)
	}
}

// Each operation has a known right and scope, and its path names the resource that the right applies to.
func TestRights(t *testing.T) {
	t.Parallel()
	rights := []operation.Right{operation.Public, operation.Authenticated, operation.Read, operation.Write, operation.Run, operation.Admin, operation.Root, operation.Planet}
	partial := []operation.Scope{operation.OfCollection, operation.OfWorker, operation.OfContent, operation.OfOwn}
	scopes := append([]operation.Scope{operation.OfPlanet, operation.OfTenant, operation.OfFabric}, partial...)
	for _, o := range All() {
		if !slices.Contains(rights, o.Right) || !slices.Contains(scopes, o.Scope) {
			t.Errorf("%s: right %q, scope %q", o.ID, o.Right, o.Scope)
		}
		inQuery := strings.HasPrefix(o.Query, "collection")
		if o.Scope == operation.OfCollection && !inQuery && !strings.Contains(o.Path, "{collection}") || o.Scope == operation.OfWorker && !strings.Contains(o.Path, "{name}") {
			t.Errorf("%s %s does not name the resource of its right", o.Method, o.Path)
		}
		if o.FineGrainedAccess && !slices.Contains(partial, o.Scope) {
			t.Errorf("%s: FineGrainedAccess is not valid for the scope %s", o.ID, o.Scope)
		}
	}
}

// The method and the path imply most flags, so this test notices one that a new operation forgets.
func TestFlagsAgreeWithPaths(t *testing.T) {
	t.Parallel()
	for _, o := range All() {
		changes := o.Method != "GET" && o.Method != "HEAD"
		first, _, _ := strings.Cut(strings.TrimPrefix(o.Path, "/"), "/")
		system := slices.Contains([]string{"user", "key", "token", "role", "tenant", "plan", "database", "regions"}, first)
		privileged := o.Right == operation.Admin || o.Right == operation.Root || o.Right == operation.Planet
		for flag, agrees := range map[string]bool{
			"Audit":        !changes || !privileged || o.Audit == operation.AuditAlways,
			"Publishes":    o.PublishOnly == (o.Tag == "streams" && o.Right == operation.Write || o.ID == "publishToStreamApp"),
			"Removes":      o.FreesStorage == (o.Class == operation.Writes && o.Method == "DELETE" || o.ID == "eraseSubject" || o.ID == "acknowledgeMessages" || o.Tag == "redis"),
			"Unmetered":    o.Unmetered == (o.Alone && o.Class != operation.Streams),                  // Alone: not for batches or background jobs
			"WritesSystem": o.WritesSystem == (changes && system && !o.Data && o.ID != "validateKey"), // Data: it needs the fabric's contents
		} {
			if !agrees {
				t.Errorf("%s: %s does not fit %s %s", o.ID, flag, o.Method, o.Path)
			}
		}
	}
}

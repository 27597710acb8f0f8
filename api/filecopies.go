package api

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
)

// LacksFilesWarning tells the caller of a write that has copied a document with files. It names no key, so it may leave any region.
const LacksFilesWarning = "a copy of a document lacks the bytes of its files, which go when the original is removed: upload them to the copy, or leave out _files"

// findOriginals sets Conflict.Original. No record stores it, because a write does not say what it has copied, and the key would outlive
// an erasure in another region.
func findOriginals(ctx context.Context, s *Service, c *Call, conflicts []Conflict) error {
	idOf := func(conflict *Conflict) string {
		id, _ := conflict.Lost.Value.Get("id")
		return id.Str()
	}
	owners := map[string]files.Owner{}
	for i := range conflicts {
		if conflicts[i].Reason == fabric.ReasonNotCopied {
			owners[idOf(&conflicts[i])] = files.Owner{}
		}
	}
	if len(owners) == 0 {
		return nil
	}
	for _, f := range localScopes(ctx, s, c) {
		if err := files.FindOwners(ctx, f, owners); err != nil {
			return AsError(err)
		}
	}
	for i := range conflicts {
		if o := owners[idOf(&conflicts[i])]; conflicts[i].Reason == fabric.ReasonNotCopied && o.Key != "" && c.requireFullRead(o.Collection) == nil {
			conflicts[i].Original = o.Collection + "/" + o.Key
		}
	}
	return nil
}

// localScopes returns the parent fabric and its regions, as far as this machine has them and their keys may reach the caller.
func localScopes(ctx context.Context, s *Service, c *Call) []*fabric.Fabric {
	all := []*fabric.Fabric{c.Fabric}
	if parent := parentOf(c.Fabric); parent != nil && parent != c.Fabric {
		all = append(all, parent)
	}
	regions, _ := s.Scopes.list(c.Tenant, c.FabricName) // the conflicts are listed in any case
	for _, info := range regions {
		if info.Name == c.Fabric.Scope.Region || s.Scopes.leavesRegion(c, info) || s.Scopes.InOtherSet(c, info.Name) {
			continue
		}
		if f, err := s.Regions.Open(ctx, s.Scopes.ref(c, info.Name)); err == nil {
			all = append(all, f)
		}
	}
	return all
}

package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

// checkGroup refuses a command that names a group while some location does not know groups.
func checkGroup(ctx context.Context, rows *api.PlacedRows, group string) error {
	if group == "" {
		return nil
	}
	return rows.RequireGroups(ctx)
}

// ListGroups returns a range of the names of the groups of key-values.
type ListGroups struct {
	Collection string
	Range      // without a Group
}

// Name implements Command.
func (ListGroups) Name() string { return "list-groups" }

// Address implements Command.
func (l ListGroups) Address() Address { return collectionAddress("listKeyValueGroups", l.Collection) }

// Run implements Command.
func (l ListGroups) Run(ctx context.Context, s *api.Service, c *api.Call) ([]string, error) {
	return s.KVGroups(ctx, c, l.Collection, l.Range)
}

// Split implements Splitter. A group can have entries in several regions, so only Merge can apply the offset.
func (l ListGroups) Split(rows *api.PlacedRows) ([]Part[ListGroups, []string], error) {
	l.Range = l.WithSkipped()
	return Broadcast(rows, l)
}

// Merge implements Splitter.
func (l ListGroups) Merge(rows *api.PlacedRows, parts []Part[ListGroups, []string]) ([]string, error) {
	if err := firstError(parts); err != nil {
		return nil, withRegionHelp(rows, err)
	}
	var names []string
	for i := range parts {
		names = append(names, parts[i].Result...)
	}
	return l.OfNames(names), nil
}

// Code implements Command.
func (l ListGroups) Code(c *Coder) ListGroups {
	c.String(&l.Collection)
	codeRange(c, &l.Range)
	return l
}

// CodeResult implements Command.
func (ListGroups) CodeResult(c *Coder, names *[]string) { Slice(c, names, (*Coder).String) }

// RenameGroup moves the key-values of one group into another.
type RenameGroup struct{ Collection, From, To string }

// Name implements Command.
func (RenameGroup) Name() string { return "rename-group" }

// Address implements Command.
func (r RenameGroup) Address() Address { return collectionAddress("groupKeyValues", r.Collection) }

// Run implements Command.
func (r RenameGroup) Run(ctx context.Context, s *api.Service, c *api.Call) (struct{}, error) {
	return struct{}{}, s.KVRenameGroup(ctx, c, r.Collection, r.From, r.To)
}

// Split implements Splitter.
func (r RenameGroup) Split(rows *api.PlacedRows) ([]Part[RenameGroup, struct{}], error) {
	if err := AdmitAll(rows); err != nil {
		return nil, err
	}
	return Broadcast(rows, r)
}

// Merge implements Splitter.
func (RenameGroup) Merge(_ *api.PlacedRows, parts []Part[RenameGroup, struct{}]) (struct{}, error) {
	return struct{}{}, combinedError(parts)
}

// Code implements Command.
func (r RenameGroup) Code(c *Coder) RenameGroup {
	c.Strings(&r.Collection, &r.From, &r.To)
	return r
}

// CodeResult implements Command.
func (RenameGroup) CodeResult(*Coder, *struct{}) {}

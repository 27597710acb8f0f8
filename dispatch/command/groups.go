package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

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

// Coordinate implements Coordinator. A group can have entries in several regions, so none of them can apply the offset.
func (l ListGroups) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[ListGroups, []string]) ([]string, error) {
	parts, err := readEverywhere(ctx, rows, run, ListGroups{l.Collection, l.WithSkipped()})
	if err != nil {
		return nil, err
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

// Coordinate implements Coordinator.
func (r RenameGroup) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[RenameGroup, struct{}]) (none struct{}, _ error) {
	return none, writeEverywhere(ctx, rows, run, r)
}

// Code implements Command.
func (r RenameGroup) Code(c *Coder) RenameGroup {
	c.Strings(&r.Collection, &r.From, &r.To)
	return r
}

// CodeResult implements Command.
func (RenameGroup) CodeResult(*Coder, *struct{}) {}

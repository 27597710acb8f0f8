package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/value"
)

// Level is an access level of the reference system, Subject what it is of.
type (
	Level   = access.Level
	Subject = access.Subject
)

// The kinds of things in a fabric that paths with levels name.
const (
	KindCollection = access.KindCollection
	KindStream     = access.KindStream
	KindWorker     = access.KindWorker
)

// HasLevels tells whether things of a kind have levels.
func HasLevels(kind string) bool {
	return kind == KindCollection || kind == KindStream || kind == KindWorker
}

// NamedLevel is the level on one thing; In has those on the collections of a fabric, when they were asked for.
type NamedLevel struct {
	Name  string
	Level Level
	In    []NamedLevel
}

// FabricLevels says which fabrics a user or API key may use. Full lists those out of reach as well, and collections.
func (s *Service) FabricLevels(ctx context.Context, c *Call, h Holder, full bool) ([]NamedLevel, error) {
	var out []NamedLevel
	fabrics, err := s.ListFabrics(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, f := range fabrics {
		l, err := s.Level(ctx, c, h, Subject{Fabric: f.Name})
		if err != nil && AsError(err).Code == Forbidden { // somebody else administers it
			continue
		}
		if err != nil {
			return nil, err
		}
		one := NamedLevel{Name: f.Name, Level: l}
		if full {
			if one.In, err = s.Levels(ctx, c, h, Subject{Fabric: f.Name, Kind: access.KindCollection}, true); err != nil {
				return nil, err
			}
		}
		if full || l != access.NoAccess {
			out = append(out, one)
		}
	}
	if len(out) == 0 && !s.owns(c, h) {
		return nil, s.administers(c, SystemFabric)
	}
	return out, nil
}

// Levels says which things of a kind in a fabric a user or API key may use; full lists those out of reach as well. Only
// collections can be listed.
func (s *Service) Levels(ctx context.Context, c *Call, h Holder, of Subject, full bool) ([]NamedLevel, error) {
	if _, err := s.Level(ctx, c, h, Subject{Fabric: of.Fabric}); err != nil {
		return nil, err
	}
	out := []NamedLevel{}
	if of.Kind != access.KindCollection {
		return out, nil
	}
	f, err := s.planet.Fabric(c.Tenant, of.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	rights, err := s.access.Rights(c.Identity, of.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	v := f.View()
	defer shut(v)
	for _, in := range v.Collections() {
		if hidden(in.Name) || rights.Collection(in.Name).Right() == 0 {
			continue
		}
		l, err := s.access.Level(h, Subject{Fabric: of.Fabric, Kind: of.Kind, Name: in.Name})
		if err != nil {
			return nil, AsError(err)
		}
		if full || l != access.NoAccess {
			out = append(out, NamedLevel{Name: in.Name, Level: l})
		}
	}
	return out, nil
}

// Level says what a user or API key may do with a fabric, or something in it.
func (s *Service) Level(_ context.Context, c *Call, h Holder, of Subject) (Level, error) {
	if !s.owns(c, h) {
		if err := s.administers(c, of.Fabric); err != nil {
			return "", err
		}
	}
	l, err := s.access.Level(h, of)
	if err != nil {
		return "", AsError(err)
	}
	return l, s.there(c, of)
}

// there refuses fabrics and collections that do not exist for the caller. A stream can get a level before it is created.
func (s *Service) there(c *Call, of Subject) error {
	if of.Fabric == access.Default {
		return nil
	}
	f, err := s.planet.Fabric(c.Tenant, of.Fabric)
	if err != nil {
		return AsError(err)
	}
	rights, err := s.access.Rights(c.Identity, of.Fabric)
	switch {
	case err != nil:
		return AsError(err)
	case of.Fabric != SystemFabric && rights.Nothing():
		return noFabric(of.Fabric)
	case of.Kind != access.KindCollection || of.Name == access.Default:
		return nil
	}
	if _, ok := f.Collection(of.Name); !ok || hidden(of.Name) || rights.Collection(of.Name).Right() == 0 {
		return Fail(CollectionNotFound, "%s", quote(of.Name))
	}
	return nil
}

// SetLevel gives a user or API key a level on something; an empty one takes it away, so that the default counts again.
func (s *Service) SetLevel(ctx context.Context, c *Call, h Holder, of Subject, l Level) error {
	err := s.administers(c, of.Fabric)
	if of.Fabric == access.Default {
		err = root(c)
	}
	if err != nil {
		return err
	}
	if err := s.freeing(c, h, l == ""); err != nil {
		return err
	}
	if err := s.there(c, of); err != nil {
		return err
	}
	return orNil(s.access.SetGrant(ctx, h, of, l))
}

// Billing says what a user or API key may do with bills.
func (s *Service) Billing(_ context.Context, c *Call, h Holder) (Level, error) {
	if err := s.ownOrRoot(c, h); err != nil {
		return "", err
	}
	l, err := s.access.Billing(h)
	return l, orNil(err)
}

func (s *Service) ownOrRoot(c *Call, h Holder) error {
	if s.owns(c, h) {
		return nil
	}
	return root(c)
}

// SetBilling sets what a user or API key may do with bills; an empty level takes it away.
func (s *Service) SetBilling(ctx context.Context, c *Call, h Holder, l Level) error {
	if err := root(c); err != nil {
		return err
	}
	return orNil(s.access.SetBilling(ctx, h, l))
}

// Attributes gives the attributes of a user or API key.
func (s *Service) Attributes(_ context.Context, c *Call, h Holder) (value.Value, error) {
	if err := s.ownOrRoot(c, h); err != nil {
		return value.Null(), err
	}
	all, err := s.access.Attributes(h)
	return all, orNil(err)
}

// SetAttributes sets the attributes that are given and removes those that are null. Conditions of roles go by attributes,
// so that nobody but root sets them.
func (s *Service) SetAttributes(ctx context.Context, c *Call, h Holder, attributes value.Value) (value.Value, error) {
	if err := root(c); err != nil {
		return value.Null(), err
	}
	if err := s.access.SetAttributes(ctx, h, attributes); err != nil {
		return value.Null(), AsError(err)
	}
	return s.Attributes(ctx, c, h)
}

// ClearAttributes removes all attributes of a user or API key.
func (s *Service) ClearAttributes(ctx context.Context, c *Call, h Holder) error {
	if err := root(c); err != nil {
		return err
	}
	return orNil(s.access.ClearAttributes(ctx, h))
}

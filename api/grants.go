package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Level is an access level of the compatible API. Subject is the resource that
// it applies to.
type (
	Level   = access.Level
	Subject = access.Subject
)

// These are the kinds of resources that paths with access levels can name.
const (
	KindCollection = access.KindCollection
	KindStream     = access.KindStream
	KindWorker     = access.KindWorker
)

// HasLevels reports whether resources of a kind have access levels.
func HasLevels(kind string) bool {
	return kind == KindCollection || kind == KindStream || kind == KindWorker
}

// NamedLevel is the access level to one resource. For a fabric, Collections has the levels to its collections if they were requested.
type NamedLevel struct {
	Name        string
	Level       Level
	Collections []NamedLevel
}

// FabricLevels lists the fabrics that a user or API key may use. full adds the other fabrics, and the collections.
func (s *Service) FabricLevels(ctx context.Context, c *Call, h Holder, full bool) ([]NamedLevel, error) {
	var out []NamedLevel
	fabrics, err := s.ListFabrics(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, f := range fabrics {
		l, err := s.Level(ctx, c, h, Subject{Fabric: f.Name})
		if err != nil && AsError(err).Code == Forbidden { // the caller does not administer this fabric
			continue
		}
		if err != nil {
			return nil, err
		}
		entry := NamedLevel{Name: f.Name, Level: l}
		if full {
			if entry.Collections, err = s.Levels(ctx, c, h, Subject{Fabric: f.Name, Kind: access.KindCollection}, true); err != nil {
				return nil, err
			}
		}
		if full || l != access.NoAccess {
			out = append(out, entry)
		}
	}
	if len(out) == 0 && !s.owns(c, h) {
		return nil, s.requireFabricAdmin(c, SystemFabric)
	}
	return out, nil
}

// Levels lists the resources of a kind in a fabric that a user or API key may use. full adds the others. Only collections can be listed.
func (s *Service) Levels(ctx context.Context, c *Call, h Holder, subject Subject, full bool) ([]NamedLevel, error) {
	if _, err := s.Level(ctx, c, h, Subject{Fabric: subject.Fabric}); err != nil {
		return nil, err
	}
	out := []NamedLevel{}
	if subject.Kind != access.KindCollection {
		return out, nil
	}
	f, err := s.planet.Fabric(c.Tenant, subject.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	rights, err := s.access.Rights(c.Identity, subject.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	v := f.View()
	defer shut(v)
	for _, coll := range v.Collections() {
		if reserved.Hidden(coll.Name) || rights.Collection(coll.Name).Right() == 0 {
			continue
		}
		l, err := s.access.Level(h, Subject{Fabric: subject.Fabric, Kind: subject.Kind, Name: coll.Name})
		if err != nil {
			return nil, AsError(err)
		}
		if full || l != access.NoAccess {
			out = append(out, NamedLevel{Name: coll.Name, Level: l})
		}
	}
	return out, nil
}

// Level returns the access level of a user or API key to a fabric or a resource in it.
func (s *Service) Level(_ context.Context, c *Call, h Holder, subject Subject) (Level, error) {
	if !s.owns(c, h) {
		if err := s.requireFabricAdmin(c, subject.Fabric); err != nil {
			return "", err
		}
	}
	l, err := s.access.Level(h, subject)
	if err != nil {
		return "", AsError(err)
	}
	return l, s.requireSubject(c, subject)
}

// requireSubject refuses fabrics and collections that do not exist for the caller. A stream can get a level before it is created.
func (s *Service) requireSubject(c *Call, subject Subject) error {
	if subject.Fabric == access.Default {
		return nil
	}
	f, err := s.planet.Fabric(c.Tenant, subject.Fabric)
	if err != nil {
		return AsError(err)
	}
	rights, err := s.access.Rights(c.Identity, subject.Fabric)
	switch {
	case err != nil:
		return AsError(err)
	case subject.Fabric != SystemFabric && rights.Nothing():
		return noFabric(subject.Fabric)
	case subject.Kind != access.KindCollection || subject.Name == access.Default:
		return nil
	}
	if _, ok := f.Collection(subject.Name); !ok || reserved.Hidden(subject.Name) || rights.Collection(subject.Name).Right() == 0 {
		return Fail(CollectionNotFound, "%s", quote(subject.Name))
	}
	return nil
}

// SetLevel gives a user or API key an access level. An empty level restores the default.
func (s *Service) SetLevel(ctx context.Context, c *Call, h Holder, subject Subject, l Level) error {
	err := s.requireFabricAdmin(c, subject.Fabric)
	if subject.Fabric == access.Default {
		err = root(c)
	}
	if err != nil {
		return err
	}
	if err := s.mayChangeRestriction(c, h, l == ""); err != nil {
		return err
	}
	if err := s.requireSubject(c, subject); err != nil {
		return err
	}
	return orNil(s.access.SetGrant(ctx, h, subject, l))
}

// Billing returns the access level of a user or API key to bills.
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

// SetBilling sets the access level of a user or API key to bills. An empty level removes it.
func (s *Service) SetBilling(ctx context.Context, c *Call, h Holder, l Level) error {
	if err := root(c); err != nil {
		return err
	}
	return orNil(s.access.SetBilling(ctx, h, l))
}

// Attributes returns the attributes of a user or API key.
func (s *Service) Attributes(_ context.Context, c *Call, h Holder) (value.Value, error) {
	if err := s.ownOrRoot(c, h); err != nil {
		return value.Null(), err
	}
	all, err := s.access.Attributes(h)
	return all, orNil(err)
}

// SetAttributes sets the given attributes and removes those that are null. Only
// root may do so, because the conditions of roles depend on attributes.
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

package access

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/value"
)

// A user or API key (a holder) gets permissions from roles, or from the simpler access levels in this file, such as "rw on the fabric
// shop, but ro on its collection prices". The most specific level applies. The type rolebook stores both roles and levels.

// Level is a coarse permission on a fabric or a resource in it (a Subject), as Macrometa and ArangoDB clients set it. A grant is a
// level given to a user or API key.
type Level string

// The levels. WriteOnly applies only to streams.
const (
	ReadWrite Level = "rw"
	ReadOnly  Level = "ro"
	WriteOnly Level = "wo"
	NoAccess  Level = "none"
)

// Default matches all fabrics, or all resources of a kind, that have no level of their own.
const Default = "*"

// Subject is the target of a level: a fabric if Kind is empty, otherwise a resource in it.
type Subject struct {
	Fabric     string
	Kind, Name string // Kind is KindCollection, KindStream or KindWorker
}

// The kinds of resources that have levels, as named in URL paths.
const (
	KindCollection = "collection"
	KindStream     = "stream"
	KindWorker     = "restql" // a saved query, pipeline or function
)

// Grants holds the levels of a holder (a user or API key) by fabric and then by
// resource: "" for the fabric itself, otherwise "KIND/NAME".
type Grants map[string]map[string]Level

// fabricMember is the JSON field that stores the level of the fabric itself (the resource "").
const fabricMember = "database"

func (s Subject) resource() string {
	if s.Kind == "" {
		return ""
	}
	return s.Kind + "/" + s.Name
}

func grantsOf(doc value.Value) Grants {
	var out Grants
	if doc.Kind() != value.KindObject {
		return out
	}
	for _, fabricLevels := range doc.Members() {
		for _, m := range fabricLevels.Value.Members() {
			if out == nil {
				out = Grants{}
			}
			if out[fabricLevels.Name] == nil {
				out[fabricLevels.Name] = map[string]Level{}
			}
			resource := m.Name
			if resource == fabricMember {
				resource = ""
			}
			out[fabricLevels.Name][resource] = Level(m.Value.Str())
		}
	}
	return out
}

// levelsIn returns the levels in a fabric by resource. If defaultReadWrite is set, a fabric without a level gets ReadWrite.
func (g Grants) levelsIn(fabric string, defaultReadWrite bool) map[string]Level {
	out := map[string]Level{}
	if defaultReadWrite {
		out[""] = ReadWrite
	}
	if l, ok := g[Default][""]; ok {
		out[""] = l
	}
	maps.Copy(out, g[fabric])
	// A holder without roles and grants is unrestricted. This placeholder grant only keeps the drop of a fabric from making it so.
	delete(out, placeholderResource)
	return out
}

// capsIn returns the resource levels that were granted for all fabrics (Default) and apply in this one. They are upper bounds
// and grant nothing. A fabric with a level of its own is exempt from wildcard caps such as "collection/*".
func (g Grants) capsIn(fabric string) map[string]Level {
	_, hasLevel := g[fabric][""]
	caps := maps.Clone(g[Default])
	maps.DeleteFunc(caps, func(resource string, _ Level) bool {
		return resource == "" || hasLevel && strings.HasSuffix(resource, "/"+Default)
	})
	return caps
}

// capLevels lowers the resources without a level of their own to their caps. It adds only entries that change a level, because
// any entry for a resource removes the admin right to the fabric (see roleOfLevels).
func capLevels(levels, caps map[string]Level) map[string]Level {
	out := maps.Clone(levels)
	for _, defaults := range []bool{true, false} { // named resources fall back to the capped defaults
		for resource, limit := range caps {
			kind, name, _ := strings.Cut(resource, "/")
			if _, own := levels[resource]; own || defaults != (name == Default) {
				continue
			}
			s := Subject{Kind: kind, Name: name}
			if limit == WriteOnly && strings.HasPrefix(name, "_") { // rw on a fabric does not imply writing to its system collections
				limit = NoAccess
			}
			if l := intersectLevels(inheritedLevel(levels, s), limit); l != inheritedLevel(out, s) {
				out[resource] = l
			}
		}
	}
	return out
}

// inheritedLevel is levelAt, except that a system collection (its name begins with "_") takes the level of the fabric. As in roles,
// "collection/*" does not cover it.
func inheritedLevel(levels map[string]Level, s Subject) Level {
	if s.Kind == KindCollection && strings.HasPrefix(s.Name, "_") {
		s = Subject{}
	}
	return levelAt(levels, s)
}

// intersectLevels returns the level that allows only what both allow.
func intersectLevels(a, b Level) Level {
	switch {
	case a == ReadWrite:
		return b
	case b == ReadWrite, a == b:
		return a
	}
	return NoAccess
}

// levelAt returns a subject's own level, or else the default of its kind, or else the level
// of its fabric.
func levelAt(levels map[string]Level, s Subject) Level {
	for _, resource := range []string{s.resource(), s.Kind + "/" + Default, ""} {
		if l, ok := levels[resource]; ok {
			return l
		}
	}
	return NoAccess
}

// HasImplicitDefault reports whether a holder has neither roles nor a default level for all fabrics. Such a holder has ReadWrite on
// every fabric without a level, and loses that when it gets its first role.
func (b *rolebook) HasImplicitDefault(h Holder) (bool, error) {
	stored, err := b.findPrivileges(h)
	if err != nil {
		return false, err
	}
	_, explicit := stored.grants[Default][""]
	return stored.roles == nil && !explicit, nil
}

// Level returns a holder's effective level on a subject, from roles or grants.
func (b *rolebook) Level(h Holder, s Subject) (Level, error) {
	if _, local, _ := streamname.Split(s.Name); local {
		return b.LevelOfKind(h, s, policy.LocalStream)
	}
	return b.LevelOfKind(h, s, 0)
}

// LevelOfKind is Level for a caller that knows the kind of the stream, if the subject is one.
func (b *rolebook) LevelOfKind(h Holder, s Subject, kind policy.StreamKind) (Level, error) {
	id := Identity{Tenant: h.Tenant, User: h.Name}
	if h.IsAPIKey {
		id.KeyID = h.Name
		if k, err := b.findKey(h.Tenant, h.Name); err != nil {
			return "", err
		} else if k != nil {
			id.User = k.User
		}
	}
	if _, err := b.findPrivileges(h); err != nil {
		return "", err
	}
	stream := policy.Stream{Name: s.Name, Kind: kind}
	if s.Kind == KindStream {
		s.Name = bareStreamName(s.Name)
	}
	entitled, err := b.entitlementsOf(id, s.Fabric) // the holder's roles, levels and caps in this fabric
	switch {
	case err != nil:
		return "", err
	case entitled.unrestricted:
		return ReadWrite, nil
	case entitled.levels != nil && len(entitled.roles) == 0 && s.Kind == KindStream && s.Name != Default:
		byKind := levelsOfStreamKinds(entitled.levels, entitled.caps)
		levels := byKind[int(kind)%len(byKind)]
		if levels == nil {
			levels = capLevels(entitled.levels, entitled.caps)
		}
		return levelAt(levels, Subject{Kind: KindCollection, Name: s.Name}), nil
	case entitled.levels != nil && len(entitled.roles) == 0:
		return levelAt(capLevels(withBareNames(entitled.levels, kind, false), withBareNames(entitled.caps, kind, true)), s), nil
	}
	r, err := b.buildRights(id.Tenant, s.Fabric, entitled)
	if err != nil {
		return "", err
	}
	right := r.Fabric()
	switch s.Kind {
	case KindCollection:
		right = r.Collection(s.Name).Right()
	case KindStream:
		right = r.WithStreamLookup(func(string) policy.Stream { return stream }).Collection(s.Name).Right()
	case KindWorker:
		right = r.Worker(s.Name)
	}
	switch {
	case s.Kind == KindStream && right.Has(policy.Write) && !right.Has(policy.Read):
		return WriteOnly, nil
	case right.Has(policy.Write):
		return ReadWrite, nil
	case right != 0, s.Kind == "" && len(entitled.roles) > 0:
		return ReadOnly, nil
	}
	return NoAccess, nil
}

// WorkersWithLevels lists the names under which a holder has levels on single workers of a fabric. These workers need not exist.
func (b *rolebook) WorkersWithLevels(h Holder, fabricName string) ([]string, error) {
	held, err := b.findPrivileges(h)
	if err != nil {
		return nil, err
	}
	var names []string
	for resource := range held.grants[fabricName] {
		if name, ok := strings.CutPrefix(resource, KindWorker+"/"); ok && name != Default {
			names = append(names, name)
		}
	}
	return names, nil
}

// SetGrant gives a holder a level. An empty level revokes the grant.
func (b *rolebook) SetGrant(ctx context.Context, h Holder, s Subject, l Level) error {
	if err := checkGrant(h, s, l); err != nil {
		return err
	}
	return b.assign(ctx, h, s.Fabric, nil, map[string]Level{s.resource(): l})
}

func checkGrant(h Holder, s Subject, l Level) error {
	return cmp.Or(h.checkRestrictable(), checkLevel(l, s.Kind == KindStream))
}

// levelsPatch returns the patch that stores the levels of one fabric. An empty level removes its member.
func levelsPatch(levels map[string]Level) value.Value {
	var patch []value.Member
	for _, resource := range slices.Sorted(maps.Keys(levels)) {
		v := value.Null()
		if l := levels[resource]; l != "" {
			v = value.String(string(l))
		}
		patch = append(patch, field(cmp.Or(resource, fabricMember), v))
	}
	return value.Object(patch...)
}

func checkLevel(l Level, stream bool) error {
	switch {
	case l == "", l == ReadWrite, l == ReadOnly, l == NoAccess, l == WriteOnly && stream:
		return nil
	}
	return fmt.Errorf("%w: grant %q: want rw, ro or none", ErrBadArgument, l)
}

// Billing returns a holder's access level for billing data. The default is ReadWrite for the user root and NoAccess for others.
func (b *rolebook) Billing(h Holder) (Level, error) {
	stored, err := b.findPrivileges(h)
	switch {
	case err != nil:
		return "", err
	case stored.billing != "":
		return stored.billing, nil
	case !h.IsAPIKey && h.Name == RootUser:
		return ReadWrite, nil
	}
	return NoAccess, nil
}

// SetBilling sets a holder's access level for billing data. An empty level revokes it.
func (b *rolebook) SetBilling(ctx context.Context, h Holder, l Level) error {
	if err := checkLevel(l, false); err != nil {
		return err
	}
	if l == "" {
		return b.patchHolder(ctx, h, field(billingMember, value.Null()))
	}
	return b.patchHolder(ctx, h, field(billingMember, value.String(string(l))))
}

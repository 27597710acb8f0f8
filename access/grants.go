package access

import (
	"context"
	"fmt"
	"maps"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Level is an access level of the reference system.
type Level string

// The levels. WriteOnly is for streams alone.
const (
	ReadWrite Level = "rw"
	ReadOnly  Level = "ro"
	WriteOnly Level = "wo"
	NoAccess  Level = "none"
)

// Default stands for all fabrics, or all things of a kind, that have no level of their own.
const Default = "*"

// Subject is what a level is of: a fabric when Kind is empty, else something in it.
type Subject struct {
	Fabric     string
	Kind, Name string // Kind is KindCollection, KindStream or KindWorker
}

// The kinds of things in a fabric that have levels, as paths name them.
const (
	KindCollection = "collection"
	KindStream     = "stream"
	KindWorker     = "restql"
)

// Grants are the levels that somebody was given, by fabric and then by thing: "" for the fabric, else "KIND/NAME".
type Grants map[string]map[string]Level

// fabricMember is what a document has for the thing "".
const fabricMember = "database"

func (s Subject) thing() string {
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
	for _, in := range doc.Members() {
		for _, m := range in.Value.Members() {
			if out == nil {
				out = Grants{}
			}
			if out[in.Name] == nil {
				out[in.Name] = map[string]Level{}
			}
			thing := m.Name
			if thing == fabricMember {
				thing = ""
			}
			out[in.Name][thing] = Level(m.Value.Str())
		}
	}
	return out
}

// in gives the levels in a fabric by thing. Implied adds that of a fabric which nothing is said of.
func (g Grants) in(fabric string, implied bool) map[string]Level {
	out := map[string]Level{}
	if implied {
		out[""] = ReadWrite
	}
	if l, ok := g[Default][""]; ok {
		out[""] = l
	}
	maps.Copy(out, g[fabric])
	return out
}

// levelAt is what levels say of a subject: its own, else the default of its kind, else that of its fabric.
func levelAt(levels map[string]Level, s Subject) Level {
	for _, thing := range []string{s.thing(), s.Kind + "/" + Default, ""} {
		if l, ok := levels[thing]; ok {
			return l
		}
	}
	return NoAccess
}

// Level says as a level what a holder may do with a subject, whether by roles or by grants.
func (b *rolebook) Level(h Holder, s Subject) (Level, error) {
	id := Identity{Tenant: h.Tenant, User: h.Name}
	if h.Key {
		id.KeyID = h.Name
		if k, err := b.findKey(h.Tenant, h.Name); err != nil {
			return "", err
		} else if k != nil {
			id.User = k.User
		}
	}
	if _, err := b.heldBy(h); err != nil {
		return "", err
	}
	has, err := b.standing(id, s.Fabric)
	switch {
	case err != nil:
		return "", err
	case has.all:
		return ReadWrite, nil
	case has.levels != nil && len(has.roles) == 0:
		return levelAt(has.levels, s), nil
	}
	r, err := b.make(id.Tenant, s.Fabric, has)
	if err != nil {
		return "", err
	}
	right := r.Fabric()
	switch s.Kind {
	case KindCollection:
		right = r.Collection(s.Name).Right()
	case KindStream:
		right = r.KnowingStreams(func(string) bool { return true }).Collection(s.Name).Right()
	case KindWorker:
		right = r.Worker(s.Name)
	}
	switch {
	case right.Has(policy.Write):
		return ReadWrite, nil
	case right != 0, s.Kind == "" && len(has.roles) > 0:
		return ReadOnly, nil
	}
	return NoAccess, nil
}

// SetGrant gives a holder a level; an empty one takes away what was given.
func (b *rolebook) SetGrant(ctx context.Context, h Holder, s Subject, l Level) error {
	if err := h.limitable(); err != nil {
		return err
	}
	if err := checkLevel(l, s.Kind == KindStream); err != nil {
		return err
	}
	if err := fabric.AllowRoles(b.system); err != nil {
		return err
	}
	thing, v := s.thing(), value.Null()
	if thing == "" {
		thing = fabricMember
	}
	if l != "" {
		v = value.String(string(l))
	}
	return b.hold(ctx, h, one(grantsMember, value.Object(one(s.Fabric, value.Object(one(thing, v))))))
}

func checkLevel(l Level, stream bool) error {
	switch {
	case l == "", l == ReadWrite, l == ReadOnly, l == NoAccess, l == WriteOnly && stream:
		return nil
	}
	return fmt.Errorf("%w: grant %q: want rw, ro or none", ErrBadArgument, l)
}

// Billing gives the level on bills that a holder was given, NoAccess without one; the user root has all.
func (b *rolebook) Billing(h Holder) (Level, error) {
	held, err := b.heldBy(h)
	switch {
	case err != nil:
		return "", err
	case held.billing != "":
		return held.billing, nil
	case !h.Key && h.Name == RootUser:
		return ReadWrite, nil
	}
	return NoAccess, nil
}

// SetBilling gives a holder a level on bills; an empty one takes it away.
func (b *rolebook) SetBilling(ctx context.Context, h Holder, l Level) error {
	if err := checkLevel(l, false); err != nil {
		return err
	}
	if l == "" {
		return b.hold(ctx, h, one(billingMember, value.Null()))
	}
	return b.hold(ctx, h, one(billingMember, value.String(string(l))))
}

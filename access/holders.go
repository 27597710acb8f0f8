package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Holder is who can have roles, grants and attributes: a user, or an API key.
type Holder struct {
	Tenant, Name string
	Key          bool // Name is the id of an API key
}

func (h Holder) String() string {
	if h.Key {
		return "the API key " + h.Name
	}
	return "the user " + h.Name
}

// place is where the document of a holder is.
func (h Holder) place() (collection, key string) {
	if h.Key {
		return keysCollection, h.Tenant + ":" + h.Name
	}
	return usersCollection, h.Tenant + ":" + h.Name
}

func (h Holder) missing() error {
	if h.Key {
		return fmt.Errorf("%w: %s", ErrKeyNotFound, h.Name)
	}
	return fmt.Errorf("%w: %s", ErrUserNotFound, h.Name)
}

// held is what the document of a user or key says of rights. Those of versions without roles say nothing.
type held struct {
	roles      map[string][]string // by fabric; nil when none was ever set, which is another thing than having none
	grants     Grants
	attributes value.Value // an object, or null when none was ever set
	billing    Level       // empty when none was set
}

// The members of a user's and a key's document that are read here.
const (
	rolesMember      = "roles"
	grantsMember     = "grants"
	attributesMember = "attributes"
	billingMember    = "billing"
)

func heldOf(doc value.Value) held {
	var h held
	if roles, ok := doc.Get(rolesMember); ok && roles.Kind() == value.KindObject {
		h.roles = map[string][]string{}
		for _, m := range roles.Members() {
			h.roles[m.Name] = texts(m.Value)
		}
	}
	grants, _ := doc.Get(grantsMember)
	h.grants, h.billing = grantsOf(grants), Level(text(doc, billingMember))
	if all, ok := doc.Get(attributesMember); ok && all.Kind() == value.KindObject {
		h.attributes = all
	}
	return h
}

// limited tells whether a holder may do less than everything.
func (h *held) limited() bool { return h.roles != nil || len(h.grants) > 0 }

func texts(list value.Value) []string {
	out := make([]string, 0, list.Len())
	for _, v := range list.Items() {
		out = append(out, v.Str())
	}
	return out
}

// heldBy reads what a holder has.
func (b *rolebook) heldBy(h Holder) (*held, error) {
	if h.Key {
		k, err := b.findKey(h.Tenant, h.Name)
		if err == nil && k != nil {
			return &k.held, nil
		}
		return nil, cmp.Or(err, h.missing())
	}
	u, err := b.findUser(h.Tenant, h.Name)
	if err == nil && u != nil {
		return &u.held, nil
	}
	return nil, cmp.Or(err, h.missing())
}

// hold changes the document of a holder: objects are merged, and a null removes what it stands for.
func (b *rolebook) hold(ctx context.Context, h Holder, patch ...value.Member) error {
	collection, key := h.place()
	w := fabric.NewWrite(fabric.Update, collection, key, value.Object(patch...))
	w.KeepNull = false
	_, err := b.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	switch fabric.CodeOf(err) {
	case fabric.NotFound, fabric.BadKey:
		return h.missing()
	}
	return err
}

// Limited tells whether a user or key has roles or grants, and with that less than all rights.
func (b *rolebook) Limited(h Holder) (bool, error) {
	held, err := b.heldBy(h)
	return err == nil && held.limited(), err
}

// RolesOf names the roles that a holder has in a fabric. Set is false for one whose roles were never set.
func (b *rolebook) RolesOf(h Holder, fabric string) (roles []string, set bool, err error) {
	held, err := b.heldBy(h)
	if err != nil {
		return nil, false, err
	}
	return slices.Clone(held.roles[fabric]), held.roles != nil, nil
}

// SetRoles gives a holder exactly these roles in a fabric. From then on only roles and grants count for it, in all fabrics.
func (b *rolebook) SetRoles(ctx context.Context, h Holder, in string, roles []string) error {
	if err := h.limitable(); err != nil {
		return err
	}
	if err := fabric.AllowRoles(b.system); err != nil {
		return err
	}
	list := make([]value.Value, 0, len(roles))
	for i, name := range roles {
		if slices.Contains(roles[:i], name) {
			continue
		}
		if _, err := b.Role(h.Tenant, in, name); err != nil {
			return err
		}
		list = append(list, value.String(name))
	}
	return b.hold(ctx, h, one(rolesMember, value.Object(one(in, value.Array(list...)))))
}

func one(name string, v value.Value) value.Member { return value.Member{Name: name, Value: v} }

// limitable refuses the user root, who may always do everything.
func (h Holder) limitable() error {
	if !h.Key && h.Name == RootUser {
		return fmt.Errorf("%w: the user root may do everything; give roles to an API key of root instead", ErrBadArgument)
	}
	return nil
}

// Free takes all roles and grants from a holder, in all fabrics: it may do everything again.
func (b *rolebook) Free(ctx context.Context, h Holder) error {
	return b.hold(ctx, h, one(rolesMember, value.Null()), one(grantsMember, value.Null()))
}

// Attributes gives the attributes of a holder, an object.
func (b *rolebook) Attributes(h Holder) (value.Value, error) {
	held, err := b.heldBy(h)
	if err != nil || held.attributes.IsNull() {
		return value.Object(), err
	}
	return held.attributes, nil
}

// SetAttributes sets the attributes that are given, and removes those that are null.
func (b *rolebook) SetAttributes(ctx context.Context, h Holder, attributes value.Value) error {
	if err := checkAttributes(attributes); err != nil {
		return err
	}
	return b.hold(ctx, h, one(attributesMember, attributes))
}

// checkAttributes accepts an object of texts, numbers, booleans, nulls and arrays: without objects within it, what is
// written at two locations at once merges by attribute.
func checkAttributes(attributes value.Value) error {
	if attributes.Kind() != value.KindObject {
		return fmt.Errorf("%w: attributes are %s, want an object", ErrBadArgument, attributes.Kind())
	}
	for _, m := range attributes.Members() {
		if m.Name == "" || len(m.Name) > 100 {
			return fmt.Errorf("%w: the name of an attribute has 1 to 100 bytes", ErrBadArgument)
		}
		if m.Value.Kind() == value.KindObject {
			return fmt.Errorf("%w: the attribute %q is an object; want a text, a number, a boolean or an array", ErrBadArgument, m.Name)
		}
	}
	return nil
}

// ClearAttributes removes all attributes of a holder.
func (b *rolebook) ClearAttributes(ctx context.Context, h Holder) error {
	all, err := b.Attributes(h)
	if err != nil {
		return err
	}
	gone := make([]value.Member, 0, all.Len())
	for _, m := range all.Members() {
		gone = append(gone, one(m.Name, value.Null()))
	}
	return b.hold(ctx, h, one(attributesMember, value.Object(gone...)))
}

// QueryAttributes are what queries of an identity may ask of the user and of the API key, with those of a ticket over the
// user's. A user that was never given attributes has the members of its description, as before there were any.
func (b *rolebook) QueryAttributes(id Identity) (user, key value.Value) {
	user, key = value.Object(), value.Object()
	if u, err := b.findUser(id.Tenant, id.User); err == nil && u != nil {
		if user = u.held.attributes; user.IsNull() {
			user = u.Extra
		}
	}
	if id.KeyID != "" {
		if all, err := b.Attributes(Holder{Tenant: id.Tenant, Name: id.KeyID, Key: true}); err == nil {
			key = all
		}
	}
	if id.Scope != "" {
		if s, err := parseScope(id.Scope); err == nil {
			user = over(user, s.Attributes)
		}
	}
	return user, key
}

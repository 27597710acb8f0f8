package access

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// User describes a user.
type User struct {
	Tenant, Name       string
	Email, DisplayName string
	Active             bool
	Extra              value.Value // an object
	// Suspended is set, and Active is not, after a write for a removed namesake; see latewrites.go. It is derived, not stored.
	Suspended bool
}

// UserChange sets what is not nil.
type UserChange struct {
	Email, DisplayName, Password *string
	Active                       *bool
	Extra                        *value.Value
	// Unlink removes the links to accounts of identity providers, so that the next account that signs in gets the user.
	Unlink bool
}

// user is a user as the cache has it.
type user struct {
	User
	hash string
	held privileges
	// creations are the ids to which its API keys are bound; see creationsMember. There is at least one.
	creations []string
	// checked remembers the last password that was right, under the key of
	// this start, so that Basic credentials are not hashed for every request.
	checked atomic.Pointer[[sha256.Size]byte]
}

// CheckTenant tells whether a tenant's name has the right form.
func CheckTenant(name string) error { return checkName("tenant", name, "_-.") }

// CheckUser tells whether a user's name has the right form.
func CheckUser(name string) error { return checkName("user", name, "_-.@+") }

// nameMost bounds the names of tenants and users, in bytes.
const nameMost = 100

// checkName accepts a letter or _, then letters, digits and what else is
// given, up to 100 bytes: all of it fits into a document key, and the colon
// between tenant and name stays unambiguous.
func checkName(what, name, also string) error {
	if name == "" || len(name) > nameMost {
		return fmt.Errorf("%w: a %s has 1 to %d bytes", ErrBadArgument, what, nameMost)
	}
	for i, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_'
		if letter || i > 0 && (c >= '0' && c <= '9' || strings.IndexByte(also, c) >= 0) {
			continue
		}
		return fmt.Errorf("%w: %s %q: want a letter, then letters, digits or any of %s", ErrBadArgument, what, name, also)
	}
	return nil
}

// alive gives the user, or an error unless it exists and is active.
func (a *Access) alive(tenant, name string) (*user, error) {
	u, err := a.findUser(tenant, name)
	if err != nil {
		return nil, err
	}
	if u == nil || !u.Active {
		return nil, fmt.Errorf("%w: the user does not exist or is not active", ErrUnauthorized)
	}
	return u, TenancyOf(a).admits(tenant)
}

// byPassword checks tenant, user and password. An unknown user costs a hash
// as well, so that the time does not tell who exists.
func (a *Access) byPassword(ctx context.Context, tenant, name, password string, local bool) (Identity, error) {
	if id, ok := a.byAccessToken(name, password); ok {
		return id, nil
	}
	id := Identity{Tenant: tenant, User: name}
	if a.open != "" && local && tenant == a.open && name == RootUser && password == "" {
		return id, nil
	}
	u, err := a.findUser(tenant, name)
	if err != nil {
		return Identity{}, err
	}
	mac := hmac.New(sha256.New, a.pepper[:])
	mac.Write([]byte(password))
	var sum [sha256.Size]byte
	mac.Sum(sum[:0])
	stored := ""
	if u != nil {
		stored = u.hash
		if last := u.checked.Load(); last != nil && u.Active && hmac.Equal(last[:], sum[:]) {
			return id, TenancyOf(a).admits(tenant)
		}
	}
	right, err := a.hasher.check(ctx, password, stored)
	if err != nil {
		return Identity{}, err
	}
	if !right || !u.Active {
		return Identity{}, fmt.Errorf("%w: wrong user or password", ErrUnauthorized)
	}
	u.checked.Store(&sum)
	return id, TenancyOf(a).admits(tenant)
}

func userOf(doc value.Value) User {
	u := User{Tenant: text(doc, "tenant"), Name: text(doc, "user"), Email: text(doc, "email"),
		DisplayName: text(doc, "displayName"), Active: flag(doc, "active")}
	u.Extra, _ = doc.Get("extra")
	if u.Extra.Kind() != value.KindObject {
		u.Extra = value.Object()
	}
	return u
}

func (u User) document(hash string) value.Value {
	return value.Object(
		value.Member{Name: "tenant", Value: value.String(u.Tenant)},
		value.Member{Name: "user", Value: value.String(u.Name)},
		value.Member{Name: "email", Value: value.String(u.Email)},
		value.Member{Name: "displayName", Value: value.String(u.DisplayName)},
		value.Member{Name: "active", Value: value.Bool(u.Active)},
		value.Member{Name: "extra", Value: u.Extra},
		value.Member{Name: "hash", Value: value.String(hash)},
	)
}

// User describes one user.
func (a *Access) User(tenant, name string) (User, error) {
	u, err := a.findUser(tenant, name)
	if err != nil {
		return User{}, err
	}
	if u == nil {
		return User{}, fmt.Errorf("%w: %s", ErrUserNotFound, name)
	}
	return u.User, nil
}

// Users lists the users of a tenant by name.
func (a *Access) Users(tenant string) ([]User, error) {
	var docs []value.Value
	if err := a.scan(usersCollection, tenant, func(doc value.Value) { docs = append(docs, doc) }); err != nil {
		return nil, err
	}
	var out []User
	for _, doc := range docs {
		u, err := a.parseUser(doc)
		if err != nil {
			return nil, err
		}
		out = append(out, u.User)
	}
	return out, nil
}

type userName struct{ tenant, name string }

// ByEmail finds the user with an e-mail address, in the same time whether there is one or not.
func (a *Access) ByEmail(email string) (User, error) {
	a.cache.mu.RLock()
	all, turn := a.cache.emails, a.cache.generation
	a.cache.mu.RUnlock()
	if all == nil {
		all = map[string]userName{}
		err := a.scan(usersCollection, "", func(doc value.Value) {
			key, tenant := emailKey(text(doc, "email")), text(doc, "tenant")
			if _, taken := all[key]; !taken && key != "" && !TenancyOf(a).gone(tenant) {
				all[key] = userName{tenant, text(doc, "user")}
			}
		})
		if err != nil {
			return User{}, err
		}
		if len(all) <= maxCacheEntries {
			a.cache.keep(turn, func() { a.cache.emails = all })
		}
	}
	if at, found := all[emailKey(email)]; found {
		return a.User(at.tenant, at.name)
	}
	return User{}, fmt.Errorf("%w: %s", ErrUserNotFound, email)
}

// emailKey writes addresses that differ in case alone in one way.
func emailKey(email string) string { return strings.ToLower(strings.ToUpper(email)) }

// freeEmail gives an error when a user besides the one named has an address,
// whatever the tenant: a login by address names no tenant. Callers hold
// a.naming.
func (a *Access) freeEmail(email, tenant, name string) error {
	if email == "" {
		return nil
	}
	taken := false
	err := a.scan(usersCollection, "", func(doc value.Value) {
		other := text(doc, "tenant") != tenant || text(doc, "user") != name
		taken = taken || other && emailKey(text(doc, "email")) == emailKey(email) && !TenancyOf(a).gone(text(doc, "tenant"))
	})
	if err == nil && taken {
		err = fmt.Errorf("%w: %s", ErrEmailExists, email)
	}
	return err
}

// CreateUser makes a user with a password. No other user may have its e-mail
// address.
func (a *Access) CreateUser(ctx context.Context, u User, password string) error {
	return createUser(ctx, a, u, password)
}

// createUser makes a user whose document has more members from the beginning.
func createUser(ctx context.Context, a *Access, u User, password string, more ...value.Member) error {
	if err := CheckTenant(u.Tenant); err != nil {
		return err
	}
	if err := CheckUser(u.Name); err != nil {
		return err
	}
	if password == "" {
		return fmt.Errorf("%w: a user needs a password", ErrBadArgument)
	}
	hash, err := a.hasher.hash(ctx, password)
	if err != nil {
		return err
	}
	// A key that was created during the removal of an earlier user of this name would work for the new one.
	leftovers, err := a.keyRemovals(u.Tenant, u.Name)
	if err != nil {
		return err
	}
	a.naming.Lock()
	defer a.naming.Unlock()
	// All tenants share the lock, so only this rare case scans under it: the id of a key may have been reused since.
	// createUser scans before it calls findUser. In the other order it could delete the keys of a user that replication adds in between.
	if len(leftovers) > 0 {
		if leftovers, err = a.keyRemovals(u.Tenant, u.Name); err != nil {
			return err
		}
	}
	old, err := a.findUser(u.Tenant, u.Name)
	if err == nil && old != nil {
		err = fmt.Errorf("%w: %s", ErrUserExists, u.Name)
	}
	if err == nil {
		err = a.freeEmail(u.Email, u.Tenant, u.Name)
	}
	if err == nil && len(leftovers) > 0 {
		err = a.commitRemovals(ctx, leftovers)
	}
	if err != nil {
		return err
	}
	creation, err := a.creationMembers(u.Tenant, []string{a.random.text(creationIDBytes)})
	if err != nil {
		return err
	}
	doc := value.Object(slices.Concat(u.document(hash).Members(), more, creation)...)
	err = a.create(ctx, fabric.NewWrite(fabric.Insert, usersCollection, u.Tenant+":"+u.Name, a.withRestriction(doc)))
	if fabric.CodeOf(err) == fabric.KeyExists {
		return fmt.Errorf("%w: %s", ErrUserExists, u.Name)
	}
	return err
}

// ChangeUser sets some of a user's attributes.
func (a *Access) ChangeUser(ctx context.Context, tenant, name string, c UserChange) (User, error) {
	patch, err := a.changeMembers(tenant, name, c)
	if err != nil {
		return User{}, err
	}
	set := func(name string, s *string) {
		if s != nil {
			patch = append(patch, value.Member{Name: name, Value: value.String(*s)})
		}
	}
	set("email", c.Email)
	set("displayName", c.DisplayName)
	if c.Active != nil {
		patch = append(patch, value.Member{Name: "active", Value: value.Bool(*c.Active)})
	}
	if c.Unlink {
		patch = append(patch, value.Member{Name: subjectsMember, Value: value.Object()})
	}
	if c.Extra != nil {
		patch = append(patch, value.Member{Name: "extra", Value: *c.Extra})
	}
	if c.Password != nil {
		if *c.Password == "" {
			return User{}, fmt.Errorf("%w: a password cannot be empty", ErrBadArgument)
		}
		hash, err := a.hasher.hash(ctx, *c.Password)
		if err != nil {
			return User{}, err
		}
		set("hash", &hash)
	}
	w := fabric.NewWrite(fabric.Update, usersCollection, tenant+":"+name, value.Object(patch...))
	w.MergeObjects = false
	if c.Email != nil {
		a.naming.Lock()
		defer a.naming.Unlock()
		if err := a.freeEmail(*c.Email, tenant, name); err != nil {
			return User{}, err
		}
	}
	if err := a.update(ctx, w, Holder{Name: name}.errNotFound()); err != nil {
		return User{}, err
	}
	return a.User(tenant, name)
}

// DropUser removes a user together with the keys it owns. Root stays.
func (a *Access) DropUser(ctx context.Context, tenant, name string) error {
	if name == RootUser {
		return fmt.Errorf("%w: the user root cannot be removed", ErrBadArgument)
	}
	if _, err := a.User(tenant, name); err != nil {
		return err
	}
	keys, err := a.keyRemovals(tenant, name)
	if err != nil {
		return err
	}
	return a.commitRemovals(ctx, append(keys, removal(usersCollection, tenant+":"+name)))
}

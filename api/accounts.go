package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/value"
)

// User and Key describe accounts; UserChange sets what is not nil.
type (
	User       = access.User
	UserChange = access.UserChange
	Key        = access.Key
)

// Assignment is the roles and attributes with which a user or API key is created.
type Assignment = access.Assignment

// mayAssign refuses roles and attributes from callers other than root: those of a key replace its user's, so a user could keep
// rights by a key that root takes away later.
func mayAssign(s *Service, c *Call, as Assignment) error {
	if as.Roles == nil && as.Attributes.IsNull() {
		return nil
	}
	if !c.Identity.Root() {
		return Fail(Forbidden, "only the user root gives roles or attributes to a new user or API key; ask root, or make a ticket")
	}
	fabrics := s.planet.ListFabrics(c.Tenant)
	for name := range as.Roles {
		if name != SystemFabric && !slices.ContainsFunc(fabrics, func(f FabricInfo) bool { return f.Name == name }) {
			return Fail(FabricNotFound, "roles are given in %s, which does not exist; create the fabric first", quote(name))
		}
	}
	return nil
}

// limited tells whether the caller may do less than everything in the tenant's fabrics. For those others do not exist.
func (s *Service) limited(c *Call) (bool, error) {
	rights, err := s.access.Rights(c.Identity, SystemFabric)
	return rights != nil, orNil(err)
}

// whole refuses credentials that may do less than their user: with a key or password that they make they would do more.
func whole(c *Call) error {
	if c.Identity.Less {
		return Fail(Forbidden, "a ticket, or an API key with roles of its own, changes no credentials of its user")
	}
	return nil
}

// Users lists the users of the tenant, to limited callers only themselves.
func (s *Service) Users(_ context.Context, c *Call) ([]User, error) {
	limited, err := s.limited(c)
	if err != nil {
		return nil, err
	}
	out, err := s.access.Users(c.Tenant)
	if limited {
		out = slices.DeleteFunc(out, func(u User) bool { return !s.Owns(c, c.HolderOf(u.Name, false)) })
	}
	return out, orNil(err)
}

// User describes one user of the tenant.
func (s *Service) User(_ context.Context, c *Call, name string) (User, error) {
	if limited, err := s.limited(c); err != nil || limited && !s.Owns(c, c.HolderOf(name, false)) {
		return User{}, cmp.Or(err, error(Fail(UserNotFound, "%s", quote(name))))
	}
	out, err := s.access.User(c.Tenant, name)
	return out, orNil(err)
}

// CreateUser makes a user. Without a name it is made of the e-mail address.
func (s *Service) CreateUser(ctx context.Context, c *Call, u User, password string, as Assignment) (User, error) {
	if err := cmp.Or(root(c), mayAssign(s, c, as)); err != nil {
		return u, err
	}
	if c.Tenant != c.Identity.Tenant { // the admin's root; a user needs a tenant that has something to use
		if _, err := s.planet.Fabric(c.Tenant, SystemFabric); err != nil {
			return u, AsError(err)
		}
	}
	unnamed := u.Name == ""
	if unnamed {
		u.Name = strings.ReplaceAll(u.Email, "@", "_")
	}
	if u.Extra.Kind() != value.KindObject {
		u.Extra = value.Object()
	}
	u.Tenant = c.Tenant
	err := as.CreateUser(ctx, s.access, u, password)
	if unnamed && errors.Is(err, access.ErrUserExists) {
		if old, failed := s.access.User(u.Tenant, u.Name); failed == nil && strings.EqualFold(old.Email, u.Email) {
			return u, Fail(EmailExists, "%s", u.Email) // who gave no name is not told of one
		}
	}
	return u, orNil(err)
}

// ChangeUser changes a user; all but root change only themselves.
func (s *Service) ChangeUser(ctx context.Context, c *Call, name string, change UserChange) (User, error) {
	if err := whole(c); err != nil {
		return User{}, err
	}
	if c.Identity.User != name || change.Unlink || change.Active != nil && !*change.Active { // who asks is active
		if err := root(c); err != nil {
			return User{}, err
		}
	}
	if name == access.RootUser && change.Active != nil && !*change.Active {
		return User{}, Fail(Forbidden, "the user root stays active")
	}
	if !c.Identity.Root() {
		change.Active = nil // root may have deactivated the caller since the request was authenticated
	}
	out, err := s.access.ChangeUser(ctx, c.Tenant, name, change)
	return out, orNil(err)
}

// UserChangeWarnings warns of a change that a restart can undo. It cannot tell for sure, because the setting may be at another location.
func UserChangeWarnings(c *Call, name string, change UserChange) []string {
	if !c.Identity.Home || name != access.RootUser || change.Password == nil {
		return nil
	}
	return []string{"if the first location has the setting root-password, its next start replaces this password: remove the setting"}
}

// DropUser removes a user and the user's keys.
func (s *Service) DropUser(ctx context.Context, c *Call, name string) error {
	if err := root(c); err != nil {
		return err
	}
	return orNil(s.access.DropUser(ctx, c.Tenant, name))
}

// Keys lists the API keys of the tenant, to limited callers only their own.
func (s *Service) Keys(_ context.Context, c *Call) ([]Key, error) {
	limited, err := s.limited(c)
	if err != nil {
		return nil, err
	}
	out, err := s.access.Keys(c.Tenant)
	if limited {
		out = slices.DeleteFunc(out, func(k Key) bool { return !s.Owns(c, c.HolderOf(k.ID, true)) })
	}
	return out, orNil(err)
}

// Key describes one API key.
func (s *Service) Key(_ context.Context, c *Call, id string) (Key, error) {
	if limited, err := s.limited(c); err != nil || limited && !s.Owns(c, c.HolderOf(id, true)) {
		return Key{}, cmp.Or(err, error(Fail(APIKeyNotFound, "%s", quote(id))))
	}
	out, err := s.access.Key(c.Tenant, id)
	return out, orNil(err)
}

// CreateKey makes an API key of the caller and gives its whole text, once.
func (s *Service) CreateKey(ctx context.Context, c *Call, id string, as Assignment) (string, error) {
	if err := cmp.Or(whole(c), mayAssign(s, c, as)); err != nil {
		return "", err
	}
	whole, err := as.CreateKey(ctx, s.access, c.Tenant, c.Identity.User, id)
	return whole, orNil(err)
}

// DropKey removes an API key; all but root remove only their own.
func (s *Service) DropKey(ctx context.Context, c *Call, id string) error {
	k, err := s.Key(ctx, c, id)
	if err == nil {
		err = whole(c)
	}
	if err != nil {
		return err
	}
	if k.User != c.Identity.User {
		if err := root(c); err != nil {
			return err
		}
	}
	return orNil(s.access.DropKey(ctx, c.Tenant, id))
}

// Validate tells whose an API key or token is.
func (s *Service) Validate(ctx context.Context, key, token string) (access.Identity, error) {
	header := "apikey " + key
	if key == "" {
		header = "bearer " + token
	}
	id, err := s.access.Authenticate(ctx, header, false)
	if err == nil {
		err = EndUsers{s, &Call{Identity: id}}.checkRevocation()
	}
	return id, orNil(err)
}

// AccessToken describes an access token: an API key that drivers of the AQL family send as a password.
type AccessToken = access.AccessToken

// IsAccessToken tells whether a password looks like one, which needs no user.
func IsAccessToken(password string) bool { return access.IsAccessToken(password) }

// CreateAccessToken makes an access token; all but root make only their own. Until is in Unix seconds, zero the default.
func (s *Service) CreateAccessToken(ctx context.Context, c *Call, user, label string, until int64) (AccessToken, error) {
	err := whole(c)
	if err == nil {
		err = s.RequireOwnerOrRoot(c, c.HolderOf(user, false))
	}
	if err != nil {
		return AccessToken{}, err
	}
	t, err := s.access.CreateAccessToken(ctx, c.Tenant, user, label, until)
	return t, orNil(err)
}

// AccessTokens lists the access tokens of a user.
func (s *Service) AccessTokens(_ context.Context, c *Call, user string) ([]AccessToken, error) {
	if err := s.RequireOwnerOrRoot(c, c.HolderOf(user, false)); err != nil {
		return nil, err
	}
	all, err := s.access.AccessTokens(c.Tenant, user)
	return all, orNil(err)
}

// DropAccessToken removes an access token of a user.
func (s *Service) DropAccessToken(ctx context.Context, c *Call, user string, number int64) error {
	all, err := s.AccessTokens(ctx, c, user)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(all, func(t AccessToken) bool { return t.Number == number })
	if at < 0 {
		return Fail(APIKeyNotFound, "%s has no access token %d", quote(user), number)
	}
	return s.DropKey(ctx, c, all[at].ID)
}

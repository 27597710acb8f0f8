package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// signIn answers POST /_open/auth, the one path without credentials that does
// something.
func (q *request) signIn() error {
	ctx, err := q.context()
	if err != nil {
		return err
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	tenant, user, email, password := f.text("tenant"), f.text("username"), f.text("email"), f.text("password")
	if f.err == nil && user == "" && email == "" && !api.IsAccessToken(password) {
		f.err = api.Fail(api.BadParameter, "username or email is missing")
	}
	if f.err != nil {
		return f.err
	}
	token, id, err := q.server.service.Login(ctx, api.Password{Tenant: tenant, User: user, Email: email, Password: password, Local: q.local(), Address: q.address()})
	q.signing.tenant, q.signing.user = id.Tenant, id.User
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("jwt", token), str("tenant", id.Tenant), str("username", id.User))
}

func userMembers(u *api.User) []value.Member {
	out := []value.Member{str("user", u.Name), str("tenant", u.Tenant), str("email", u.Email), str("displayName", u.DisplayName),
		member("active", value.Bool(u.Active)), member("extra", u.Extra)}
	if u.Suspended {
		out = append(out, member("suspended", value.Bool(true)))
	}
	return out
}

func (q *request) listUsers() error {
	all, err := q.server.service.Users(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, func(u *api.User) value.Value { return value.Object(userMembers(u)...) }))
}

func (q *request) getUser() error {
	u, err := q.server.service.User(q.ctx, &q.call, q.path.at(1))
	return q.user(http.StatusOK, u, err)
}

func (q *request) removeUser() error {
	name := q.path.at(1)
	if err := q.server.service.DropUser(q.ctx, &q.call, name); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted, str("user", name))
}

func (q *request) user(status int, u api.User, err error) error {
	if err != nil {
		return err
	}
	return q.ok(status, userMembers(&u)...)
}

// decodeUser reads the body of POST /user.
func decodeUser(body value.Value) (api.User, string, error) {
	f := object(body)
	u := api.User{Name: f.text("user"), Email: f.text("email"), DisplayName: f.text("displayName"), Active: f.flag("active", true), Extra: f.sub("extra")}
	password := f.text("passwd")
	if password == "" {
		password = f.text("password")
	}
	if f.err == nil && u.Name == "" && u.Email == "" {
		f.err = api.Fail(api.BadParameter, "user or email is missing")
	}
	return u, password, f.err
}

func (q *request) createUser() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	u, password, err := decodeUser(body)
	if err != nil {
		return err
	}
	as, err := q.assignment(body)
	if err != nil {
		return err
	}
	if u, err = q.server.service.CreateUser(q.ctx, &q.call, u, password, as); err != nil {
		return err
	}
	return q.ok(http.StatusCreated, append(userMembers(&u), assigned(body)...)...)
}

// decodeUserChange reads the body of PATCH and PUT /user/U; PUT sets what the
// body leaves out to its default.
func decodeUserChange(body value.Value, whole bool) (api.UserChange, error) {
	f := object(body)
	f.refuse("roles", "set them with PUT /user/NAME/roles")
	f.refuse("attributes", "set them with PUT /user/NAME/attributes")
	c := api.UserChange{Email: f.textOr("newEmail"), DisplayName: f.textOr("displayName"), Password: f.textOr("passwd"), Active: f.flagOr("active")}
	c.Unlink = f.flag("unlink", false)
	if c.Email == nil {
		c.Email = f.textOr("email")
	}
	if v, ok := f.find("extra", value.KindObject); ok {
		c.Extra = &v
	}
	if whole {
		empty, yes, none := "", true, value.Object()
		if c.DisplayName == nil {
			c.DisplayName = &empty
		}
		if c.Active == nil {
			c.Active = &yes
		}
		if c.Extra == nil {
			c.Extra = &none
		}
	}
	return c, f.err
}

func (q *request) updateUser() error  { return q.changeUser(false) }
func (q *request) replaceUser() error { return q.changeUser(true) }

func (q *request) changeUser(whole bool) error {
	body, err := q.json()
	if err != nil {
		return err
	}
	change, err := decodeUserChange(body, whole)
	if err != nil {
		return err
	}
	u, err := q.server.service.ChangeUser(q.ctx, &q.call, q.path.at(1), change)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(userMembers(&u), warningsMember(api.UserChangeWarnings(&q.call, u.Name, change))...)...)
}

func (q *request) listKeys() error {
	all, err := q.server.service.Keys(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, keyValueOf))
}

func (q *request) getKey() error {
	k, err := q.server.service.Key(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, keyMembers(&k)...)
}

func (q *request) removeKey() error {
	id := q.path.at(1)
	if err := q.server.service.DropKey(q.ctx, &q.call, id); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted, str("keyid", id))
}

func keyMembers(k *api.Key) []value.Member {
	return []value.Member{str("keyid", k.ID), str("user", k.User), str("tenant", k.Tenant), member("active", value.Bool(k.Active))}
}

func keyValueOf(k *api.Key) value.Value { return value.Object(keyMembers(k)...) }

func (q *request) createKey() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	id := f.want("keyid")
	if f.err != nil {
		return f.err
	}
	as, err := q.assignment(body)
	if err != nil {
		return err
	}
	whole, err := q.server.service.CreateKey(q.ctx, &q.call, id, as)
	if err != nil {
		return err
	}
	return q.ok(http.StatusCreated, append(assigned(body), str("key", whole), str("keyid", id), str("tenant", q.call.Tenant), str("user", q.call.Identity.User))...)
}

func (q *request) validateKey() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	key, token := f.text("apikey"), f.text("jwt")
	if f.err == nil && key == "" && token == "" {
		f.err = api.Fail(api.BadParameter, "apikey or jwt is missing")
	}
	if f.err != nil {
		return f.err
	}
	id, err := q.server.service.Validate(q.ctx, key, token)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(str("tenant", id.Tenant), str("user", id.User), str("keyid", id.KeyID)))
}

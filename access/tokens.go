package access

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

const (
	secretKey = "tokens"   // the document of _config
	issuer    = "selvedge" // of tokens

	// Tickets for a fabric have another issuer than tokens: a location that knows no roles refuses them.
	scopedIssuer = "selvedge-scoped"
)

// secret reads the secret that signs tokens.
func (a *Access) secret() ([]byte, error) {
	a.cache.mu.RLock()
	s, turn := a.cache.secret, a.cache.generation
	a.cache.mu.RUnlock()
	if s != nil {
		return s, nil
	}
	doc, found, err := a.read(configCollection, secretKey)
	if err != nil {
		return nil, err
	}
	s, decodeErr := base64.RawStdEncoding.DecodeString(text(doc, "secret"))
	if !found || decodeErr != nil || len(s) < 32 {
		return nil, fmt.Errorf("%w: this location does not know the token secret yet", ErrUnauthorized)
	}
	a.cache.keep(turn, func() { a.cache.secret = s })
	return s, nil
}

// Ready tells whether this location can sign and check tokens: the first
// location from its start, another one once the system fabric has reached it.
func (a *Access) Ready() bool {
	_, err := a.secret()
	return err == nil
}

// Sign makes a token for an identity. It is good until TokenLife is over or
// the user is removed, made inactive or given another password.
func (a *Access) Sign(id Identity) (string, error) {
	s, err := a.signer()
	if err != nil {
		return "", err
	}
	return s.token(id, s.now().Add(TokenLife))
}

// byToken checks a token.
func (a *Access) byToken(token string) (Identity, error) {
	s, err := a.signer()
	if err != nil {
		return Identity{}, err
	}
	c, err := s.bearer(token)
	if err != nil {
		return Identity{}, err
	}
	return s.current(c)
}

// Login checks a user's password and signs a token. The user is named by
// tenant and name, or by e-mail address. Local is as for Authenticate. After a refusal the identity still names the user who was
// meant, when there is one: for whoever notes refusals.
func (a *Access) Login(ctx context.Context, tenant, name, email, password string, local bool) (string, Identity, error) {
	if name == "" && email != "" {
		u, err := a.ByEmail(email)
		if err != nil {
			u = User{Tenant: "?", Name: "?"} // nobody, at the same cost
		}
		tenant, name = u.Tenant, u.Name
	}
	if tenant == "" {
		tenant = a.planet()
	}
	id, err := a.byPassword(ctx, tenant, name, password, local)
	if err != nil {
		if u, failed := a.findUser(tenant, name); failed == nil && u != nil {
			id = Identity{Tenant: tenant, User: name}
		}
		return "", id, err
	}
	id.Home = tenant == a.planet()
	token, err := a.Sign(id)
	return token, id, err
}

// Authenticate tells who a request comes from by its Authorization header.
// Local says that the peer is on this machine and acts for itself, not for a
// page of another site in a browser here: only then Open counts.
func (a *Access) Authenticate(ctx context.Context, header string, local bool) (Identity, error) {
	id, err := authenticate(ctx, a, header, local)
	id.Home = err == nil && id.Tenant == a.planet()
	return id, err
}

func authenticate(ctx context.Context, a *Access, header string, local bool) (Identity, error) {
	scheme, rest, _ := strings.Cut(header, " ")
	rest = strings.TrimSpace(rest)
	switch {
	case header == "":
		if a.open != "" && local {
			return Identity{Tenant: a.open, User: RootUser}, nil
		}
		return Identity{}, fmt.Errorf("%w: the Authorization header is missing", ErrUnauthorized)
	case strings.EqualFold(scheme, "apikey"):
		return a.byKey(rest)
	case strings.EqualFold(scheme, "bearer"):
		return a.byToken(rest)
	case strings.EqualFold(scheme, "basic"):
		return a.byBasic(ctx, rest, local)
	}
	return Identity{}, fmt.Errorf("%w: want the scheme apikey, bearer or Basic", ErrUnauthorized)
}

// byBasic checks "USER:PASSWORD" in base64; a user of another tenant than the
// planet's is written TENANT/USER or by its e-mail address.
func (a *Access) byBasic(ctx context.Context, coded string, local bool) (Identity, error) {
	raw, err := base64.StdEncoding.DecodeString(coded)
	name, password, ok := strings.Cut(string(raw), ":")
	if err != nil || !ok {
		return Identity{}, fmt.Errorf("%w: Basic credentials are base64 of USER:PASSWORD", ErrUnauthorized)
	}
	tenant := a.planet()
	if t, n, cut := strings.Cut(name, "/"); cut {
		tenant, name = t, n
	} else if strings.Contains(name, "@") {
		if u, err := a.ByEmail(name); err == nil {
			tenant, name = u.Tenant, u.Name
		}
	}
	return a.byPassword(ctx, tenant, name, password, local)
}

func text(doc value.Value, name string) string {
	v, _ := doc.Get(name)
	return v.Str()
}

func flag(doc value.Value, name string) bool {
	v, _ := doc.Get(name)
	return v.Kind() == value.KindBool && v.Bool()
}

func number(doc value.Value, name string) int64 {
	v, _ := doc.Get(name)
	n, _ := v.Int64()
	return n
}

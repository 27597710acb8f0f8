package access

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Access tokens are API keys that ArangoDB drivers send as a password. A token is a fixed prefix followed by the key, and its
// number is part of the key's id.
const (
	accessTokenPrefix          = "v1."
	accessTokenIDPrefix        = "token-"
	maxAccessTokenNumber       = 1 << 31 // exclusive upper bound
	defaultAccessTokenLifetime = 90 * 24 * time.Hour
)

// AccessToken describes an access token.
type AccessToken struct {
	Key
	Number int64
	Text   string // set only on creation
}

// validAt reports whether a key is valid at a time in Unix milliseconds.
func (k *Key) validAt(now int64) bool { return k.Active && (k.Until == 0 || now/1000 < k.Until) }

// IsAccessToken reports whether a password has the form of an access token, which needs no user name.
func IsAccessToken(password string) bool {
	_, _, _, ok := SplitKey(strings.TrimPrefix(password, accessTokenPrefix))
	return ok && strings.HasPrefix(password, accessTokenPrefix)
}

// byAccessToken authenticates an access token that was sent as a password. user may be empty.
func (a *Access) byAccessToken(user, text string) (Identity, bool) {
	if !IsAccessToken(text) {
		return Identity{}, false
	}
	id, err := a.byKey(strings.TrimPrefix(text, accessTokenPrefix))
	return id, err == nil && (user == "" || user == id.User)
}

// CreateAccessToken creates an access token for an active user. until is its expiry in Unix seconds; zero selects the default lifetime.
func (a *Access) CreateAccessToken(ctx context.Context, tenant, user, label string, until int64) (AccessToken, error) {
	now := a.clock.WallMs()
	if until == 0 {
		until = now/1000 + int64(defaultAccessTokenLifetime.Seconds())
	}
	if label == "" || len(label) > 100 || until <= now/1000 {
		return AccessToken{}, fmt.Errorf("%w: an access token needs a name of 1 to 100 bytes and an expiry in the future", ErrBadArgument)
	}
	u, err := a.alive(tenant, user) // fails unless the user exists and is active
	if err != nil {
		return AccessToken{}, fmt.Errorf("%w: %s", ErrUserNotFound, user)
	}
	all, err := a.AccessTokens(tenant, user)
	if err != nil {
		return AccessToken{}, err
	}
	if slices.ContainsFunc(all, func(t AccessToken) bool { return t.Label == label }) {
		return AccessToken{}, fmt.Errorf("%w: %s already has an access token named %s", ErrKeyExists, user, label)
	}
	t := AccessToken{Number: int64(a.random.Uint64() % maxAccessTokenNumber)}
	w, keyText := a.keyWrite(fabric.Insert, tenant, user, accessTokenIDPrefix+strconv.FormatInt(t.Number, 10), "")
	w.Document = u.bindKey(w.Document).With("label", value.String(label)).With("until", value.Int(until))
	if _, err := a.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}}); err != nil {
		return AccessToken{}, err
	}
	t.Key, t.Text = keyOf(w.Document).Key, accessTokenPrefix+keyText
	return t, nil
}

// AccessTokens lists the access tokens of a user.
func (a *Access) AccessTokens(tenant, user string) ([]AccessToken, error) {
	if _, err := a.User(tenant, user); err != nil {
		return nil, err
	}
	keys, err := a.Keys(tenant)
	out := []AccessToken{}
	for _, k := range keys {
		number, found := strings.CutPrefix(k.ID, accessTokenIDPrefix)
		if n, parseErr := strconv.ParseInt(number, 10, 64); found && parseErr == nil && k.User == user && k.Label != "" {
			k.Active = k.validAt(a.clock.WallMs())
			out = append(out, AccessToken{Key: k, Number: n})
		}
	}
	return out, err
}

package function

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Secret is a value that only functions can read. Value is empty in lists.
type Secret struct {
	Name, Value string
	Changed     int64  // Unix milliseconds
	User        string // the user that set it
}

// MaxSecrets is the limit per fabric.
const MaxSecrets = 1000

// Errors of secrets.
var (
	ErrNoSecret       = errors.New("secret not found")
	ErrTooManySecrets = fmt.Errorf("a fabric has at most %d secrets", MaxSecrets)
)

// secretKey returns a secret's key in the collection of function code. Secrets are stored there because all server versions
// hide that collection from clients. The key cannot collide with that of any code, because no function has an empty name.
func secretKey(name string) string { return ":" + name }

// SetSecret creates or replaces a secret.
func SetSecret(ctx context.Context, fab *fabric.Fabric, s *Secret) (clock.Vector, error) {
	if err := reserved.Ensure(ctx, fab, codeCollection); err != nil {
		return nil, err
	}
	_, found, err := read(ctx, fab, codeCollection, secretKey(s.Name))
	if err != nil {
		return nil, err
	}
	if !found {
		all, err := Secrets(fab)
		if err != nil {
			return nil, err
		}
		if len(all) >= MaxSecrets {
			return nil, ErrTooManySecrets
		}
	}
	receipt, err := fab.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, codeCollection, secretKey(s.Name), value.Object(
		value.Member{Name: "value", Value: value.String(s.Value)}, value.Member{Name: "changed", Value: value.Int(s.Changed)},
		value.Member{Name: "user", Value: value.String(s.User)}))}})
	return receipt.Vector, err
}

// ReadSecret returns the value of a secret.
func ReadSecret(ctx context.Context, fab *fabric.Fabric, name string) (string, error) {
	doc, found, err := read(ctx, fab, codeCollection, secretKey(name))
	if err != nil || !found {
		return "", cmp.Or(err, ErrNoSecret)
	}
	text, _ := doc.Get("value")
	return strings.Clone(text.Str()), nil
}

// Secrets lists the secrets by name, without their values.
func Secrets(fab *fabric.Fabric) (out []Secret, err error) {
	err = scan(fab, codeCollection, secretKey(""), func(key string, doc value.Value) bool {
		name, ok := strings.CutPrefix(key, secretKey(""))
		if !ok {
			return false
		}
		s := Secret{Name: strings.Clone(name)}
		changed, _ := doc.Get("changed")
		s.Changed, _ = changed.Int64()
		user, _ := doc.Get("user")
		s.User = strings.Clone(user.Str())
		out = append(out, s)
		return true
	})
	return out, err
}

// DropSecret removes a secret.
func DropSecret(ctx context.Context, fab *fabric.Fabric, name string) (clock.Vector, error) {
	receipt, err := fab.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, codeCollection, secretKey(name), value.Null())}})
	if code := fabric.CodeOf(err); code == fabric.NotFound || code == fabric.CollectionNotFound {
		err = ErrNoSecret
	}
	return receipt.Vector, err
}

package function

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Secret is a value that functions may read and nobody sees: Value is empty in lists.
type Secret struct {
	Name, Value string
	Changed     int64  // Unix milliseconds
	User        string // who has set it
}

// MostSecrets is how many a fabric has.
const MostSecrets = 1000

// Errors of secrets.
var (
	ErrNoSecret    = errors.New("secret not found")
	ErrSecretsFull = fmt.Errorf("a fabric has at most %d secrets", MostSecrets)
)

// secretKey is the key of a secret in the collection of codes, which every version hides. No function has an empty name.
func secretKey(name string) string { return ":" + name }

// SetSecret gives a secret a value.
func SetSecret(ctx context.Context, in *fabric.Fabric, s *Secret) (clock.Vector, error) {
	if err := provide(ctx, in, codes); err != nil {
		return nil, err
	}
	_, found, err := read(ctx, in, codes, secretKey(s.Name))
	if err != nil {
		return nil, err
	}
	if !found {
		all, err := Secrets(in)
		if err != nil {
			return nil, err
		}
		if len(all) >= MostSecrets {
			return nil, ErrSecretsFull
		}
	}
	receipt, err := in.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, codes, secretKey(s.Name), value.Object(
		value.Member{Name: "value", Value: value.String(s.Value)}, value.Member{Name: "changed", Value: value.Int(s.Changed)},
		value.Member{Name: "user", Value: value.String(s.User)}))}})
	return receipt.Vector, err
}

// ReadSecret gives the value of a secret.
func ReadSecret(ctx context.Context, in *fabric.Fabric, name string) (string, error) {
	doc, found, err := read(ctx, in, codes, secretKey(name))
	if err != nil || !found {
		return "", cmp.Or(err, ErrNoSecret)
	}
	text, _ := doc.Get("value")
	return strings.Clone(text.Str()), nil
}

// Secrets lists the secrets by name, without their values.
func Secrets(in *fabric.Fabric) (out []Secret, err error) {
	err = scan(in, codes, secretKey(""), func(key string, doc value.Value) bool {
		name, is := strings.CutPrefix(key, secretKey(""))
		if !is {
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
func DropSecret(ctx context.Context, in *fabric.Fabric, name string) (clock.Vector, error) {
	receipt, err := in.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, codes, secretKey(name), value.Null())}})
	if code := fabric.CodeOf(err); code == fabric.NotFound || code == fabric.CollectionNotFound {
		err = ErrNoSecret
	}
	return receipt.Vector, err
}

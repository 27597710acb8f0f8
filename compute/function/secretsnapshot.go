package function

import (
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
)

// SecretSnapshot reads each secret of a function at most once. A call and its redactor therefore have the same values, even if a secret
// changes during the call. It is not safe for concurrent use.
type SecretSnapshot struct {
	fabric   *fabric.Fabric
	names    []string
	values   map[string]string // empty for a secret that was missing
	redactor *Redactor
}

// SecretSnapshot returns a snapshot for one call or outgoing request.
func (f *Function) SecretSnapshot(fab *fabric.Fabric) *SecretSnapshot {
	return &SecretSnapshot{fabric: fab, names: f.Secrets, values: map[string]string{}}
}

// Get returns the value of a secret, or ErrNoSecret. The caller checks that the function may read it.
func (s *SecretSnapshot) Get(ctx context.Context, name string) (_ string, err error) {
	text, known := s.values[name]
	if !known {
		if text, err = ReadSecret(ctx, s.fabric, name); err != nil && !errors.Is(err, ErrNoSecret) {
			return "", err
		}
		s.values[strings.Clone(name)] = text
	}
	if text == "" {
		return "", ErrNoSecret
	}
	return text, nil
}

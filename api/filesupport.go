package api

import (
	"context"
	"fmt"
)

// RandomID returns 32 random hexadecimal digits.
func RandomID(s *Service) string { return fmt.Sprintf("%016x%016x", s.rand.Uint64(), s.rand.Uint64()) }

// NativeAuthorization returns the credential of a request in a form from which package access can derive others.
func NativeAuthorization(ctx context.Context, s *Service, e *Envelope) (string, error) {
	return e.nativeAuthorization(ctx, s)
}

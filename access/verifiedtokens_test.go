package access

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestCachedTokenNeedsSameTextAndSecretAndExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &Access{clock: env.RealClock()}
		s := signer{a, []byte("first")}
		text, _ := s.sign(claims{Scope: "shop", RegisteredClaims: jwt.RegisteredClaims{Issuer: scopedIssuer, ExpiresAt: jwt.NewNumericDate(s.now().Add(time.Minute))}})
		first, err := s.bearer(text)
		if again, _ := s.bearer(text); err != nil || again != first {
			t.Fatalf("the claims were not cached: %v", err)
		}
		var entry *verifiedToken
		for i := 0; entry == nil; i++ {
			entry = a.verified[i].Load()
		}
		for i := range a.verified { // every text now collides with the token
			a.verified[i].Store(entry)
		}
		if _, err := s.bearer("x" + text); err == nil {
			t.Error("another text was accepted")
		}
		if _, err := (signer{a, []byte("second")}).bearer(text); err == nil {
			t.Error("the token was accepted with another secret")
		}
		time.Sleep(time.Minute)
		if _, err := s.bearer(text); err == nil {
			t.Error("the token was accepted after its expiry")
		}
	})
}

package access

import (
	"math"
	"testing"
)

func TestAccessTokenWithDistantExpiry(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t, "ann")
	token, err := a.CreateAccessToken(t.Context(), "t", "ann", "forever", math.MaxInt64)
	if _, ok := a.byAccessToken("ann", token.Text); !ok {
		t.Errorf("the token is refused; creation: %v", err)
	}
}

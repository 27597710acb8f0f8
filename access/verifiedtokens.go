package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"sync/atomic"
)

// maxCachedTokenBytes is the length of the longest token whose claims are cached. It bounds the memory of the cache.
const maxCachedTokenBytes = 2 << 10

// verifiedTokens is a direct-mapped cache of the claims of tokens with a valid signature. It saves only decoding and verification:
// revocations are checked for every request, by signer.current.
type verifiedTokens [4096]atomic.Pointer[verifiedToken]

type verifiedToken struct {
	sum    [sha256.Size]byte // the token's hash; the token itself is a credential and is not kept
	secret []byte            // the signing secret that verified it
	claims *claims
}

// bearer verifies a JWT and returns its claims, which are shared and must not be changed. It accepts only a token from a sign-in, or a
// short-lived one that is limited to one fabric (a ticket).
func (s signer) bearer(text string) (*claims, error) {
	sum := sha256.Sum256([]byte(text))
	slot := &s.access.verified[int(binary.LittleEndian.Uint16(sum[:]))%len(s.access.verified)]
	if v := slot.Load(); v != nil && v.sum == sum && hmac.Equal(v.secret, s.secret) && s.now().Before(v.claims.ExpiresAt.Time) {
		return v.claims, nil
	}
	c, err := s.parseBearer(text)
	if err == nil && len(text) <= maxCachedTokenBytes {
		slot.Store(&verifiedToken{sum, s.secret, c})
	}
	return c, err
}

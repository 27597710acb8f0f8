package access

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"time"
)

// A link lets anybody read one resource as its maker. Unlike a ticket it is passed to strangers, so it is encrypted, and shows
// neither the maker nor the maker's attributes. In base64url it has:
//
//	1 byte    linkFormat
//	16 bytes  a random salt, from which the key derives
//	8 bytes   the expiry in Unix seconds
//	rest      a bearer token in AES-GCM, which also authenticates the bytes before it and the name of the resource
const (
	linkFormat      = 1
	linkExpiryAt    = 17
	linkHeaderBytes = linkExpiryAt + 8
)

// LinkGrace is how long the credential in a link outlasts the link, so that a download in several requests can finish.
const LinkGrace = time.Hour

// IssueLink exchanges an Authorization header for a link to a resource. The link does not outlive that credential.
func IssueLink(ctx context.Context, a *Access, header string, local bool, resource string, life time.Duration) (link string, expires time.Time, err error) {
	id, err := a.Authenticate(ctx, header, local)
	if err != nil {
		return "", expires, err
	}
	s, err := a.signer()
	if err != nil {
		return "", expires, err
	}
	expires = s.now().Add(life + time.Second - 1).Truncate(time.Second)
	until, err := s.capExpiry(header, expires.Add(LinkGrace))
	if err != nil {
		return "", expires, err
	}
	if until.Before(expires) {
		expires = until
	}
	token, err := s.token(id, until)
	if err != nil {
		return "", expires, err
	}
	head := make([]byte, linkExpiryAt)
	a.random.fill(head)
	head[0] = linkFormat
	head = binary.BigEndian.AppendUint64(head, uint64(expires.Unix()))
	aead, nonce := linkCipher(s.secret, head)
	return base64.RawURLEncoding.EncodeToString(aead.Seal(head, nonce, []byte(token), []byte(resource))), expires, nil
}

// RedeemLink returns the Authorization header that a link stands for. The caller must use it only to read the resource.
func RedeemLink(a *Access, link, resource string) (header string, err error) {
	s, err := a.signer()
	if err != nil {
		return "", err
	}
	token, ok := openLink(s.secret, link, resource, s.now())
	if !ok {
		return "", fmt.Errorf("%w: the link is invalid or has expired: request a new one", ErrUnauthorized)
	}
	return "bearer " + token, nil
}

func openLink(secret []byte, link, resource string, now time.Time) (token string, ok bool) {
	data, err := base64.RawURLEncoding.DecodeString(link)
	if err != nil || len(data) < linkHeaderBytes || data[0] != linkFormat || now.Unix() >= int64(binary.BigEndian.Uint64(data[linkExpiryAt:])) {
		return "", false
	}
	aead, nonce := linkCipher(secret, data[:linkHeaderBytes])
	plain, err := aead.Open(nil, nonce, data[linkHeaderBytes:], []byte(resource))
	return string(plain), err == nil
}

// linkCipher returns the cipher of one link. Its key is used once, so the nonce is constant.
func linkCipher(secret, head []byte) (aead cipher.AEAD, nonce []byte) {
	mac := hmac.New(sha256.New, secret)
	mac.Write(append([]byte("link\x00"), head...))
	block, _ := aes.NewCipher(mac.Sum(nil)) // 32 bytes are a valid key
	aead, _ = cipher.NewGCM(block)
	return aead, make([]byte, aead.NonceSize())
}

package issuer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

const (
	maxKeys    = 100
	minRSABits = 2048
	maxRSABits = 8192
)

// Keys are the public signing keys of an identity provider. A Keys value is immutable.
type Keys struct {
	Text string // a JWKS with only these keys, in a stable order
	list []key
}

// key is a JSON Web Key.
type key struct {
	Type      string `json:"kty"`
	ID        string `json:"kid,omitempty"`
	Use       string `json:"use,omitempty"`
	Algorithm string `json:"alg,omitempty"`
	Curve     string `json:"crv,omitempty"`
	N         string `json:"n,omitempty"`
	E         string `json:"e,omitempty"`
	X         string `json:"x,omitempty"`
	Y         string `json:"y,omitempty"`

	public crypto.PublicKey
}

// ParseKeys reads a JWKS. It skips keys that are weak, symmetric, of an unknown type, or not for signatures.
func ParseKeys(text []byte) (*Keys, error) {
	var set struct {
		Keys []key `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil || set.Keys == nil {
		return nil, errors.New(`the answer is not a JWKS of the form {"keys": [...]}`)
	}
	if len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("the JWKS has %d keys, at most %d are possible", len(set.Keys), maxKeys)
	}
	for i := range set.Keys {
		set.Keys[i].public = set.Keys[i].decode()
	}
	set.Keys = slices.DeleteFunc(set.Keys, func(k key) bool { return k.public == nil || k.Use != "" && k.Use != "sig" })
	slices.SortStableFunc(set.Keys, func(a, b key) int { return strings.Compare(a.ID, b.ID) })
	canonical, err := json.Marshal(set)
	return &Keys{Text: string(canonical), list: set.Keys}, err
}

// Len returns the number of keys.
func (k *Keys) Len() int { return len(k.list) }

// decode returns nil for a key that cannot be used.
func (k *key) decode() crypto.PublicKey {
	switch k.Type {
	case "RSA":
		n, e := new(big.Int).SetBytes(decodeBytes(k.N)), new(big.Int).SetBytes(decodeBytes(k.E))
		if n.BitLen() >= minRSABits && n.BitLen() <= maxRSABits && e.BitLen() >= 2 && e.BitLen() <= 31 {
			return &rsa.PublicKey{N: n, E: int(e.Int64())}
		}
	case "EC":
		for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
			const uncompressed = 4
			public, err := ecdsa.ParseUncompressedPublicKey(curve, slices.Concat([]byte{uncompressed}, decodeBytes(k.X), decodeBytes(k.Y)))
			if err == nil && curve.Params().Name == k.Curve {
				return public
			}
		}
	case "OKP":
		if x := decodeBytes(k.X); k.Curve == "Ed25519" && len(x) == ed25519.PublicKeySize {
			return ed25519.PublicKey(x)
		}
	}
	return nil
}

func decodeBytes(text string) []byte {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
	if err != nil {
		return nil
	}
	return b
}

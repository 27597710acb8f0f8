package webcrypto

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/big"
	"slices"
	"strings"
)

// base64URL is a binary member of a JWK.
type base64URL []byte

// MarshalText encodes without padding.
func (b base64URL) MarshalText() ([]byte, error) {
	return base64.RawURLEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText refuses numbers that are longer than those of the largest key.
func (b *base64URL) UnmarshalText(text []byte) (err error) {
	*b, err = base64.RawURLEncoding.DecodeString(strings.TrimRight(string(text), "="))
	if len(*b) > maxRSABits/8+1 {
		return errKeySize
	}
	return err
}

// JWK is the key material of an asymmetric JSON Web Key (RFC 7518 and RFC 8037).
type JWK struct {
	Type  string    `json:"kty"`
	Curve string    `json:"crv,omitempty"`
	X     base64URL `json:"x,omitempty"`
	Y     base64URL `json:"y,omitempty"`
	N     base64URL `json:"n,omitempty"`
	E     base64URL `json:"e,omitempty"`
	D     base64URL `json:"d,omitempty"`
	P     base64URL `json:"p,omitempty"`
	Q     base64URL `json:"q,omitempty"`
	DP    base64URL `json:"dp,omitempty"`
	DQ    base64URL `json:"dq,omitempty"`
	QI    base64URL `json:"qi,omitempty"`
}

func (a Algorithm) parseJWK(data []byte) (any, error) {
	var j JWK
	if err := json.Unmarshal(data, &j); err != nil {
		return nil, err
	}
	point := j.X
	switch {
	case j.Type == "RSA":
		return j.rsaKey()
	case j.Type == "EC" && a.Name == "ECDSA" && j.Curve == a.NamedCurve && len(j.X) == len(j.Y):
		const uncompressed = 4
		point = slices.Concat(base64URL{uncompressed}, j.X, j.Y)
	case j.Type != "OKP" || a.Name != "Ed25519" || j.Curve != a.Name:
		return nil, errKeyType
	}
	public, err := a.parseRaw(point)
	if err != nil || j.D == nil {
		return public, err
	}
	var private any
	if j.Type == "EC" {
		private, err = ecdsa.ParseRawPrivateKey(a.curve(), j.D)
	} else if len(j.D) == ed25519.SeedSize {
		private = ed25519.NewKeyFromSeed(j.D)
	}
	if err != nil || !public.Equal(publicOf(private)) {
		return nil, errors.New("the member d does not belong to the public key")
	}
	return private, nil
}

func (j *JWK) rsaKey() (any, error) {
	n, e := bigInt(j.N), bigInt(j.E)
	if n.BitLen() < minRSABits || n.BitLen() > maxRSABits {
		return nil, errKeySize
	}
	if e.BitLen() < 2 || e.BitLen() > 31 {
		return nil, errors.New("the exponent e must have 2 to 31 bits")
	}
	public := rsa.PublicKey{N: n, E: int(e.Int64())}
	if j.D == nil {
		return &public, nil
	}
	private := &rsa.PrivateKey{PublicKey: public, D: bigInt(j.D), Primes: []*big.Int{bigInt(j.P), bigInt(j.Q)}}
	private.Precompute()
	return private, private.Validate()
}

// ExportJWK converts a key from DER.
func ExportJWK(der []byte, private bool) (JWK, error) {
	var j JWK
	key, err := parseDER(der, private)
	if err != nil {
		return j, err
	}
	switch k := publicOf(key).(type) {
	case ed25519.PublicKey:
		j = JWK{Type: "OKP", Curve: "Ed25519", X: base64URL(k)}
	case *ecdsa.PublicKey:
		point, err := k.Bytes()
		if err != nil {
			return j, err
		}
		middle := 1 + len(point)/2
		j = JWK{Type: "EC", Curve: k.Params().Name, X: point[1:middle], Y: point[middle:]}
	case *rsa.PublicKey:
		j = JWK{Type: "RSA", N: k.N.Bytes(), E: big.NewInt(int64(k.E)).Bytes()}
	}
	switch k := key.(type) {
	case ed25519.PrivateKey:
		j.D = k.Seed()
	case *ecdsa.PrivateKey:
		j.D, err = k.Bytes()
	case *rsa.PrivateKey:
		if len(k.Primes) != 2 {
			return j, errors.New("a key with more than two primes can only be exported as pkcs8")
		}
		j.D, j.P, j.Q = k.D.Bytes(), k.Primes[0].Bytes(), k.Primes[1].Bytes()
		j.DP, j.DQ, j.QI = k.Precomputed.Dp.Bytes(), k.Precomputed.Dq.Bytes(), k.Precomputed.Qinv.Bytes()
	}
	return j, err
}

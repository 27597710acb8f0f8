package webcrypto

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// RSA cannot be interrupted, so the size of its keys bounds its time.
const (
	minRSABits       = 1024
	maxRSABits       = 4096
	generatedRSABits = 2048
	maxDERBytes      = 2600 // fits a private key of maxRSABits
)

var (
	errKeyType = errors.New("the key does not match the algorithm, the curve or the format")
	errKeySize = fmt.Errorf("the size of the key is not supported: RSA keys have %d to %d bits", minRSABits, maxRSABits)
)

// Key is an asymmetric key.
type Key struct {
	Private        []byte `json:"private,omitempty"` // PKCS #8
	Public         []byte `json:"public"`            // SPKI
	ModulusLength  int    `json:"modulusLength,omitempty"`
	PublicExponent []byte `json:"publicExponent,omitempty"`
}

func parseDER(der []byte, private bool) (key any, err error) {
	form, parse := "SPKI", x509.ParsePKIXPublicKey
	if private {
		form, parse = "PKCS #8", x509.ParsePKCS8PrivateKey
	}
	if len(der) > maxDERBytes {
		return nil, errKeySize
	}
	if key, err = parse(der); err != nil {
		return nil, fmt.Errorf("the key is not valid %s in DER; for PEM, decode the base64 between its first and last line", form)
	}
	if k, ok := publicOf(key).(*rsa.PublicKey); ok && (k.N.BitLen() < minRSABits || k.N.BitLen() > maxRSABits) {
		return nil, errKeySize
	}
	return key, nil
}

func publicOf(key any) any {
	if signer, ok := key.(crypto.Signer); ok {
		return signer.Public()
	}
	return key
}

func (a Algorithm) curve() elliptic.Curve {
	switch a.NamedCurve {
	case "P-384":
		return elliptic.P384()
	case "P-521":
		return elliptic.P521()
	}
	return elliptic.P256()
}

// encodeKey checks a parsed or generated key against the algorithm, and encodes it in DER. A non-nil err, from creating the
// key, is returned as it is.
func (a Algorithm) encodeKey(key any, err error) (Key, error) {
	var out Key
	if err != nil {
		return out, err
	}
	matches := false
	switch k := publicOf(key).(type) {
	case ed25519.PublicKey:
		matches = a.Name == "Ed25519"
	case *ecdsa.PublicKey:
		matches = a.Name == "ECDSA" && k.Params().Name == a.NamedCurve
	case *rsa.PublicKey:
		matches = strings.HasPrefix(a.Name, "RSA")
		out.ModulusLength, out.PublicExponent = k.N.BitLen(), big.NewInt(int64(k.E)).Bytes()
	}
	if !matches {
		return out, errKeyType
	}
	if _, private := key.(crypto.Signer); private {
		if out.Private, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
			return out, err
		}
	}
	out.Public, err = x509.MarshalPKIXPublicKey(publicOf(key))
	return out, err
}

// Generate creates a key pair.
func (a Algorithm) Generate() (Key, error) {
	switch a.Name {
	case "Ed25519":
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return a.encodeKey(key, err)
	case "ECDSA":
		return a.encodeKey(ecdsa.GenerateKey(a.curve(), rand.Reader))
	}
	return a.encodeKey(rsa.GenerateKey(rand.Reader, generatedRSABits))
}

// Import reads a key in the format raw, spki, pkcs8 or jwk.
func (a Algorithm) Import(format string, data []byte) (Key, error) {
	switch format {
	case "raw":
		return a.encodeKey(a.parseRaw(data))
	case "jwk":
		return a.encodeKey(a.parseJWK(data))
	}
	return a.encodeKey(parseDER(data, format == "pkcs8"))
}

// publicKey is the interface of all public keys of the standard library.
type publicKey interface{ Equal(crypto.PublicKey) bool }

func (a Algorithm) parseRaw(data []byte) (publicKey, error) {
	switch {
	case a.Name == "ECDSA":
		return ecdsa.ParseUncompressedPublicKey(a.curve(), data)
	case a.Name == "Ed25519" && len(data) == ed25519.PublicKeySize:
		return ed25519.PublicKey(data), nil
	}
	return nil, errKeyType
}

// ExportRaw returns the point of a public key on a curve.
func ExportRaw(der []byte) ([]byte, error) {
	key, err := parseDER(der, false)
	if err != nil {
		return nil, err
	}
	switch k := key.(type) {
	case ed25519.PublicKey:
		return k, nil
	case *ecdsa.PublicKey:
		return k.Bytes()
	}
	return nil, errKeyType
}

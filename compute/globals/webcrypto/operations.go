// Package webcrypto computes the operations of the Web Cryptography API with Go's standard library.
//
// It keeps no state: a key is its raw bytes, or DER in PKCS #8 or SPKI form. The script that calls it checks the usages of keys.
// Every operation takes time linear in its input, is bounded by the size of keys, or can be interrupted.
package webcrypto

import (
	"context"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha1" // these three register their hashes
	_ "crypto/sha256"
	_ "crypto/sha512"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
)

// Hash is a hash function, which JSON gives by name.
type Hash struct{ id crypto.Hash }

// UnmarshalText looks up a name such as SHA-256.
func (h *Hash) UnmarshalText(name []byte) error {
	for _, id := range []crypto.Hash{crypto.SHA1, crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		if id.String() == string(name) {
			h.id = id
			return nil
		}
	}
	return fmt.Errorf("unknown hash %q", name)
}

// Algorithm holds the parameters of an operation and of its key. Hash must be set if the algorithm has one.
type Algorithm struct {
	Name, NamedCurve string
	Hash             Hash
	Iterations       uint32
	SaltLength       uint16 // bytes
	TagLength        uint8  // bits
}

// Digest hashes data.
func (a Algorithm) Digest(data []byte) []byte {
	h := a.Hash.id.New()
	h.Write(data)
	return h.Sum(nil)
}

func (a Algorithm) mac(key, data []byte) []byte {
	h := hmac.New(a.Hash.id.New, key)
	h.Write(data)
	return h.Sum(nil)
}

// Sign signs data with a secret or private key.
func (a Algorithm) Sign(key, data []byte) ([]byte, error) {
	if a.Name == "HMAC" {
		return a.mac(key, data), nil
	}
	parsed, err := parseDER(key, true)
	if err != nil {
		return nil, err
	}
	switch k := parsed.(type) {
	case ed25519.PrivateKey:
		return ed25519.Sign(k, data), nil
	case *ecdsa.PrivateKey:
		r, s, err := ecdsa.Sign(rand.Reader, k, a.Digest(data))
		if err != nil {
			return nil, err
		}
		size := (k.Params().BitSize + 7) / 8
		return append(r.FillBytes(make([]byte, size)), s.FillBytes(make([]byte, size))...), nil
	case *rsa.PrivateKey:
		if a.Name == "RSA-PSS" {
			return rsa.SignPSS(rand.Reader, k, a.Hash.id, a.Digest(data), &rsa.PSSOptions{SaltLength: int(a.SaltLength)})
		}
		return rsa.SignPKCS1v15(nil, k, a.Hash.id, a.Digest(data))
	}
	return nil, errKeyType
}

// Verify checks a signature with a secret or public key.
func (a Algorithm) Verify(key, data, signature []byte) (bool, error) {
	if a.Name == "HMAC" {
		return hmac.Equal(a.mac(key, data), signature), nil
	}
	parsed, err := parseDER(key, false)
	if err != nil {
		return false, err
	}
	switch k := parsed.(type) {
	case ed25519.PublicKey:
		return ed25519.Verify(k, data, signature), nil
	case *ecdsa.PublicKey:
		size := (k.Params().BitSize + 7) / 8
		return len(signature) == 2*size && ecdsa.Verify(k, a.Digest(data), bigInt(signature[:size]), bigInt(signature[size:])), nil
	case *rsa.PublicKey:
		if a.Name == "RSA-PSS" {
			return rsa.VerifyPSS(k, a.Hash.id, a.Digest(data), signature, &rsa.PSSOptions{SaltLength: int(a.SaltLength)}) == nil, nil
		}
		return rsa.VerifyPKCS1v15(k, a.Hash.id, a.Digest(data), signature) == nil, nil
	}
	return false, errKeyType
}

func bigInt(data []byte) *big.Int { return new(big.Int).SetBytes(data) }

const (
	// maxDeriveBytes bounds the salt, the info and the result of a derivation, whose work is their product.
	maxDeriveBytes = 16 << 10
	// pollIterations is the number of PBKDF2 iterations between two checks of the time limit.
	pollIterations = 1024
)

// Derive computes size bytes with HKDF or PBKDF2. It returns early once stopped reports true.
func (a Algorithm) Derive(key, salt, info []byte, size int, stopped func() bool) ([]byte, error) {
	if size < 0 || max(size, len(salt), len(info)) > maxDeriveBytes {
		return nil, fmt.Errorf("the salt, the info and the result have at most %d bytes each", maxDeriveBytes)
	}
	if a.Name == "HKDF" {
		return hkdf.Key(a.Hash.id.New, key, salt, string(info), size)
	}
	if a.Iterations == 0 {
		return nil, errors.New("iterations must be at least 1")
	}
	// This is RFC 8018, section 5.2. crypto/pbkdf2 cannot be interrupted.
	prf := hmac.New(a.Hash.id.New, key)
	var out []byte
	for index := uint32(1); len(out) < size; index++ {
		block := make([]byte, prf.Size())
		u := binary.BigEndian.AppendUint32(append([]byte(nil), salt...), index)
		for n := range a.Iterations {
			if n%pollIterations == 0 && stopped() {
				return nil, context.Canceled
			}
			prf.Reset()
			prf.Write(u)
			u = prf.Sum(u[:0])
			subtle.XORBytes(block, block, u)
		}
		out = append(out, block...)
	}
	return out[:size], nil
}

func (a Algorithm) gcm(key, iv []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	switch {
	case err != nil:
		return nil, err
	case a.TagLength == 128:
		return cipher.NewGCMWithNonceSize(block, len(iv))
	case len(iv) == 12 && a.TagLength%8 == 0 && a.TagLength >= 96:
		return cipher.NewGCMWithTagSize(block, int(a.TagLength/8))
	}
	return nil, errors.New("tagLength must be 128, or 96, 104, 112 or 120 with an iv of 12 bytes")
}

// Encrypt encrypts with AES-GCM.
func (a Algorithm) Encrypt(key, data, iv, additional []byte) ([]byte, error) {
	aead, err := a.gcm(key, iv)
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, iv, data, additional), nil
}

// Decrypt reverses Encrypt.
func (a Algorithm) Decrypt(key, data, iv, additional []byte) ([]byte, error) {
	aead, err := a.gcm(key, iv)
	if err != nil {
		return nil, err
	}
	return aead.Open(nil, iv, data, additional)
}

package encrypted

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/internal/invariant"
)

// ErrKey marks data that none of the given keys can decrypt.
var ErrKey = errors.New("no such key")

// keyBytes is the length of all keys: AES-256.
const keyBytes = 32

// plainKeyword replaces the current key to request that new files are written in plain text.
const plainKeyword = "none"

// Keys are the keys of a location, which its operator supplies. The first is the current key; the others are used only to
// decrypt.
type Keys struct {
	plain bool // there is no current key: files are converted to plain text
	list  []locationKey
}

type locationKey struct {
	name   string // identifies the key without revealing it
	secret []byte
}

// NewKey generates a random key in the format that ParseKeys reads.
func NewKey() string { return base64.StdEncoding.EncodeToString(random(keyBytes)) }

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// ParseKeys reads keys of 32 bytes each in base64, separated by white space or
// commas. If the first word is "none", new files are written in plain text.
// Lines that begin with # are ignored.
func ParseKeys(text string) (*Keys, error) {
	k := &Keys{}
	var words []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
			words = append(words, strings.FieldsFunc(line, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })...)
		}
	}
	for i, word := range words {
		if i == 0 && word == plainKeyword {
			k.plain = true
			continue
		}
		secret, err := base64.StdEncoding.DecodeString(word)
		if err != nil || len(secret) != keyBytes {
			return nil, fmt.Errorf("key %d of %d: want %d bytes in base64, as `selvedge encryption key` makes them", i+1, len(words), keyBytes)
		}
		k.list = append(k.list, locationKey{fingerprint(secret), secret})
	}
	if len(k.list) == 0 {
		return nil, errors.New("there is no key")
	}
	return k, nil
}

// Plain reports whether new files are to be written in plain text.
func (k *Keys) Plain() bool { return k.plain }

// Names lists the names of the keys, for messages.
func (k *Keys) Names() []string {
	var names []string
	for _, key := range k.list {
		names = append(names, key.name)
	}
	return names
}

func (k *Keys) find(name string) (locationKey, bool) {
	for _, key := range k.list {
		if key.name == name {
			return key, true
		}
	}
	return locationKey{}, false
}

// fingerprint is short enough for messages, and long enough to distinguish the keys of one location.
func fingerprint(secret []byte) string {
	return hex.EncodeToString(derive(secret, nil, "selvedge name of a key", 8))
}

// derive derives n bytes from secret with HKDF. They reveal nothing about secret.
func derive(secret, salt []byte, purpose string, n int) []byte {
	out, err := hkdf.Key(sha256.New, secret, salt, purpose, n)
	invariant.Check(err == nil, "%v", err) // it fails only for lengths far above those used here
	return out
}

func newBlock(secret []byte) cipher.Block {
	block, err := aes.NewCipher(secret)
	invariant.Check(err == nil, "%v", err) // all keys have a valid length
	return block
}

// seal encrypts a data key under the location's key, and authenticates
// additionalData with it.
func (l locationKey) seal(text, additionalData []byte) []byte {
	return l.aead().Seal(nil, nil, text, additionalData)
}

func (l locationKey) open(sealed, additionalData []byte) ([]byte, error) {
	return l.aead().Open(nil, nil, sealed, additionalData)
}

// aead prepends a random nonce to each ciphertext.
func (l locationKey) aead() cipher.AEAD {
	box, err := cipher.NewGCMWithRandomNonce(newBlock(l.secret))
	invariant.Check(err == nil, "%v", err) // it fails only for other ciphers
	return box
}

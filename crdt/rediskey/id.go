package rediskey

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// The _key of a key's document is Prefix and the digest of its name. A member adds a letter for its type, and its own digest.

// Prefix begins the _key of every document of this package, and of no other.
const Prefix = "~"

// digits are in ascending order, so that documents sort as their digests do.
const digits = "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz"

var digestEncoding = base64.NewEncoding(digits).WithPadding(base64.NoPadding).Strict()

const (
	digestChars = 22
	// KeyChars is the length of the _key of a key's document, which begins that of each member.
	KeyChars    = len(Prefix) + digestChars
	memberChars = KeyChars + 1 + digestChars
	typeLetters = "..hszlx" // by Type
)

// Digest identifies a name of any length: the first 128 bits of its SHA-256.
type Digest [16]byte

// DigestOf returns the digest of a name.
func DigestOf(name string) Digest {
	sum := sha256.Sum256([]byte(name))
	return Digest(sum[:16])
}

// ID identifies a document. That of a key itself has the type String and no member.
type ID struct {
	Key    Digest
	Type   Type
	Member Digest
}

// AppendKey appends the document's _key.
func (id ID) AppendKey(dst []byte) []byte {
	dst = digestEncoding.AppendEncode(append(dst, Prefix...), id.Key[:])
	if id.Type == String {
		return dst
	}
	return digestEncoding.AppendEncode(append(dst, typeLetters[id.Type]), id.Member[:])
}

// ParseID reads a _key.
func ParseID(key string) (id ID, ok bool) {
	decode := func(into *Digest, text string) bool {
		n, err := digestEncoding.Decode(into[:], []byte(text))
		return err == nil && n == len(into)
	}
	if len(key) != KeyChars && len(key) != memberChars || !IsKey(key) || !decode(&id.Key, key[len(Prefix):KeyChars]) {
		return ID{}, false
	}
	if len(key) == KeyChars {
		id.Type = String
		return id, true
	}
	letter := strings.IndexByte(typeLetters, key[KeyChars])
	id.Type = Type(letter)
	return id, letter > int(String) && decode(&id.Member, key[KeyChars+1:])
}

// IsKey reports whether a _key belongs to this package.
func IsKey(key string) bool { return strings.HasPrefix(key, Prefix) }

// Names says what a document is about.
type Names struct {
	Key    string
	Type   Type   // String for the key itself
	Member string // of a list, the position
}

// ID returns the identity of the document.
func (n Names) ID() ID {
	id := ID{Key: DigestOf(n.Key), Type: n.Type}
	if n.Type != String {
		id.Member = DigestOf(n.Member)
	}
	return id
}

package scope

import (
	"bytes"
	"encoding/base64"
	"iter"
	"net/url"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
)

// Where documents are sharded by a field, the bare key ana can belong to a data subject of any shard. What pipelines and triggers derive
// from such a message is filed under a placeholder, s1of3:bare=ana; in the first of three shards. No erasure removes that, because the data
// may be another subject's. Instead the erasure of each possible subject waits until no stored text has the placeholder.

const (
	placeholderStart = ":bare="
	placeholderEnd   = ";"
	// base64Mark precedes a name in base64, which is shorter than its escaped form in most scripts. Escaping never writes it.
	base64Mark = "*"
	// maxPlaceholderName keeps the key of a timer or request within its limit. The placeholder of a name whose encoding is longer has none.
	maxPlaceholderName = 80
)

// SubjectOfMessage is Schema.SubjectOfMessage, but returns a placeholder for a bare key whose subject is unclear.
func SubjectOfMessage(s *schema.Schema, shard, key string, payload []byte) string {
	if !s.HasUnclearKeys(shard) {
		return region.SubjectOfMessage(shard, key, payload)
	}
	subject, name := region.StatedSubject(shard, key, payload)
	if name == "" {
		return subject
	}
	name, _, _ = strings.Cut(name, ":") // as in region.SubjectOf
	return shard + placeholderStart + encodeName(name) + placeholderEnd
}

// encodeName returns a bare name as a placeholder has it, or "" if it does not fit.
func encodeName(name string) string {
	encoded := url.QueryEscape(name)
	if len(encoded) > maxPlaceholderName {
		encoded = base64Mark + base64.RawURLEncoding.EncodeToString([]byte(name))
	}
	if len(encoded) > maxPlaceholderName {
		return ""
	}
	return encoded
}

func decodeName(encoded string) (string, error) {
	if rest, found := strings.CutPrefix(encoded, base64Mark); found {
		name, err := base64.RawURLEncoding.DecodeString(rest)
		return string(name), err
	}
	return url.QueryUnescape(encoded)
}

// IsPlaceholder reports whether a result of SubjectOfMessage stands for an unclear subject.
func IsPlaceholder(shard, subject string) bool {
	rest, found := strings.CutPrefix(subject, shard)
	return found && strings.HasPrefix(rest, placeholderStart) && strings.HasSuffix(rest, placeholderEnd)
}

// PlaceholderNames iterates over the bare names in the placeholders that some stored bytes of a shard have. "" stands for any name.
func PlaceholderNames(shard string, stored []byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		start := []byte(shard + placeholderStart)
		for _, rest, found := bytes.Cut(stored, start); found; _, rest, found = bytes.Cut(rest, start) {
			escaped, _, ends := bytes.Cut(rest[:min(len(rest), maxPlaceholderName+len(placeholderEnd))], []byte(placeholderEnd))
			if name, err := decodeName(string(escaped)); ends && err == nil && !yield(name) {
				return
			}
		}
	}
}

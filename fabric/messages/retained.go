package messages

import (
	"encoding/base64"
	"hash/fnv"
	"strings"
)

// RetainedKey returns the key of the document for the key of a retained message. It escapes byte by byte, so that readers can scan by prefix,
// and shortens a long key with a hash.
func RetainedKey(key string) string {
	const hex, maxBytes = "0123456789ABCDEF", 200
	var out strings.Builder
	for _, c := range []byte(key) {
		switch {
		case c == '/':
			out.WriteByte(':')
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_', c == '-', c == '.':
			out.WriteByte(c)
		default:
			out.Write([]byte{'=', hex[c>>4], hex[c&15]})
		}
	}
	if out.Len() == 0 {
		return "=" // a message without a key
	}
	if out.Len() <= maxBytes {
		return out.String()
	}
	h := fnv.New128a()
	_, _ = h.Write([]byte(key))
	return out.String()[:maxBytes] + "==" + base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}

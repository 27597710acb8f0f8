package requests

import (
	"fmt"
	"strings"
)

// splitURL splits a URL after its authority.
func splitURL(address string) (server, rest string) {
	scheme, after, _ := strings.Cut(address, "://")
	end := strings.IndexAny(after, "/?#")
	if end < 0 {
		return address, ""
	}
	end += len(scheme) + len("://")
	return address[:end], address[end:]
}

// SchemeAndHost returns the scheme and the host of a URL. Unlike the path and the query, they rarely hold a token.
func SchemeAndHost(address string) string {
	server, _ := splitURL(address)
	return server
}

// escapeURL percent-encodes the bytes that RFC 3986 allows in neither a path nor a query, keeps existing escapes, and drops the fragment.
// Package url would send a query as it is, and would decode %2F in a path that has any such byte.
func escapeURL(address string) string {
	server, rest := splitURL(address)
	rest, _, _ = strings.Cut(rest, "#")
	out := []byte(server)
	for i := range len(rest) {
		switch c := rest[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', strings.IndexByte("-._~!$&'()*+,;=:@/?", c) >= 0,
			c == '%' && i+2 < len(rest) && isHex(rest[i+1]) && isHex(rest[i+2]),
			c < ' ', c == 0x7f: // url.Parse refuses control characters
			out = append(out, c)
		default:
			out = fmt.Appendf(out, "%%%02X", c)
		}
	}
	return string(out)
}

func isHex(c byte) bool { return strings.IndexByte("0123456789abcdefABCDEF", c) >= 0 }

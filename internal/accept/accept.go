// Package accept reads the HTTP headers in which a client says what it accepts.
package accept

import (
	"strconv"
	"strings"
)

// Gzip reports whether the value of an Accept-Encoding header allows gzip. An entry for gzip takes precedence over "*".
func Gzip(header string) bool {
	byWildcard := false
	for entry := range strings.SplitSeq(strings.ToLower(header), ",") {
		coding, q, hasWeight := strings.Cut(entry, ";")
		allowed := true
		if hasWeight {
			weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(q), "q="), 64)
			allowed = err == nil && weight > 0
		}
		switch strings.TrimSpace(coding) {
		case "gzip":
			return allowed
		case "*":
			byWildcard = allowed
		}
	}
	return byWildcard
}

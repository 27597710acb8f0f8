// Package accept reads the HTTP headers in which a client says what it accepts.
package accept

import (
	"strconv"
	"strings"
)

// Gzip reports whether the value of an Accept-Encoding header allows gzip.
func Gzip(header string) bool {
	for one := range strings.SplitSeq(header, ",") {
		coding, q, weighed := strings.Cut(one, ";")
		if name := strings.TrimSpace(coding); name != "gzip" && name != "*" {
			continue
		}
		if !weighed {
			return true
		}
		weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(q), "q="), 64)
		return err == nil && weight > 0
	}
	return false
}

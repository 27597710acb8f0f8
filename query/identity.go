package query

import "strings"

// MayReadIdentity reports whether a query may depend on its caller through a function such as CURRENT_USER. CALL and APPLY count,
// because they can compute that name. It does not parse the query or allocate, and can report false positives.
func MayReadIdentity(text string) bool {
	const prefix = "CURRENT_"
	start := 0
	for end := 0; end <= len(text); end++ {
		if end < len(text) && isLetterOrUnderscore(text[end]) {
			continue
		}
		word := text[start:end]
		if len(word) >= len("CALL") && (word[0]|0x20 == 'c' || word[0]|0x20 == 'a') && (strings.EqualFold(word, "CALL") || strings.EqualFold(word, "APPLY") ||
			len(word) > len(prefix) && strings.EqualFold(word[:len(prefix)], prefix)) {
			return true
		}
		start = end + 1
	}
	return false
}

func isLetterOrUnderscore(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '_'
}

package redis

// MaxPatternBytes bounds a pattern, because Match takes time for the product of both lengths.
const MaxPatternBytes = 1024

// Match reports whether a text matches a pattern of KEYS: * is any bytes, ? one byte, [a-c] and [^a-c] a class, and \ quotes.
func Match(pattern, text string) bool {
	if text == "" {
		return pattern == "" || pattern == "*" // as in Redis, where ** needs a byte
	}
	// Only the last star ever has to take more bytes, so there is no recursion.
	p, t, star, resume := 0, 0, -1, 0
	for t < len(text) {
		if p < len(pattern) && pattern[p] == '*' {
			p++
			if p == len(pattern) {
				return true
			}
			star, resume = p, t
			continue
		}
		if width, ok := matchByte(pattern[p:], text[t]); ok {
			p, t = p+width, t+1
			continue
		}
		if star < 0 {
			return false
		}
		resume++
		p, t = star, resume
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// matchByte matches a byte against the first element of a pattern, and returns the length of that element.
func matchByte(pattern string, b byte) (width int, ok bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == b
	case pattern[0] != '[':
		return 1, pattern[0] == b
	}
	i, negated := 1, len(pattern) > 1 && pattern[1] == '^'
	if negated {
		i++
	}
	for ; i < len(pattern) && pattern[i] != ']'; i++ {
		low, high := pattern[i], pattern[i]
		if low == '\\' && i+1 < len(pattern) {
			i++
			low, high = pattern[i], pattern[i]
		} else if i+2 < len(pattern) && pattern[i+1] == '-' {
			i += 2
			high = pattern[i]
		}
		ok = ok || min(low, high) <= b && b <= max(low, high)
	}
	return min(i+1, len(pattern)), ok != negated
}

func (v *check) pattern(text string) string {
	v.require(len(text) <= MaxPatternBytes, "ERR the pattern has more than 1024 bytes; use a shorter one")
	return text
}

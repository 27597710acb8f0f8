// Package weburl parses and edits URLs by the WHATWG URL Standard, which differs from net/url in most details.
package weburl

import (
	"slices"
	"strconv"
	"strings"
)

// URL is a parsed URL. All parts are percent-encoded.
type URL struct {
	scheme, username, password string
	host, port                 string
	hasHost                    bool // a host may be present and empty
	path                       []string
	opaque                     bool   // path has one element, as in mailto:ada@example.org
	query, fragment            string // with their leading ? and #; empty if absent
}

// The percent-encode sets. All include control characters and bytes beyond ASCII.
const (
	fragmentSet = " \"<>`"
	querySet    = " \"#<>"
	pathSet     = querySet + "?^`{}"
	userinfoSet = pathSet + `/:;=@[\]|`
)

func percentEncode(text, set string) string {
	const hex = "0123456789ABCDEF"
	out := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || strings.IndexByte(set, c) >= 0 {
			out = append(out, '%', hex[c>>4], hex[c&15])
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

// Decode replaces percent escapes by their bytes, and keeps malformed ones.
func Decode(text string) []byte {
	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) {
			if n, err := strconv.ParseUint(text[i+1:i+3], 16, 8); err == nil {
				c, i = byte(n), i+2
			}
		}
		out = append(out, c)
	}
	return out
}

func defaultPort(scheme string) string {
	switch scheme {
	case "http", "ws":
		return "80"
	case "https", "wss":
		return "443"
	case "ftp":
		return "21"
	}
	return ""
}

// isSpecial reports whether a scheme is a "special scheme" of the URL Standard, which has its own parsing rules.
func isSpecial(scheme string) bool { return scheme == "file" || defaultPort(scheme) != "" }

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// isDrive reports whether a segment is a Windows drive letter.
func isDrive(s string) bool { return len(s) == 2 && isLetter(s[0]) && (s[1] == ':' || s[1] == '|') }

const digits = "0123456789"

// splitAt splits text before the first of the delimiters.
func splitAt(text, delimiters string) (before, rest string) {
	if i := strings.IndexAny(text, delimiters); i >= 0 {
		return text[:i], text[i:]
	}
	return text, ""
}

func stripTabsAndNewlines(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' || r == '\n' || r == '\r' {
			return -1
		}
		return r
	}, text)
}

func cutScheme(text string) (scheme, rest string) {
	for i := range len(text) {
		if i > 0 && text[i] == ':' {
			return strings.ToLower(text[:i]), text[i+1:]
		}
		if !isLetter(text[i]) && (i == 0 || strings.IndexByte(digits+"+-.", text[i]) < 0) {
			break
		}
	}
	return "", text
}

// Parse parses text relative to base, which may be nil. It returns nil for an invalid URL.
func Parse(text string, base *URL) *URL {
	text = stripTabsAndNewlines(strings.TrimFunc(text, func(r rune) bool { return r <= ' ' }))
	text, fragment := splitAt(text, "#")
	text, query := splitAt(text, "?")
	scheme, text := cutScheme(text)
	switch {
	case scheme == "" && (base == nil || base.opaque && (text != "" || query != "" || fragment == "")):
		return nil
	case scheme == "":
		scheme = base.scheme
	case base != nil && (base.scheme != scheme || !isSpecial(scheme)):
		base = nil
	}
	u := &URL{scheme: scheme}
	if !u.parseHierarchy(u.normalizeSlashes(text), base) {
		return nil
	}
	if u.opaque && query+fragment != "" && strings.HasSuffix(u.path[0], " ") {
		u.path[0] = strings.TrimSuffix(u.path[0], " ") + "%20"
	}
	if query != "" {
		u.setQuery(query)
	}
	u.fragment = percentEncode(fragment, fragmentSet)
	return u
}

func (u *URL) normalizeSlashes(text string) string {
	if isSpecial(u.scheme) {
		return strings.ReplaceAll(text, `\`, "/")
	}
	return text
}

func (u *URL) setQuery(query string) {
	if isSpecial(u.scheme) {
		u.query = percentEncode(query, querySet+"'")
	} else {
		u.query = percentEncode(query, querySet)
	}
}

// parseHierarchy parses what stands between the scheme and the query.
func (u *URL) parseHierarchy(text string, base *URL) bool {
	rest, hasAuthority := strings.CutPrefix(text, "//")
	switch {
	case base != nil && !hasAuthority:
		u.resolve(text, base)
	case u.scheme == "file":
		u.hasHost = true
		if host, path := splitAt(rest, "/"); hasAuthority && !isDrive(host) {
			u.setPath(path)
			return u.setHost(host)
		}
		u.setPath(rest)
	case isSpecial(u.scheme):
		return u.parseAuthority(strings.TrimLeft(text, "/"))
	case hasAuthority:
		return u.parseAuthority(rest)
	case strings.HasPrefix(text, "/"):
		u.setPath(text)
	default:
		u.opaque, u.path = true, []string{percentEncode(text, "")}
	}
	return true
}

// resolve sets u to a path relative to base.
func (u *URL) resolve(path string, base *URL) {
	*u = *base
	u.path = slices.Clone(base.path)
	if path == "" {
		return
	}
	u.query = ""
	path, absolute := strings.CutPrefix(path, "/")
	switch first, _ := splitAt(path, "/"); {
	case u.scheme == "file" && isDrive(first):
		u.path = nil
	case absolute && u.hasDrive():
		u.path = u.path[:1]
	case absolute:
		u.path = nil
	default:
		u.shortenPath()
	}
	u.appendPath(path)
}

func (u *URL) parseAuthority(text string) bool {
	authority, path := splitAt(text, "/")
	at := strings.LastIndexByte(authority, '@')
	if at >= 0 {
		username, password, _ := strings.Cut(authority[:at], ":")
		u.username, u.password = percentEncode(username, userinfoSet), percentEncode(password, userinfoSet)
	}
	host, port := splitPort(authority[at+1:])
	if host == "" && authority != "" || !u.setHost(host) || len(port) > 1 && !u.setPort(port[1:]) {
		return false
	}
	u.setPath(path)
	return true
}

// splitPort returns the port with its colon.
func splitPort(text string) (host, port string) {
	start := 0
	if strings.HasPrefix(text, "[") {
		start = strings.IndexByte(text, ']') + 1
	}
	_, port = splitAt(text[start:], ":")
	return text[:len(text)-len(port)], port
}

func (u *URL) setHost(text string) bool {
	host, ok := "", defaultPort(u.scheme) == ""
	if text != "" {
		host, ok = parseHost(text, isSpecial(u.scheme))
	}
	if u.scheme == "file" && host == "localhost" {
		host = ""
	}
	if ok {
		u.host, u.hasHost = host, true
	}
	return ok
}

func (u *URL) setPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return false
	}
	if u.port = strconv.FormatUint(n, 10); u.port == defaultPort(u.scheme) {
		u.port = ""
	}
	return true
}

func (u *URL) setPath(text string) {
	u.path = nil
	if text != "" || isSpecial(u.scheme) || !u.hasHost {
		u.appendPath(strings.TrimPrefix(text, "/"))
	}
}

func (u *URL) hasDrive() bool { return u.scheme == "file" && len(u.path) > 0 && isDrive(u.path[0]) }

func (u *URL) shortenPath() {
	if len(u.path) > 1 || len(u.path) == 1 && !u.hasDrive() {
		u.path = u.path[:len(u.path)-1]
	}
}

func (u *URL) appendPath(text string) {
	for more := true; more; {
		var segment string
		segment, text, more = strings.Cut(text, "/")
		dots := strings.ReplaceAll(strings.ToLower(segment), "%2e", ".")
		if dots == ".." {
			u.shortenPath()
		}
		switch {
		case u.scheme == "file" && len(u.path) == 0 && isDrive(segment):
			u.path = append(u.path, segment[:1]+":")
		case dots != "." && dots != "..":
			u.path = append(u.path, percentEncode(segment, pathSet))
		case !more:
			u.path = append(u.path, "")
		}
	}
}

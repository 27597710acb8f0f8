package lua

import (
	"strings"

	glua "github.com/yuin/gopher-lua"
)

// The patterns of section 5.4.1 of the Lua 5.1 manual. Those of gopher-lua lack %f, and its gsub takes quadratic time.

const (
	maxCaptures = 32
	maxBranches = 5000 // bounds the recursion of a match

	noMatch = -1
	// The ends of captures that have no text.
	openCapture     = -1
	positionCapture = -2
)

type capture struct{ start, end int }

// matcher matches by backtracking. It raises an error in l for a malformed pattern.
type matcher struct {
	l        *glua.LState
	text     string
	captures []capture
	depth    int
}

// matchAt returns the end of a match that starts at i, or noMatch.
func (m *matcher) matchAt(i int, pattern string) int {
	m.captures = m.captures[:0]
	return m.branch(i, pattern)
}

func (m *matcher) branch(i int, pattern string) int {
	if m.depth++; m.depth > maxBranches {
		fail(m.l, "pattern too complex")
	}
	end := m.match(i, pattern)
	m.depth--
	return end
}

func (m *matcher) match(i int, p string) int {
	for p != "" && i != noMatch {
		switch {
		case p[0] == '(' || p[0] == ')':
			return m.matchCapture(i, p)
		case p == "$":
			if i < len(m.text) {
				return noMatch
			}
			return i
		case len(p) > 1 && p[0] == '%' && strings.IndexByte("bf0123456789", p[1]) >= 0:
			i, p = m.matchSpecial(i, p[1], p[2:])
			continue
		}
		item, rest := m.cutItem(p)
		if rest != "" && strings.IndexByte("?*+-", rest[0]) >= 0 {
			return m.matchRepeated(i, item, rest[0], rest[1:])
		}
		if !m.accepts(i, item) {
			return noMatch
		}
		i, p = i+1, rest
	}
	return i
}

func (m *matcher) matchRepeated(i int, item string, quantifier byte, rest string) int {
	if quantifier == '-' {
		for ; ; i++ {
			if end := m.branch(i, rest); end != noMatch || !m.accepts(i, item) {
				return end
			}
		}
	}
	last := i
	for m.accepts(last, item) && (quantifier != '?' || last == i) {
		last++
	}
	if quantifier == '+' {
		i++
	}
	for ; last >= i; last-- {
		if end := m.branch(last, rest); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (m *matcher) matchCapture(i int, p string) (end int) {
	if p[0] == '(' {
		opened := capture{i, openCapture}
		if strings.HasPrefix(p, "()") {
			opened.end, p = positionCapture, p[1:]
		}
		if m.captures = append(m.captures, opened); len(m.captures) > maxCaptures {
			fail(m.l, "too many captures")
		}
		if end = m.branch(i, p[1:]); end == noMatch {
			m.captures = m.captures[:len(m.captures)-1]
		}
		return end
	}
	for n := len(m.captures) - 1; n >= 0; n-- {
		if m.captures[n].end == openCapture {
			m.captures[n].end = i
			if end = m.branch(i, p[1:]); end == noMatch {
				m.captures[n].end = openCapture
			}
			return end
		}
	}
	return fail(m.l, "invalid pattern capture")
}

// matchSpecial matches %b, %f or a back reference. p follows the letter or digit.
func (m *matcher) matchSpecial(i int, kind byte, p string) (end int, rest string) {
	switch kind {
	case 'b':
		if len(p) < 2 {
			fail(m.l, "unbalanced pattern")
		}
		for j, open := i+1, 1; j < len(m.text) && m.text[i] == p[0]; j++ {
			if m.text[j] == p[1] {
				if open--; open == 0 {
					return j + 1, p[2:]
				}
			} else if m.text[j] == p[0] {
				open++
			}
		}
	case 'f':
		if !strings.HasPrefix(p, "[") {
			fail(m.l, "missing '[' after '%%f' in pattern")
		}
		if set, rest := m.cutItem(p); !inSet(m.byteAt(i-1), set) && inSet(m.byteAt(i), set) {
			return i, rest
		}
	default:
		n := int(kind) - '1'
		if n < 0 || n >= len(m.captures) || m.captures[n].end == openCapture {
			fail(m.l, "invalid capture index")
		}
		if c := m.captures[n]; c.end >= 0 && strings.HasPrefix(m.text[i:], m.text[c.start:c.end]) {
			return i + c.end - c.start, p
		}
	}
	return noMatch, ""
}

func (m *matcher) byteAt(i int) byte {
	if i < 0 || i >= len(m.text) {
		return 0
	}
	return m.text[i]
}

// cutItem splits off a character, a class or a set.
func (m *matcher) cutItem(p string) (item, rest string) {
	size := 1
	switch p[0] {
	case '%':
		if size = 2; len(p) < size {
			fail(m.l, "malformed pattern (ends with '%%')")
		}
	case '[':
		if strings.HasPrefix(p, "[^") {
			size++
		}
		for first := size; size < len(p) && (size == first || p[size] != ']'); size++ {
			if p[size] == '%' {
				size++
			}
		}
		if size++; size > len(p) {
			fail(m.l, "malformed pattern (missing ']')")
		}
	}
	return p[:size], p[size:]
}

func (m *matcher) accepts(i int, item string) bool {
	switch {
	case i >= len(m.text):
		return false
	case item[0] == '%':
		return inClass(m.text[i], item[1])
	case item[0] == '[':
		return inSet(m.text[i], item)
	}
	return item[0] == '.' || item[0] == m.text[i]
}

func inSet(c byte, set string) bool {
	set, negated := strings.CutPrefix(set[1:len(set)-1], "^")
	for found := false; set != ""; {
		switch {
		case set[0] == '%' && len(set) > 1:
			found, set = inClass(c, set[1]), set[2:]
		case len(set) > 2 && set[1] == '-':
			found, set = set[0] <= c && c <= set[2], set[3:]
		default:
			found, set = set[0] == c, set[1:]
		}
		if found {
			return !negated
		}
	}
	return negated
}

func inClass(c, class byte) (found bool) {
	const lowerBit = 'a' - 'A'
	letter, digit := c|lowerBit >= 'a' && c|lowerBit <= 'z', c >= '0' && c <= '9'
	switch class | lowerBit {
	case 'a':
		found = letter
	case 'c':
		found = c < ' ' || c == 0x7f
	case 'd':
		found = digit
	case 'l':
		found = letter && c >= 'a'
	case 'p':
		found = c > ' ' && c < 0x7f && !letter && !digit
	case 's':
		found = strings.IndexByte(spaces, c) >= 0
	case 'u':
		found = letter && c < 'a'
	case 'w':
		found = letter || digit
	case 'x':
		found = digit || letter && c|lowerBit <= 'f'
	case 'z':
		found = c == 0
	default:
		return c == class
	}
	return found == (class >= 'a')
}

// values returns the captures of the last match, or the whole match if the pattern has none.
func (m *matcher) values(start, end int) (out []glua.LValue) {
	for _, c := range m.captures {
		switch c.end {
		case openCapture:
			fail(m.l, "unfinished capture")
		case positionCapture:
			out = append(out, glua.LNumber(c.start+1))
		default:
			out = append(out, glua.LString(m.text[c.start:c.end]))
		}
	}
	if out == nil {
		return []glua.LValue{glua.LString(m.text[start:end])}
	}
	return out
}

// find is string.find if positions is set, and otherwise string.match.
func find(l *glua.LState, positions bool) int {
	m, pattern, start := matcher{l: l, text: checkString(l, 1)}, checkString(l, 2), optInt(l, 3, 1)
	if start < 0 {
		start += len(m.text) + 1
	}
	start = min(max(start, 1)-1, len(m.text))
	if positions && (l.ToBool(4) || !strings.ContainsAny(pattern, "^$*+?.([%-")) {
		if i := strings.Index(m.text[start:], pattern); i >= 0 {
			return push(l, glua.LNumber(start+i+1), glua.LNumber(start+i+len(pattern)))
		}
		return push(l, glua.LNil)
	}
	for pattern, anchored := strings.CutPrefix(pattern, "^"); start <= len(m.text); start++ {
		switch end := m.matchAt(start, pattern); {
		case end == noMatch && anchored:
			return push(l, glua.LNil)
		case end == noMatch:
		case positions:
			return push(l, glua.LNumber(start+1), glua.LNumber(end)) + push(l, m.values(start, end)[:len(m.captures)]...)
		default:
			return push(l, m.values(start, end)...)
		}
	}
	return push(l, glua.LNil)
}

func gmatch(l *glua.LState) int {
	text, pattern, next := checkString(l, 1), checkString(l, 2), 0
	return push(l, l.NewFunction(func(l *glua.LState) int {
		m := matcher{l: l, text: text}
		for start := next; start <= len(text); start++ {
			if end := m.matchAt(start, pattern); end != noMatch {
				next = max(end, start+1)
				return push(l, m.values(start, end)...)
			}
		}
		return 0
	}))
}

func (s *state) gsub(l *glua.LState) int {
	m := matcher{l: l, text: checkString(l, 1)}
	pattern, anchored := strings.CutPrefix(checkString(l, 2), "^")
	l.CheckTypes(3, glua.LTString, glua.LTNumber, glua.LTTable, glua.LTFunction)
	var out strings.Builder
	write := func(text string) {
		s.reserve(l, float64(out.Len()+len(text)))
		out.WriteString(text)
	}
	count, copied := 0, 0
	for i, limit := 0, optInt(l, 4, len(m.text)+1); i <= len(m.text) && count < limit && (i == 0 || !anchored); {
		end := m.matchAt(i, pattern)
		if end != noMatch {
			write(m.text[copied:i])
			m.replace(i, end, l.Get(3), write)
			count, copied = count+1, end
		}
		i = max(end, i+1)
	}
	write(m.text[copied:])
	return push(l, glua.LString(out.String()), glua.LNumber(count))
}

// replace writes the replacement of the last match.
func (m *matcher) replace(start, end int, with glua.LValue, write func(string)) {
	l, values := m.l, m.values(start, end)
	if template, isText := toString(with); isText {
		for {
			literal, rest, _ := strings.Cut(template, "%")
			if write(literal); rest == "" {
				return
			}
			switch n := int(rest[0]) - '0'; {
			case n < 0 || n > 9:
				write(rest[:1])
			case n == 0:
				write(m.text[start:end])
			case n > len(values):
				fail(l, "invalid capture index")
			default:
				write(describe(values[n-1]))
			}
			template = rest[1:]
		}
	}
	if with.Type() == glua.LTTable {
		with = l.GetTable(with, values[0])
	} else {
		l.Push(with)
		l.Call(push(l, values...), 1)
		with = l.Get(-1)
		l.Pop(1)
	}
	text, isText := toString(with)
	if glua.LVIsFalse(with) {
		text = m.text[start:end]
	} else if !isText {
		fail(l, "invalid replacement value (a %s)", with.Type())
	}
	write(text)
}

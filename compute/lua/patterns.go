package lua

import (
	"strings"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

// The patterns of section 5.4.1 of the Lua 5.1 manual.

const (
	maxCaptures = 32
	maxBranches = 5000 // bounds the recursion of a match

	noMatch = -1
	// The ends of captures that have no text.
	openCapture     = -1
	positionCapture = -2
)

type capture struct{ start, end int }

// matcher matches by backtracking. It raises an error in l for a malformed pattern, and after an error nothing matches.
type matcher struct {
	l        *interp.Machine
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
		m.l.Fail("pattern too complex")
	}
	end := noMatch
	if m.l.Step() {
		end = m.match(i, pattern)
	}
	if m.depth--; m.l.Failed() {
		return noMatch
	}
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
		if m.l.Failed() {
			return noMatch
		}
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
			if end := m.branch(i, rest); end != noMatch || m.l.Failed() || !m.accepts(i, item) {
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
	for ; last >= i && !m.l.Failed(); last-- {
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
			m.l.Fail("too many captures")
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
	m.l.Fail("invalid pattern capture")
	return noMatch
}

// matchSpecial matches %b, %f or a back reference. p follows the letter or digit.
func (m *matcher) matchSpecial(i int, kind byte, p string) (end int, rest string) {
	switch kind {
	case 'b':
		if len(p) < 2 {
			m.l.Fail("unbalanced pattern")
			break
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
			m.l.Fail("missing '[' after '%%f' in pattern")
			break
		}
		if set, rest := m.cutItem(p); !m.l.Failed() && !inSet(m.byteAt(i-1), set) && inSet(m.byteAt(i), set) {
			return i, rest
		}
	default:
		n := int(kind) - '1'
		if n < 0 || n >= len(m.captures) || m.captures[n].end == openCapture {
			m.l.Fail("invalid capture index")
			break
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
			m.l.Fail("malformed pattern (ends with '%%')")
			return "", ""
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
			m.l.Fail("malformed pattern (missing ']')")
			return "", ""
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
		found = strings.IndexByte(interp.Spaces, c) >= 0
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
func (m *matcher) values(start, end int) (out []interp.Value) {
	for _, c := range m.captures {
		switch c.end {
		case openCapture:
			m.l.Fail("unfinished capture")
			out = append(out, nil)
		case positionCapture:
			out = append(out, float64(c.start+1))
		default:
			out = append(out, m.text[c.start:c.end])
		}
	}
	if out == nil {
		return []interp.Value{m.text[start:end]}
	}
	return out
}

// find is string.find if positions is set, and otherwise string.match.
func find(l *interp.Machine, positions bool) int {
	m, pattern, start := matcher{l: l, text: l.CheckString(1)}, l.CheckString(2), l.OptInt(3, 1)
	if start < 0 {
		start += len(m.text) + 1
	}
	start = min(max(start, 1)-1, len(m.text))
	if positions && (interp.Truthy(l.Arg(4)) || !strings.ContainsAny(pattern, "^$*+?.([%-")) {
		if i := strings.Index(m.text[start:], pattern); i >= 0 {
			return l.Push(float64(start+i+1), float64(start+i+len(pattern)))
		}
		return l.Push(nil)
	}
	for pattern, anchored := strings.CutPrefix(pattern, "^"); start <= len(m.text); start++ {
		switch end := m.matchAt(start, pattern); {
		case end == noMatch && anchored:
			return l.Push(nil)
		case end == noMatch:
		case positions:
			return l.Push(float64(start+1), float64(end)) + l.Push(m.values(start, end)[:len(m.captures)]...)
		default:
			return l.Push(m.values(start, end)...)
		}
	}
	return l.Push(nil)
}

func gmatch(l *interp.Machine) int {
	text, pattern, next := l.CheckString(1), l.CheckString(2), 0
	return l.Push(interp.NewFunction(func(l *interp.Machine) int {
		m := matcher{l: l, text: text}
		for start := next; start <= len(text); start++ {
			if end := m.matchAt(start, pattern); end != noMatch {
				next = max(end, start+1)
				return l.Push(m.values(start, end)...)
			}
		}
		return 0
	}))
}

func gsub(l *interp.Machine) int {
	m := matcher{l: l, text: l.CheckString(1)}
	pattern, anchored := strings.CutPrefix(l.CheckString(2), "^")
	switch l.Arg(3).(type) {
	case string, float64, *interp.Table, *interp.Function:
	default:
		return l.FailArg(3, "string/function/table expected")
	}
	var out strings.Builder
	write := func(text string) {
		if l.Reserve(float64(out.Len() + len(text))) {
			out.WriteString(text)
		}
	}
	count, copied := 0, 0
	for i, limit := 0, l.OptInt(4, len(m.text)+1); i <= len(m.text) && count < limit && (i == 0 || !anchored); {
		end := m.matchAt(i, pattern)
		if end != noMatch {
			write(m.text[copied:i])
			m.replace(i, end, l.Arg(3), write)
			count, copied = count+1, end
		}
		i = max(end, i+1)
	}
	write(m.text[copied:])
	return l.Push(out.String(), float64(count))
}

// replace writes the replacement of the last match.
func (m *matcher) replace(start, end int, with interp.Value, write func(string)) {
	l, values := m.l, m.values(start, end)
	if template, isText := interp.ToString(with); isText {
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
				l.Fail("invalid capture index")
			default:
				write(describe(values[n-1]))
			}
			template = rest[1:]
		}
	}
	if _, isTable := with.(*interp.Table); isTable {
		with = l.Index(with, values[0])
	} else {
		with = l.Call(append([]interp.Value{with}, values...)...)
	}
	text, isText := interp.ToString(with)
	if !interp.Truthy(with) {
		text = m.text[start:end]
	} else if !isText {
		l.Fail("invalid replacement value (a %s)", interp.TypeName(with))
	}
	write(text)
}

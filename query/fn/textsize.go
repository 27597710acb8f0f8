package fn

import "github.com/selvedge-db/selvedge/value"

// uncheckedTextBytes is the longest converted text that is built without a check of the memory limit.
const uncheckedTextBytes = 64 << 10

// textMeter measures a text before it is built. Arrays and objects can share their elements, so their JSON can be
// far larger than the memory that they take, and value.Memory does not tell its length. The meter therefore checks the limit
// while it measures, each time the size has doubled. Its methods return false once the limit has ended the query.
type textMeter struct {
	c             *Context
	size, checked int // in bytes
	counted       int // the part of size that is in Context.ConvertedBytes
}

// check reports whether the text that was measured so far fits in the memory limit. It charges nothing.
func (m *textMeter) check() bool {
	if m.c != nil && m.size > uncheckedTextBytes {
		m.c.ConvertedBytes += m.size - m.counted
		m.counted = m.size
	}
	m.checked = m.size
	var err error
	switch {
	case m.size <= uncheckedTextBytes:
	case m.c != nil && m.c.Fits != nil:
		err = m.c.Fits(m.size)
	case m.size > longestText:
		err = &Error{Number: ErrorLimit, Text: "a conversion would make a text of more than 256 MiB"}
	}
	if err != nil {
		m.c.fail(err)
	}
	return err == nil
}

// addJSON measures the JSON of a value.
func (m *textMeter) addJSON(v value.Value) bool {
	switch {
	case v.Kind() == value.KindString:
		m.size += quotedLen(v.Str())
	case v.TextLen() > 0: // a number, or an array or object that is still JSON text
		m.size += v.TextLen()
	case v.Kind() == value.KindArray:
		m.size += len("[]") + max(v.Len()-1, 0)
		for _, item := range v.Items() {
			if !m.addJSON(item) {
				return false
			}
		}
	case v.Kind() == value.KindObject:
		m.size += len("{}") + max(v.Len()-1, 0)
		for _, member := range v.Members() {
			m.size += quotedLen(member.Name) + len(":")
			if !m.addJSON(member.Value) {
				return false
			}
		}
	case v.Kind() == value.KindBool && !v.Bool():
		m.size += len("false")
	default:
		m.size += len("null") // or true
	}
	return m.size <= 2*m.checked || m.check()
}

// quotedLen returns the length of a string in JSON.
func quotedLen(s string) int {
	n := len(s) + len(`""`)
	for i := range len(s) {
		switch b := s[i]; {
		case b == '"', b == '\\', b == '\b', b == '\f', b == '\n', b == '\r', b == '\t':
			n++
		case b < ' ':
			n += len(`\u0000`) - 1
		}
	}
	return n
}

// isContainer reports whether a value is an array or an object.
func isContainer(v value.Value) bool {
	return v.Kind() == value.KindArray || v.Kind() == value.KindObject
}

// jsonFits reports whether the JSON of the values fits in the memory limit. False ends the call.
func (m textMeter) jsonFits(values ...value.Value) bool {
	for _, v := range values {
		if !m.addJSON(v) {
			return false
		}
	}
	return m.check()
}

// JSONExceeds reports whether the JSON of a value is longer than limit, without encoding it. It is false up to 64 KiB.
func JSONExceeds(v value.Value, limit int64) bool {
	return !textMeter{c: &Context{Fits: func(bytes int) error {
		if int64(bytes) > limit {
			return &Error{Number: ErrorLimit}
		}
		return nil
	}}}.jsonFits(v)
}

// toText converts as TO_STRING. If the JSON of an array or object does not fit in the memory limit, it ends the query and
// returns the empty string.
func toText(v value.Value, c *Context) string {
	if isContainer(v) && !(textMeter{c: c}).jsonFits(v) {
		return ""
	}
	return ToString(v)
}

// MemberName converts the computed name of a member as TO_STRING does, with the same check of the memory limit.
func MemberName(v value.Value, c *Context) string { return toText(v, c) }

// mapText applies a function to the text of a value. It checks a result that is longer than that text, because nested
// calls of an encoding such as TO_HEX grow exponentially.
func mapText(v value.Value, f func(string) string, c *Context) value.Value {
	in := toText(v, c)
	out := f(in)
	if len(out) > len(in) && !(&textMeter{c: c, size: len(out)}).check() {
		return value.Null()
	}
	return value.String(out)
}

// memberBytes is what one member of an object holds, without its content. The object itself takes about as much.
const memberBytes = 48

// copyMeter measures the objects that a function copies. A copy expands what its source shares, so it can be far larger than
// the memory of the arguments. It counts like a converted text: it must fit, and a caller that keeps it charges it.
type copyMeter struct{ textMeter }

// fits checks the size so far. Outside a query there is no memory limit, and only the maximum size of a value applies.
func (m *copyMeter) fits() bool { return m.c == nil || m.c.Fits == nil || m.check() }

// object returns an object of the sorted members, or null once the memory limit has ended the query.
func (m *copyMeter) object(members []value.Member) value.Value {
	if m.size += (1 + len(members)) * memberBytes; m.size > 2*m.checked && !m.fits() {
		return value.Null()
	}
	return value.OwnMembers(members)
}

// finish checks the objects that were added since the last check. It returns the copy, or null if it does not fit.
func (m *copyMeter) finish(copied value.Value) value.Value {
	if copied.IsNull() || !m.fits() {
		return value.Null()
	}
	return copied
}

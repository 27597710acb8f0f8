package fn

import "github.com/selvedge-db/selvedge/value"

// unchargedTextBytes is the longest converted text that is not charged to the memory limit. Most conversions are short and
// temporary, and some callers of Context.Grow never release what they are asked for.
const unchargedTextBytes = 64 << 10

// Budget charges bytes to a memory limit. Beyond the limit it ends the query and returns false.
type Budget func(bytes int) bool

// textMeter measures a text before it is built, and charges it to the memory limit. Arrays and objects can share their
// elements, so their JSON can be exponentially larger than their memory. The meter therefore charges while it measures,
// each time the size has doubled. Its methods return false once the limit has ended the query.
type textMeter struct {
	grow          Budget
	size, charged int // in bytes
}

// charge asks for the bytes that were measured since the last charge.
func (m *textMeter) charge() bool {
	due := m.size - m.charged
	m.charged = m.size
	return m.grow(due)
}

// addJSON measures the JSON of a value.
func (m *textMeter) addJSON(v value.Value) bool {
	switch {
	case v.Kind() == value.KindString:
		m.size += quotedLen(v.Str())
	case v.TextLen() > 0: // a number, or an array or object that is still JSON text
		m.size += v.TextLen()
	case v.Kind() == value.KindArray:
		m.size += len("[]") + v.Len()
		for _, item := range v.Items() {
			if !m.addJSON(item) {
				return false
			}
		}
	case v.Kind() == value.KindObject:
		m.size += len("{}")
		for _, member := range v.Members() {
			m.size += quotedLen(member.Name) + len(":,")
			if !m.addJSON(member.Value) {
				return false
			}
		}
	default:
		m.size += len("false")
	}
	return m.size <= max(unchargedTextBytes, 2*m.charged) || m.charge()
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

// chargeJSON asks for the memory that the JSON of the values takes, unless it is short. False ends the call.
func chargeJSON(grow Budget, values ...value.Value) bool {
	m := textMeter{grow: grow}
	for _, v := range values {
		if !m.addJSON(v) {
			return false
		}
	}
	return m.size <= unchargedTextBytes || m.charge()
}

// ToText converts as TO_STRING, and charges the JSON of an array or object to the memory limit. Beyond the limit it ends the
// query and returns the empty string.
func ToText(v value.Value, grow Budget) string {
	if isContainer(v) && !chargeJSON(grow, v) {
		return ""
	}
	return ToString(v)
}

// mapText applies a function to the text of a value. It charges a result that is longer than that text, because nested
// calls of an encoding such as TO_HEX grow exponentially.
func mapText(v value.Value, f func(string) string, grow Budget) value.Value {
	in := ToText(v, grow)
	out := f(in)
	if len(out) > max(len(in), unchargedTextBytes) && !grow(len(out)) {
		return value.Null()
	}
	return value.String(out)
}

package value

import "strings"

// tailBytes bounds how much of an object is read backwards, which is slower than reading forwards.
const tailBytes = 96

// Members are sorted by name, so a name that begins with firstLateLetter or a later byte is probably near the end of its object.
const firstLateLetter = 's'

// takeTail searches backwards from the end of a JSON object for the last wanted fields, and stores their values in dst. This
// avoids scanning all earlier members. It returns the fields that the caller must still search for.
func takeTail(text string, wanted []field, dst []Value) []field {
	tail := text[len(text)-tailBytes:]
	for end := len(tail) - 1; len(wanted) > 0; {
		f := &wanted[len(wanted)-1]
		if f.name == "" || f.name[0] < firstLateLetter {
			break
		}
		name, start, valueAt := lastMember(tail[:end])
		if start <= 0 {
			break
		}
		order := strings.Compare(name, f.name)
		if order == 0 {
			f.take(tail, valueAt, dst, false)
		}
		if order <= 0 {
			wanted = wanted[:len(wanted)-1]
		}
		if order >= 0 {
			end = start - len(",")
		}
	}
	return wanted
}

// lastMember finds the member that text ends with. start and valueAt are the offsets of its name and value.
// start is -1 if the member is cut off, is an array or object, or has escapes.
func lastMember(text string) (name string, start, valueAt int) {
	if text == "" {
		return "", -1, 0
	}
	switch last := len(text) - 1; text[last] {
	case '}', ']':
		return "", -1, 0
	case '"':
		valueAt = openingQuote(text, last)
	default:
		valueAt = strings.LastIndexByte(text, ':') + 1
	}
	closing := valueAt - len(`":`)
	if start = openingQuote(text, closing); start < 0 {
		return "", -1, 0
	}
	return text[start+1 : closing], start, valueAt
}

// openingQuote returns the offset of the quote that matches a closing one, or -1 if it is cut off or the string has escapes.
func openingQuote(text string, closing int) int {
	for i := closing - 1; i > 0 && text[i] != '\\'; i-- {
		if text[i] == '"' && text[i-1] != '\\' {
			return i
		}
	}
	return -1
}

// LazyObject is Lazy for text that is exactly one object, so that its end need not be searched.
func LazyObject(text []byte) Value {
	if len(text) <= len("{}") {
		return Value{kind: KindObject}
	}
	return Value{kind: KindObject, text: shared(text)}
}

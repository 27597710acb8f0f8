package tail

import (
	"maps"
	"slices"
	"strings"
)

// positionPrefix is the version of the text of a Position. No token, message id or lease of a single scope begins with it.
const positionPrefix = "1,"

// Position has a token, a message id or the like for each scope, by the name of its region. The parent fabric has the empty name.
type Position map[string]string

// ParsePosition reads the result of Position.String. It returns nil for any other text.
func ParsePosition(text string) Position {
	text, ok := strings.CutPrefix(text, positionPrefix)
	if !ok {
		return nil
	}
	p := Position{}
	if text == "" {
		return p
	}
	for part := range strings.SplitSeq(text, ",") {
		name, own, _ := strings.Cut(part, ":")
		if own == "" {
			return nil
		}
		p[name] = own
	}
	return p
}

// String returns a text such as "1,eu:A,us:B".
func (p Position) String() string {
	text := []byte(positionPrefix)
	for i, name := range slices.Sorted(maps.Keys(p)) {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(append(text, name...), ':'), p[name]...)
	}
	return string(text)
}

package textinput

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// Strict returns a text as UTF-8 without its byte order mark, and refuses one
// whose encoding would have to be guessed. It is for queries, programs and
// secrets, where one wrong letter changes the meaning. Errors refer to the text
// by name.
func Strict(name string, text []byte) ([]byte, error) {
	out := UTF8(text)
	if bytes.IndexByte(out[:min(len(out), 2)], 0) >= 0 {
		return nil, fmt.Errorf("%s is not UTF-8 (it looks like UTF-16 without a byte order mark, or UTF-32); save it as UTF-8", name)
	}
	for mark, order := range map[string]unicode.Endianness{"\xff\xfe": unicode.LittleEndian, "\xfe\xff": unicode.BigEndian} {
		if !bytes.HasPrefix(text, []byte(mark)) {
			continue
		}
		// The decoder replaces what it cannot read, so only an intact text encodes to the same bytes again.
		if encoded, err := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().Bytes(out); err != nil || !bytes.Equal(encoded, text[len(mark):]) {
			return nil, fmt.Errorf("%s is damaged UTF-16; save it as UTF-8", name)
		}
		return out, nil
	}
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return nil, fmt.Errorf("%s is not UTF-8 (byte %d, in line %d); save it as UTF-8", name, at+1, bytes.Count(text[:at], []byte("\n"))+1)
		}
		at += size
	}
	return out, nil
}

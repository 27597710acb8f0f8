// Package textinput converts user-supplied text from files, pipes and request bodies to UTF-8.
//
// Guarantees: a byte order mark at the beginning is removed, and a text whose mark says UTF-16 is converted. An input is
// read once and in order, so that a pipe serves as well as a file.
//
// Not guaranteed: that the result is valid UTF-8. A text without a mark comes out as it is, and its parser checks it.
package textinput

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader reads the text of r as UTF-8 without its byte order mark.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// minBOMByte is the lowest byte with which a byte order mark begins. No JSON and no query begins with it or a higher one.
const minBOMByte = 0xEF

// UTF8 returns a text as UTF-8 without its byte order mark. Without a mark it is the text itself, otherwise a copy.
func UTF8(text []byte) []byte {
	if len(text) == 0 || text[0] < minBOMByte {
		return text
	}
	out, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil { // neither converter can fail
		return text
	}
	return out
}

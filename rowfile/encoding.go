package rowfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/transform"
)

// openEncoded returns a window (a read buffer that tracks line numbers) over a text without its byte order mark, and converts
// UTF-16. The encoding is empty if neither the option nor the first bytes determine it: the text is then UTF-8 or Windows-1252,
// which agree on ASCII.
func openEncoded(in io.Reader, option string) (w *window, encoding string, err error) {
	w = newWindow(in)
	head := w.peek(headSize)
	encoding, mark := encodingOf(head)
	switch {
	case bytes.HasPrefix(head, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(head, []byte("\x00\x00\xfe\xff")):
		return nil, "", errors.New("the input is UTF-32 text: save it as UTF-8")
	case option == "", option == UTF16 && (encoding == UTF16LE || encoding == UTF16BE):
	case mark > 0 && option != encoding:
		return nil, "", fmt.Errorf("--encoding %s contradicts the byte order mark of the input, which says %s", option, encoding)
	case option == UTF16:
		return nil, "", errors.New("the input does not show a byte order: give --encoding utf-16le or utf-16be")
	default:
		if encoding, err = parseEncoding(option); err != nil {
			return nil, "", fmt.Errorf("--encoding %q: %w", option, err)
		}
	}
	w.pos += mark
	if encoding == UTF16LE || encoding == UTF16BE {
		rest := io.MultiReader(bytes.NewReader(w.rest()), unreadInput{w})
		w = newWindow(transform.NewReader(rest, utf16Decoder{bigEndian: encoding == UTF16BE}))
	}
	return w, encoding, nil
}

// unreadInput reads the part of a window's input that the window has not read.
type unreadInput struct{ w *window }

func (r unreadInput) Read(p []byte) (int, error) {
	if r.w.err != nil {
		return 0, r.w.err
	}
	return r.w.in.Read(p)
}

// encodingOf detects the encoding from a byte order mark, and returns the mark's length. It detects UTF-16 without a mark by
// the zero bytes of its ASCII characters.
func encodingOf(head []byte) (encoding string, mark int) {
	for text, encoding := range map[string]string{"\xef\xbb\xbf": UTF8, "\xff\xfe": UTF16LE, "\xfe\xff": UTF16BE} {
		if bytes.HasPrefix(head, []byte(text)) {
			return encoding, len(text)
		}
	}
	var low, high int
	for i := 0; i+1 < len(head); i += 2 {
		if head[i] != 0 && head[i+1] == 0 {
			low++
		} else if head[i] == 0 && head[i+1] != 0 {
			high++
		}
	}
	switch enough := max(2, len(head)/20); {
	case low >= enough && low > 4*high:
		return UTF16LE, 0
	case high >= enough && high > 4*low:
		return UTF16BE, 0
	}
	return "", 0
}

// utf16Decoder turns an unpaired surrogate or an odd last byte into a byte that
// is invalid in UTF-8, so that its row is refused. The decoder of x/text would
// write U+FFFD, which a text may also contain on purpose.
type utf16Decoder struct {
	transform.NopResetter
	bigEndian bool
}

func (d utf16Decoder) unit(src []byte) rune {
	if d.bigEndian {
		return rune(binary.BigEndian.Uint16(src))
	}
	return rune(binary.LittleEndian.Uint16(src))
}

func (d utf16Decoder) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	for read < len(src) {
		rest := src[read:]
		if len(dst)-written < utf8.UTFMax {
			return written, read, transform.ErrShortDst
		}
		if !atEOF && (len(rest) < 2 || len(rest) < 4 && utf16.IsSurrogate(d.unit(rest))) {
			return written, read, transform.ErrShortSrc
		}
		r, size := rune(-1), min(2, len(rest))
		if len(rest) >= 2 {
			r = d.unit(rest)
		}
		if len(rest) >= 4 && utf16.IsSurrogate(r) {
			if pair := utf16.DecodeRune(r, d.unit(rest[2:])); pair != utf8.RuneError {
				r, size = pair, 4
			}
		}
		if read += size; utf8.ValidRune(r) {
			written += utf8.EncodeRune(dst[written:], r)
		} else {
			dst[written] = 0xff
			written++
		}
	}
	return written, read, nil
}

// charset decides between UTF-8 and Windows-1252 at the first row that is not
// ASCII, and requires the same encoding of all other rows.
type charset struct {
	name    string // empty until it is decided
	guessed bool
	line    int // a line that shows the guessed encoding
	// lookahead returns as much of the input as is available without consuming it.
	lookahead func() *window
	// onWindows1252 is called when Windows-1252 is guessed, with the line and the first word that needed it.
	onWindows1252 func(line int, word string)
}

// isWindows1252 reports whether a row must be converted from Windows-1252 to UTF-8. The error's text lacks a subject, which the
// caller adds: the row or one of its fields.
func (c *charset) isWindows1252(row []byte, line int) (bool, error) {
	if c.name == UTF8 && utf8.Valid(row) || isASCII(row) {
		return false, nil
	}
	if c.name == "" {
		c.guess(row, line)
	}
	switch {
	case c.name != Windows1252 && utf8.Valid(row):
		return false, nil
	case c.name == UTF16LE || c.name == UTF16BE:
		return false, errors.New("is not valid UTF-16: it has an incomplete character; save the file again, as UTF-8")
	case c.name == UTF8 && c.guessed && c.line != line:
		return false, fmt.Errorf("is not valid UTF-8, but line %d is: the input mixes encodings; save all of it as UTF-8, or give --encoding", c.line)
	case c.name == UTF8:
		return false, errors.New(`is not valid UTF-8: save the file as UTF-8 ("CSV UTF-8" in Excel)`)
	case c.guessed && resemblesUTF8(row):
		return false, fmt.Errorf("is UTF-8, but line %d is Windows-1252: the input mixes encodings; save all of it as UTF-8, or give --encoding", c.line)
	}
	for _, b := range row {
		if b >= utf8.RuneSelf && charmap.Windows1252.DecodeByte(b) == utf8.RuneError {
			return false, fmt.Errorf("is neither UTF-8 nor Windows-1252 (byte 0x%02X): save the file as UTF-8", b)
		}
	}
	return true, nil
}

// guess chooses UTF-8 if any line has it, so that one damaged row cannot garble all others.
func (c *charset) guess(row []byte, line int) {
	c.name, c.guessed, c.line = UTF8, true, line
	if resemblesUTF8(row) {
		return
	}
	for w := c.lookahead(); ; {
		text, _, err := w.nextLine()
		if err != nil {
			break
		}
		if !isASCII(text) && resemblesUTF8(text) {
			c.line = w.line - 1
			return
		}
	}
	c.name = Windows1252
	for word := range bytes.FieldsFuncSeq(row, func(r rune) bool { return r < '0' || r == ';' || r == '|' }) {
		if !isASCII(word) {
			c.onWindows1252(line, string(appendWindows1252(nil, word[:min(len(word), 40)])))
			return
		}
	}
}

// resemblesUTF8 reports whether a text that is not ASCII is UTF-8, at least in
// part. Windows-1252 occasionally forms a valid UTF-8 sequence by accident, as
// in „Fuß“. But such sequences rarely outnumber the invalid ones, and hardly
// ever encode a lower-case accented letter.
func resemblesUTF8(text []byte) bool {
	balance := 0
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r >= 'ß' && r <= 'ÿ' && r != 'à' && r != 'û': // these two would be Ã before a no-break space or »
			return true
		case size > 1:
			balance++
		case r == utf8.RuneError:
			balance--
		}
		text = text[size:]
	}
	return balance > 0
}

// appendWindows1252 appends Windows-1252 as UTF-8.
func appendWindows1252(dst, text []byte) []byte {
	for _, b := range text {
		dst = utf8.AppendRune(dst, charmap.Windows1252.DecodeByte(b))
	}
	return dst
}

func isASCII(text []byte) bool {
	var bits uint64
	for ; len(text) >= 8; text = text[8:] {
		bits |= binary.LittleEndian.Uint64(text)
	}
	for _, b := range text {
		bits |= uint64(b)
	}
	return bits&0x8080808080808080 == 0
}

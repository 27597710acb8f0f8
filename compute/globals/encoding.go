package globals

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// decodeResult is the result of one step of a TextDecoder.
type decodeResult struct {
	Text string `json:"text"`
	Read int    `json:"read"` // the number of bytes consumed; the rest begins a character that the next chunk completes
}

// decode implements TextDecoder.decode. With stream it leaves an incomplete last character unread; with fatal, invalid input is an error.
func decode(data []byte, encoding string, stream, fatal bool) (decodeResult, error) {
	var out decodeResult
	valid := true
	switch encoding {
	case "utf-16le":
		out, valid = decodeUTF16(data, binary.LittleEndian, stream)
	case "utf-16be":
		out, valid = decodeUTF16(data, binary.BigEndian, stream)
	case "windows-1252":
		out = decodeResult{strings.Map(fromWindows1252, toLatin1(data)), len(data)}
	default:
		out, valid = decodeUTF8(data, stream)
	}
	if fatal && !valid {
		return out, fmt.Errorf("the data is not valid %s", encoding)
	}
	return out, checkTextSize(out.Text)
}

// checkTextSize refuses a text whose JSON encoding would not fit into the JavaScript instance, before the host allocates that encoding.
func checkTextSize(text string) error {
	size := len(text)
	for i := range len(text) {
		if c := text[i]; c < ' ' && c != '\n' && c != '\r' && c != '\t' {
			size += len(`\u0000`) - 1
		}
	}
	if size > 2*MaxInputBytes {
		return errors.New("the text is too large for the function's memory: decode it in parts")
	}
	return nil
}

// fromWindows1252 maps a byte. On the web, the five unassigned ones are control characters.
func fromWindows1252(b rune) rune {
	if r := charmap.Windows1252.DecodeByte(byte(b)); r != utf8.RuneError {
		return r
	}
	return b
}

func decodeUTF8(data []byte, stream bool) (out decodeResult, valid bool) {
	for i := max(0, len(data)-utf8.UTFMax); stream && i < len(data); i++ {
		if !utf8.FullRune(data[i:]) {
			data = data[:i]
		}
	}
	text := data
	if valid = utf8.Valid(data); !valid {
		text, _ = unicode.UTF8.NewDecoder().Bytes(data) // it replaces invalid sequences as the standard does, and never fails
	}
	return decodeResult{string(text), len(data)}, valid
}

func decodeUTF16(data []byte, order binary.ByteOrder, stream bool) (out decodeResult, valid bool) {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	if n := len(units); n > 0 && units[n-1]&0xFC00 == 0xD800 { // the first half of a pair
		units = units[:n-1]
	}
	runes := utf16.Decode(units)
	if !stream && 2*len(units) < len(data) {
		return decodeResult{string(runes) + "\uFFFD", len(data)}, false
	}
	return decodeResult{string(runes), 2 * len(units)}, slices.Equal(utf16.Encode(runes), units)
}

// toLatin1 returns a string with one character per byte.
func toLatin1(data []byte) string {
	out := make([]byte, 0, len(data))
	for _, b := range data {
		out = utf8.AppendRune(out, rune(b))
	}
	return string(out)
}

func fromLatin1(text string) ([]byte, error) {
	out := make([]byte, 0, len(text))
	for _, r := range text {
		if r > 0xFF {
			return nil, fmt.Errorf("the character %q is outside Latin-1: encode the text with TextEncoder first", r)
		}
		out = append(out, byte(r))
	}
	return out, nil
}

// fromBase64 is the forgiving decoding of the Infra Standard: white space is ignored and padding is optional.
func fromBase64(text string) ([]byte, error) {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' && strings.ContainsRune("\t\n\f\r ", r) {
			return -1
		}
		return r
	}, text)
	if len(text)%4 == 0 {
		text = strings.TrimSuffix(strings.TrimSuffix(text, "="), "=")
	}
	out, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil {
		return nil, errors.New("the text is not valid base64")
	}
	return out, nil
}

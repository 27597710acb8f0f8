package resp

import (
	"encoding/hex"
	"strings"
)

const (
	spaces        = " \t\r\n\v\f"
	errUnbalanced = ProtocolError("unbalanced quotes in request")
)

// splitWords reads an inline command. The line includes its end.
func splitWords(line string) (words []string, err error) {
	for line = strings.TrimLeft(line, spaces); line != ""; line = strings.TrimLeft(line, spaces) {
		end := strings.IndexAny(line, spaces+`"'`)
		word := line[:end]
		if line = line[end:]; line[0] == '"' || line[0] == '\'' {
			var quoted string
			if quoted, line, err = unquote(line); err != nil {
				return nil, err
			}
			word += quoted
		}
		words = append(words, word)
	}
	return words, nil
}

// unquote reads the quoted text with which a line begins. A space must follow it.
func unquote(line string) (text, rest string, err error) {
	var out []byte
	quote := line[0]
	for i := 1; i < len(line)-1; i++ {
		c := line[i]
		switch {
		case c == quote && strings.IndexByte(spaces, line[i+1]) < 0:
			return "", "", errUnbalanced
		case c == quote:
			return string(out), line[i+1:], nil
		case c == '\\' && (quote == '"' || line[i+1] == quote):
			var size int
			c, size = unescape(line[i+1:])
			i += size
		}
		out = append(out, c)
	}
	return "", "", errUnbalanced
}

// unescape reads what follows a backslash.
func unescape(text string) (c byte, size int) {
	if text[0] == 'x' && len(text) >= 3 {
		if decoded, err := hex.DecodeString(text[1:3]); err == nil {
			return decoded[0], 3
		}
	}
	if i := strings.IndexByte("nrtba", text[0]); i >= 0 {
		return "\n\r\t\b\a"[i], 1
	}
	return text[0], 1
}

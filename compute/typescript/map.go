package typescript

import (
	"encoding/json"
	"fmt"
	"strings"
)

// Map is the mappings field of a version 3 source map. Semicolons separate lines, and commas
// separate segments. A segment holds deltas to the previous one: the JavaScript column,
// which restarts on each line, the file, the TypeScript line and column, and optionally a
// name.
type Map string

func mappingsOf(sourceMap []byte) (Map, error) {
	var m struct{ Mappings Map }
	if err := json.Unmarshal(sourceMap, &m); err != nil {
		return "", fmt.Errorf("source map: %w", err)
	}
	return m.Mappings, nil
}

// Position maps a JavaScript position to the TypeScript position of the last segment at or
// before it. Both are 1-based.
func (m Map) Position(line, column int) (int, int) {
	var fields [5]int
	foundLine, foundColumn := line, column
	for n, text := range strings.Split(string(m), ";") {
		fields[0] = 0
		for i, segment := range strings.Split(text, ",") {
			if !addDeltas(&fields, segment) {
				continue
			}
			if n+1 == line && i > 0 && fields[0] >= column {
				return foundLine, foundColumn
			}
			foundLine, foundColumn = fields[2]+1, fields[3]+1
		}
		if n+1 == line {
			break
		}
	}
	return foundLine, foundColumn
}

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

// addDeltas adds the base64 VLQ deltas of a segment to fields, and reports whether the segment has a
// source position. A digit holds five bits, lowest first, and a continuation bit. The lowest
// bit of a number is its sign.
func addDeltas(fields *[5]int, segment string) bool {
	count, value, shift := 0, 0, 0
	for _, c := range []byte(segment) {
		digit := strings.IndexByte(base64Digits, c)
		if digit < 0 || count == len(fields) || shift > 30 {
			return false
		}
		value |= digit & 31 << shift
		if shift += 5; digit&32 != 0 {
			continue
		}
		if value&1 != 0 {
			value = -value
		}
		fields[count] += value / 2
		count, value, shift = count+1, 0, 0
	}
	return count >= 4
}

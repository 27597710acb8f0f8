package rowfile

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const droppedIDWarning = "the database sets _id itself, so the _id of these rows is not stored; rename it to keep it"

// fromMongo converts a document of mongoexport, which has an _id and no _key: the _id becomes the _key, and the wrappers of
// Extended JSON become plain values. Every other document stays as it is.
func (j *jsonRows) fromMongo(document []byte, line int) ([]byte, error) {
	wrapped := bytes.Contains(document, []byte(`"$`))
	if !wrapped && !bytes.Contains(document, []byte(`"_id"`)) || memberOf(document, "_key").value != nil {
		return document, nil
	}
	id := memberOf(document, "_id")
	if id.value == nil {
		if wrapped && !slices.Contains(j.warnedTopics, "wrappers") && !bytes.Equal((&unwrapper{}).unwrap(document), document) {
			j.warnOnce("wrappers", "line %d has values of MongoDB's Extended JSON, as $date or $oid; they stay objects in rows without an _id", line)
		}
		return document, nil
	}
	if wrapped {
		var u unwrapper
		document = u.unwrap(document)
		if id = memberOf(document, "_id"); u.warning != "" {
			j.warnOnce("unwrapped", "line %d: %s", line, u.warning)
		}
	}
	if j.key == "_id" || string(id.value) == "null" {
		return document, nil
	}
	key, err := keyOf(id.value)
	if j.key != "" && j.key != "_key" || strings.Contains(key, "/") { // collection/key is the _id of a query's result
		j.warnOnce(droppedIDWarning, "line %d: %s", line, droppedIDWarning)
		return document, nil
	}
	if err != nil {
		return nil, fmt.Errorf("field \"_id\": %w; --key takes the key from another field", err)
	}
	out := append(make([]byte, 0, len(document)+3), document[:id.start]...)
	return append(AppendString(append(out, `"_key":`...), key), document[id.end:]...), nil
}

// unwrapper replaces the wrappers of Extended JSON, canonical and relaxed, in a valid document.
type unwrapper struct {
	warning string // set if a value has no JSON equivalent
}

func (u *unwrapper) unwrap(document []byte) []byte {
	out, copied := make([]byte, 0, len(document)), 0
	for at := 1; at < len(document); at++ {
		rest := document[at:]
		if rest[0] == '"' {
			at += valueSize(rest) - 1
		}
		if rest[0] != '{' || !bytes.HasPrefix(skipSpace(rest[1:]), []byte(`"$`)) {
			continue
		}
		// No wrapper is nested more deeply, and the limit keeps the work linear.
		if size := (&valueScanner{maxDepth: 2}).scan(rest); size > 0 {
			if value := u.unwrapValue(rest[:size]); value != nil {
				out, copied = append(append(out, document[copied:at]...), value...), at+size
				at = copied - 1
			}
		}
	}
	return append(out, document[copied:]...)
}

// unwrapValue returns the value of a wrapper, and nil for any other object.
func (u *unwrapper) unwrapValue(object []byte) []byte {
	all := slices.Collect(members(object))
	m := all[0]
	text, isText := stringOf(m.value)
	if len(all) == 2 && m.name == "$binary" && all[1].name == "$type" {
		return unwrapBinary(m.value, all[1].value)
	}
	if len(all) > 1 {
		return nil
	}
	switch m.name {
	case "$oid", "$uuid", "$symbol", "$code":
		if isText {
			return m.value
		}
	case "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal":
		if isText && IsNumber(text) {
			return []byte(text)
		} else if isText {
			u.warning = fmt.Sprintf("the number %.40q does not exist in JSON and becomes text", text)
			return m.value
		}
	case "$date":
		if isText {
			return AppendString(nil, padMilliseconds(text))
		}
		return u.unwrapDate(m.value)
	case "$binary":
		return unwrapBinary(memberOf(m.value, "base64").value, memberOf(m.value, "subType").value)
	case "$timestamp", "$regularExpression":
		if m.value[0] == '{' {
			return m.value
		}
	case "$undefined":
		return []byte("null")
	}
	return nil
}

// mongoTimeLayout has a fixed width, because "00.15Z" would sort before "00.1Z" and "00Z".
const mongoTimeLayout = "2006-01-02T15:04:05.000Z07:00"

// padMilliseconds restores the zeros that relaxed Extended JSON cuts from a time.
func padMilliseconds(text string) string {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.Nanosecond()%int(time.Millisecond) != 0 {
		return text
	}
	return t.Format(mongoTimeLayout)
}

// unwrapDate formats milliseconds since 1970 in ISO 8601.
func (u *unwrapper) unwrapDate(value []byte) []byte {
	digits, wrapped := stringOf(memberOf(value, "$numberLong").value)
	if !wrapped {
		digits = string(value)
	}
	ms, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return nil
	}
	t := time.UnixMilli(ms).UTC()
	if t.Year() < 0 || t.Year() > 9999 {
		u.warning = "a date outside the years 0 to 9999 becomes its number of milliseconds"
		return strconv.AppendInt(nil, ms, 10)
	}
	return AppendString(nil, t.Format(mongoTimeLayout))
}

// unwrapBinary returns a UUID in its usual spelling and other bytes as Base64.
func unwrapBinary(data, subtype []byte) []byte {
	text, ok := stringOf(data)
	if !ok {
		return nil
	}
	if b, err := base64.StdEncoding.DecodeString(text); err == nil && len(b) == 16 && strings.Trim(string(subtype), `"`) == "04" {
		return fmt.Appendf(nil, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	}
	return data
}

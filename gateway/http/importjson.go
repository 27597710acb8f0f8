package http

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/http/jsonbody"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/rowfile"
	"github.com/selvedge-db/selvedge/value"
)

// sniffBytes is how much of a body is inspected to decide whether it is plain JSON.
const sniffBytes = 64 << 10

// openJSON is the fast path of a bulk import. It reads a body whose documents need no conversion: JSON Lines, one array, or a table with a
// line such as ["id","name"] above lines such as [1,"Ana"]. The source is nil if the body needs package rowfile, the general reader for
// CSV and other formats.
//
// kind is the query parameter "type": "documents" means JSON Lines, "" and "auto" detect the format, and anything else means an array.
// Only "" detects a table.
func openJSON(body *upload, kind string, limit int64, documentLimit int) (rowSource, error) {
	head, whole, err := body.peek(sniffBytes)
	if err != nil {
		return nil, err
	}
	limits := value.Limits{Bytes: int(limit)}
	text := bytes.TrimSpace(textinput.UTF8(head))
	detect := kind == "" || kind == "auto"
	if detect && rowfile.IsBinary(head) {
		return nil, nil
	}
	if kind == "documents" || detect && !bytes.HasPrefix(text, []byte("[")) {
		if detect && !isJSONLines(text, whole) || kind == "" && (needsConversion(text) || needsDecoding(text)) {
			return nil, nil
		}
		return newJSONLines(body, head, limits, documentLimit), nil
	}
	sniffed := len(text)
	if head, whole, err = body.peek(limit); err != nil {
		return nil, err
	}
	all := textinput.UTF8(head)
	text = bytes.TrimSpace(all)
	switch {
	case kind == "" && hasHeaderRow(text, limits):
		lines := newJSONLines(body, head, limits, documentLimit)
		lines.withHeaderRow = true
		return lines, nil
	case detect && (!whole || isBracketedName(text)) || kind == "" && (needsConversion(text[:min(sniffed, len(text))]) || needsDecoding(text)):
		return nil, nil
	case !whole:
		return nil, api.Fail(api.BodyTooLarge, "an array has at most %d bytes; send JSON Lines, or leave type out", limit)
	}
	array, refused, err := jsonbody.Parse(all, documentLimit)
	if err != nil {
		return nil, api.AsError(err)
	}
	if array.Kind() != value.KindArray {
		return nil, api.Fail(api.BadParameter, "the body is %s, want an array", array.Kind())
	}
	source := &jsonArray{items: array.Items(), refused: refused, text: all, line: 1}
	source.skipToElement()
	return source, nil
}

// isJSONLines reports whether the beginning of a body has one JSON object per line, some of which may be malformed. whole means
// that text is the entire body.
func isJSONLines(text []byte, whole bool) bool {
	lines, objects := 0, 0
	for line := range bytes.Lines(text) {
		if line = bytes.TrimRight(line, " \t\r\n"); len(line) == 0 {
			continue
		}
		if lines++; line[0] == '{' && json.Valid(line) {
			objects++
		}
		if objects == 1 && lines == 1 {
			return true
		}
	}
	if lines == 1 && text[0] == '{' { // the only line is too long for the sample, or is broken
		first, _, hasReturn := bytes.Cut(text, []byte{'\r'})
		return !hasReturn || !whole && !json.Valid(first)
	}
	return objects*2 >= lines
}

// needsDecoding recognizes the beginning of JSON in Windows-1252, or in UTF-16 without a byte order mark.
func needsDecoding(text []byte) bool {
	complete := bytes.TrimRightFunc(text, func(r rune) bool { return r == utf8.RuneError }) // the text may end inside a character
	return !utf8.Valid(complete) || len(text) > 1 && text[1] == 0
}

// isBracketedName recognizes CSV whose first column has a name such as [id], as some databases write it.
func isBracketedName(text []byte) bool {
	name, _, closed := bytes.Cut(text[1:], []byte("]"))
	return closed && len(bytes.TrimSpace(name)) > 0 && !bytes.ContainsAny(name, "{[\",\n") && !json.Valid(name)
}

// needsConversion reports whether package rowfile would transform the documents at
// the start of a JSON body, as it does with GeoJSON and MongoDB exports.
func needsConversion(head []byte) bool {
	hasMongoFields := bytes.Contains(head, []byte(`"_id"`)) || bytes.Contains(head, []byte(`"$`))
	isFeatureCollection := bytes.Contains(head, []byte(`"features"`)) && bytes.Contains(head, []byte(`"Feature`))
	if !hasMongoFields && !isFeatureCollection {
		return false
	}
	reader, err := rowfile.Open(rowfile.Input{Stream: bytes.NewReader(head)}, rowfile.Options{})
	if err != nil {
		return isFeatureCollection
	}
	defer func() { _ = reader.Close() }() // it holds only memory
	for rest := head; ; {
		row, err := reader.Next()
		if err != nil {
			return isFeatureCollection && len(rest) == len(head) // the first feature is longer than the head
		}
		if row.Err != nil {
			continue
		}
		before, after, found := bytes.Cut(rest, row.Document)
		if !found || bytes.Contains(before, []byte(`"features"`)) {
			return true
		}
		rest = after
	}
}

// hasHeaderRow reports whether a text is a table: a line with the names of members, and below it lines with their values, all of them arrays.
func hasHeaderRow(text []byte, limits value.Limits) bool {
	line, _, more := bytes.Cut(text, []byte{'\n'})
	if !more {
		return false
	}
	names, err := value.Parse(bytes.TrimSpace(line), limits)
	if err != nil || names.Kind() != value.KindArray || names.Len() == 0 {
		return false
	}
	for _, name := range names.Items() {
		if name.Kind() != value.KindString || name.Str() == "" {
			return false
		}
	}
	return true
}

// jsonLines reads one value per line. A line that is not JSON fails only its own row.
type jsonLines struct {
	in                *bufio.Reader
	limits            value.Limits
	documentLimit     int           // see jsonbody.CheckSize
	withHeaderRow     bool          // the first line has the names of the members
	names             []value.Value // of a table
	line              int
	pendingBlankLines int // blank lines since the last row
	blankLines        int // blank lines to report in the summary
	// sawObject means that some line has begun with a brace.
	sawObject bool
}

func newJSONLines(body io.Reader, head []byte, limits value.Limits, documentLimit int) *jsonLines {
	if len(head) > 0 && head[0] >= 0xEF { // a byte order mark begins with 0xEF, 0xFE or 0xFF
		body = textinput.NewReader(body)
	}
	return &jsonLines{in: bufio.NewReaderSize(body, min(len(head)+1, 256<<10)), limits: limits, documentLimit: documentLimit}
}

func (s *jsonLines) next() (importRow, error) {
	for {
		text, err := s.readLine()
		if errors.Is(err, io.EOF) && !s.withHeaderRow { // the blank lines around a table do not count
			s.blankLines, s.pendingBlankLines = s.blankLines+s.pendingBlankLines, 0
		}
		if err != nil {
			return importRow{}, err
		}
		s.line++
		row := importRow{line: s.line, size: len(text)}
		if text = bytes.TrimSpace(text); len(text) == 0 {
			s.pendingBlankLines++
			continue
		}
		s.sawObject = s.sawObject || text[0] == '{'
		row.text = text
		if err = jsonbody.CheckSize(text, s.documentLimit); err == nil {
			row.document, err = value.Parse(text, s.limits)
		}
		if s.withHeaderRow && s.names == nil {
			s.names, s.pendingBlankLines = row.document.Items(), 0
			continue
		}
		s.blankLines, s.pendingBlankLines = s.blankLines+s.pendingBlankLines, 0
		if err == nil && s.withHeaderRow {
			row.document, err = documentOfRow(s.names, row.document)
		}
		if err != nil {
			row.err = api.AsError(err)
		}
		return row, nil
	}
}

// readLine returns a line that is valid until the next call.
func (s *jsonLines) readLine() ([]byte, error) {
	line, err := s.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		line = bytes.Clone(line)
	}
	for errors.Is(err, bufio.ErrBufferFull) {
		var part []byte
		part, err = s.in.ReadSlice('\n')
		if line = append(line, part...); len(line) > s.limits.Bytes {
			return nil, api.Fail(api.BodyTooLarge, "line %d has more than %d bytes", s.line+1, s.limits.Bytes).
				WithTitle("line too long").WithHelp("Put each document on a line of its own, and split documents that exceed the limit.")
		}
	}
	if errors.Is(err, io.EOF) && len(line) > 0 {
		err = nil
	}
	return line, err
}

func (s *jsonLines) summary() sourceSummary {
	return sourceSummary{detected: rowfile.Detected{Format: rowfile.JSONL}, empty: s.blankLines}
}

// documentOfRow converts a line of a table to a document.
func documentOfRow(names []value.Value, line value.Value) (value.Value, error) {
	if line.Kind() != value.KindArray || line.Len() != len(names) {
		return line, api.Fail(api.BadDocument, "want an array of %d values, one for each name in the first line", len(names)).
			WithHelp("Give the line as many values as the first line has names.")
	}
	members := make([]value.Member, len(names))
	for i, v := range line.Items() {
		members[i] = member(names[i].Str(), v)
	}
	return value.Object(members...), nil
}

// jsonArray returns the elements of an array that is already parsed.
type jsonArray struct {
	items   []value.Value
	refused []jsonbody.Refusal
	index   int    // of the next element
	text    []byte // from the beginning of the next element
	depth   int    // nesting depth at the start of text
	line    int
}

func (s *jsonArray) next() (importRow, error) {
	if s.index == len(s.items) {
		return importRow{}, io.EOF
	}
	row := importRow{document: s.items[s.index], err: refusalAt(s.refused, s.index), line: s.line, size: len(s.text), text: s.text}
	s.index++
	s.skipToElement()
	row.size -= len(s.text)
	return row, nil
}

// skipToElement advances to the beginning of the next element, and counts the lines on the way.
func (s *jsonArray) skipToElement() {
	inString, separated := false, false
	for at := 0; at < len(s.text); at++ {
		switch c := s.text[at]; {
		case inString && c == '\\':
			at++
		case inString:
			inString = c != '"'
		case c == '\n' || c == '\r' && !bytes.HasPrefix(s.text[at+1:], []byte{'\n'}):
			s.line++
		case c <= ' ':
		case separated:
			s.text = s.text[at:]
			return
		case c == '"':
			inString = true
		case c == '[' || c == '{':
			s.depth++
			separated = s.depth == 1
		case c == ']' || c == '}':
			s.depth--
		default:
			separated = c == ',' && s.depth == 1
		}
	}
	s.text = nil
}

func (s *jsonArray) summary() sourceSummary {
	return sourceSummary{detected: rowfile.Detected{Format: rowfile.JSON}}
}

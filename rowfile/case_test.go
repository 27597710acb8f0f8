package rowfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

// readCase is an input text with the expected result of reading it.
type readCase struct {
	name, in string
	file     string // the name of the file
	options  string // NAME=TEXT, with & between them
	// rows lists the expected documents, separated by spaces. "LINE!" stands for a bad row, and "!" for an error that ends the input.
	rows string
	// wantMessages lists substrings of the expected errors and warnings, separated by |. If it is empty, there must be none.
	wantMessages string
}

// outcome is everything that a Reader returns for one input.
type outcome struct {
	rows, messages string
	lines          []int
	detected       Detected
}

func optionsOf(t testing.TB, text string) Options {
	t.Helper()
	o, err := ParseOptions(func(name string) (string, bool) {
		for pair := range strings.SplitSeq(text, "&") {
			if value, found := strings.CutPrefix(pair, name+"="); found {
				return value, true
			}
		}
		return "", false
	})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func fileOf(name, text string) Input {
	return Input{Name: name, At: strings.NewReader(text), Size: int64(len(text))}
}

func outcomeOf(in Input, o Options) (got outcome) {
	r, err := Open(in, o)
	if err != nil {
		return outcome{rows: "!", messages: err.Error()}
	}
	var rows, messages []string
	for err == nil {
		var row Row
		switch row, err = r.Next(); {
		case errors.Is(err, io.EOF):
		case err != nil:
			rows, messages = append(rows, "!"), append(messages, err.Error())
		case row.Err != nil:
			rows, messages = append(rows, fmt.Sprintf("%d!", row.Line)), append(messages, row.Err.Error())
		default:
			rows, got.lines = append(rows, string(row.Document)), append(got.lines, row.Line)
		}
	}
	got.rows, got.messages, got.detected = strings.Join(rows, " "), strings.Join(append(messages, r.Warnings()...), "\n"), r.Detected()
	return got
}

// checkCases reads each case as a file, and as a pipe that delivers one byte at a time.
func checkCases(t *testing.T, cases []readCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			for _, in := range []Input{fileOf(c.file, c.in), {Name: c.file, Stream: iotest.OneByteReader(strings.NewReader(c.in))}} {
				got := outcomeOf(in, optionsOf(t, c.options))
				if got.rows != c.rows {
					t.Fatalf("got  %s\nwant %s\n%s", got.rows, c.rows, got.messages)
				}
				for part := range strings.SplitSeq(c.wantMessages, "|") {
					if !strings.Contains(got.messages, part) || c.wantMessages == "" && got.messages != "" {
						t.Fatalf("want %q in the messages:\n%s", part, got.messages)
					}
				}
			}
		})
	}
}

func inUTF16(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

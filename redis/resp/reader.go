// Package resp reads the commands of the Redis protocol, and writes its replies in RESP2 and RESP3.
//
// A command is an array of bulk strings, or an inline command: a line of words, which may be quoted. Reading takes time and memory in
// proportion to the bytes that have arrived, whatever lengths they announce.
package resp

import (
	"bytes"
	"io"
	"slices"
)

const (
	maxArguments   = 1 << 20
	maxInlineBytes = 64 << 10
	maxHeaderBytes = 24 // a type, a number and the end of the line
	bufferBytes    = 16 << 10
)

// ProtocolError describes input that is no command. The rest of the connection cannot be read.
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

const errTooLarge = ProtocolError("the command is too large")

// Reader reads commands from a connection.
type Reader struct {
	// MaxBytes bounds a command as it is sent. It may change between calls.
	MaxBytes int

	source io.Reader
	buffer []byte
	start  int // of the next command in buffer

	// The progress in a command that has arrived in part. Offsets count from start.
	parsed    int
	announced int   // its number of arguments, or 0 before its header
	bounds    []int // where each argument begins and ends
}

// NewReader returns a reader of commands of up to maxBytes.
func NewReader(source io.Reader, maxBytes int) *Reader {
	return &Reader{source: source, MaxBytes: maxBytes}
}

// Buffered counts the bytes that have arrived, and that Next has not returned.
func (r *Reader) Buffered() int { return len(r.buffer) - r.start }

// Fill waits for more input.
func (r *Reader) Fill() error {
	switch unread := r.buffer[r.start:]; {
	case len(unread) == 0 && cap(r.buffer) != bufferBytes: // an idle connection keeps no large buffer
		r.buffer, r.bounds = make([]byte, 0, bufferBytes), nil
	case r.start > 0:
		r.buffer = r.buffer[:copy(r.buffer, unread)]
	}
	if r.start = 0; len(r.buffer) == cap(r.buffer) {
		r.buffer = slices.Grow(r.buffer, max(min(len(r.buffer), r.MaxBytes-len(r.buffer)), bufferBytes))
	}
	n, err := r.source.Read(r.buffer[len(r.buffer):cap(r.buffer)])
	if r.buffer = r.buffer[:len(r.buffer)+n]; n > 0 {
		return nil
	}
	return err
}

// Next returns the next command and its size, or nil if it has not arrived whole. It does not wait. Its error is a ProtocolError.
func (r *Reader) Next() (args []string, size int, err error) {
	for len(args) == 0 && r.Buffered() > 0 { // empty commands are skipped
		input := r.buffer[r.start:]
		input = input[:min(len(input), r.MaxBytes)]
		if r.parsed > len(input) { // the limit was lowered
			return nil, 0, errTooLarge
		}
		if input[0] == '*' {
			args, size, err = r.array(input)
		} else {
			args, size, err = r.inline(input)
		}
		if err == nil && size == 0 && len(input) == r.MaxBytes {
			err = errTooLarge
		}
		if err != nil || size == 0 {
			return nil, 0, err
		}
		r.start += size
		r.parsed, r.announced, r.bounds = 0, 0, r.bounds[:0]
	}
	return args, size, nil
}

// array returns the size 0 for a command that is incomplete.
func (r *Reader) array(input []byte) (args []string, size int, err error) {
	if r.announced == 0 {
		n, size, valid := header(input)
		switch {
		case !valid || n > maxArguments:
			return nil, 0, ProtocolError("invalid multibulk length")
		case n <= 0:
			return nil, size, nil
		}
		r.announced, r.parsed = n, size
	}
	for len(r.bounds) < 2*r.announced {
		if whole, err := r.bulk(input[r.parsed:]); !whole {
			return nil, 0, err
		}
	}
	text := string(input[:r.parsed]) // one allocation for all arguments
	args = make([]string, r.announced)
	for i := range args {
		args[i] = text[r.bounds[2*i]:r.bounds[2*i+1]]
	}
	return args, r.parsed, nil
}

func (r *Reader) bulk(input []byte) (whole bool, err error) {
	if len(input) > 0 && input[0] != '$' {
		return false, ProtocolError("expected '$', got '" + string(rune(input[0])) + "'")
	}
	n, size, valid := header(input)
	end := size + n
	switch {
	case !valid || n < 0:
		return false, ProtocolError("invalid bulk length")
	case r.parsed+end > r.MaxBytes:
		return false, errTooLarge
	case size == 0 || len(input) < end+2:
		return false, nil
	case input[end] != '\r' || input[end+1] != '\n':
		return false, ProtocolError("a bulk string is longer than announced")
	}
	r.bounds = append(r.bounds, r.parsed+size, r.parsed+end)
	r.parsed += end + 2
	return true, nil
}

// header reads the number after a type's byte. The size is 0 if the line is incomplete.
func header(input []byte) (n, size int, valid bool) {
	end := bytes.IndexByte(input[:min(len(input), maxHeaderBytes)], '\n')
	if end < 0 {
		return 0, 0, len(input) < maxHeaderBytes
	}
	digits, ended := bytes.CutSuffix(input[1:end], []byte{'\r'})
	digits, negative := bytes.CutPrefix(digits, []byte{'-'})
	if !ended || len(digits) == 0 || len(digits) > 10 {
		return 0, 0, false
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, 0, false
		}
		n = n*10 + int(c-'0')
	}
	if negative {
		n = -n
	}
	return n, end + 1, true
}

func (r *Reader) inline(input []byte) (args []string, size int, err error) {
	input = input[:min(len(input), maxInlineBytes)]
	end := bytes.IndexByte(input[r.parsed:], '\n')
	if end < 0 {
		if r.parsed = len(input); r.parsed == maxInlineBytes {
			err = ProtocolError("too big inline request")
		}
		return nil, 0, err
	}
	size = r.parsed + end + 1
	args, err = splitWords(string(input[:size]))
	return args, size, err
}

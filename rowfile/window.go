package rowfile

import (
	"bytes"
	"errors"
	"io"
)

// window is a buffer over an input that tracks line numbers. Slices of it are
// valid until it reads again.
type window struct {
	in   io.Reader
	buf  []byte
	pos  int   // offset of the first unconsumed byte
	line int   // line number at pos; LF, CRLF and CR each end a line
	err  error // the error that ended the input
}

const minWindow = 64 << 10

func newWindow(in io.Reader) *window { return &window{in: in, line: 1} }

// windowOf is a window over bytes that begin in the given line.
func windowOf(text []byte, line int) *window { return &window{buf: text, line: line, err: io.EOF} }

func (w *window) rest() []byte { return w.buf[w.pos:] }

// reachedEOF reports whether the window holds the rest of an input that ended without an error.
func (w *window) reachedEOF() bool { return w.err != nil && errors.Is(w.err, io.EOF) }

// peek returns the next n bytes, or fewer if the input ends before.
func (w *window) peek(n int) []byte {
	for w.err == nil && len(w.rest()) < n {
		if len(w.buf) == cap(w.buf) {
			rest, buf := w.rest(), w.buf[:0]
			if 2*len(rest) >= cap(w.buf) {
				buf = make([]byte, 0, max(minWindow, min(2*cap(w.buf), max(n, MaxRow+minWindow))))
			}
			w.buf, w.pos = append(buf, rest...), 0
		}
		var read int
		read, w.err = w.in.Read(w.buf[len(w.buf):cap(w.buf)])
		w.buf = w.buf[:len(w.buf)+read]
	}
	return w.rest()[:min(n, len(w.rest()))]
}

// fill extends the window, or returns the error that ended the input. If many bytes are unconsumed it doubles them, so that a
// caller that reparses them after each call takes linear time overall.
func (w *window) fill() error {
	if w.err != nil {
		return w.err
	}
	n := len(w.rest())
	if n > 4<<10 {
		w.peek(max(n+1, min(2*n, MaxRow+2)))
	} else {
		w.peek(n + 1)
	}
	return nil
}

// advance consumes n bytes. They must not end between the CR and the LF of a CRLF.
func (w *window) advance(n int) {
	w.line += countLines(w.rest()[:n])
	w.pos += n
}

// countLines counts the line ends in a text.
func countLines(text []byte) int {
	n := bytes.Count(text, []byte{'\n'})
	if returns := bytes.Count(text, []byte{'\r'}); returns > 0 {
		n += returns - bytes.Count(text, []byte("\r\n"))
	}
	return n
}

// indexLineEnd returns the index of the first CR or LF, or -1. It searches in chunks, so that a text with only one of the two
// is not scanned to its end.
func indexLineEnd(text []byte) int {
	const step = 512
	for from := 0; from < len(text); from += step {
		part := text[from:min(from+step, len(text))]
		at := bytes.IndexByte(part, '\n')
		if at >= 0 {
			part = part[:at]
		}
		if cr := bytes.IndexByte(part, '\r'); cr >= 0 {
			at = cr
		}
		if at >= 0 {
			return from + at
		}
	}
	return -1
}

// afterLineEnd returns the position after the line end at text[at], or -1 if more text is needed to decide.
func afterLineEnd(text []byte, at int, final bool) int {
	switch {
	case text[at] == '\n':
	case at+1 == len(text) && !final:
		return -1
	case at+1 < len(text) && text[at+1] == '\n':
		return at + 2
	}
	return at + 1
}

// nextLine consumes a line and returns it without the line end. For a line of more
// than MaxRow bytes it sets tooLong, and the caller must ignore line.
func (w *window) nextLine() (line []byte, tooLong bool, err error) {
	for {
		rest := w.rest()
		end, next := indexLineEnd(rest), -1
		if end >= 0 {
			next = afterLineEnd(rest, end, w.reachedEOF())
		} else if w.reachedEOF() && (len(rest) > 0 || tooLong) {
			end, next = len(rest), len(rest)
		}
		if next >= 0 {
			w.pos += next
			w.line++
			return rest[:end], tooLong || end > MaxRow, nil
		}
		if len(rest) > MaxRow+1 || tooLong && len(rest) > 0 {
			w.pos, tooLong = w.pos+len(rest)-1, true // the last byte may be half of a CRLF
		}
		if err := w.fill(); err != nil {
			return nil, false, err
		}
	}
}

// skipTo consumes the lines before the given one. The next read reports any
// error.
func (w *window) skipTo(line int) {
	for w.line < line {
		if _, _, err := w.nextLine(); err != nil {
			return
		}
	}
}

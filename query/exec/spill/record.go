package spill

import (
	"bufio"
	"encoding/binary"
	"errors"
)

// A record is the lengths of its key and payload as varints, followed by both.
const maxHeaderBytes = 2 * binary.MaxVarintLen64

// The bounds of a buffer for reading or writing a file.
const (
	minBufferBytes = 2 << 10
	maxBufferBytes = 128 << 10
)

var errDamaged = errors.New("a temporary file of the query is damaged: check the disk, and run the query again")

func bufferBytes(wanted int64) int { return int(min(max(wanted, minBufferBytes), maxBufferBytes)) }

func appendHeader(dst, key, payload []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(len(key))), uint64(len(payload)))
}

// header returns the offsets of a record's key, payload and end. They are 0 if the header is invalid.
func header(record []byte) (key, payload, end int) {
	if len(record) >= 2 && record[0]|record[1] < 0x80 {
		return 2, 2 + int(record[0]), 2 + int(record[0]) + int(record[1])
	}
	keyLen, n := binary.Uvarint(record)
	payloadLen, m := binary.Uvarint(record[max(n, 0):])
	if n <= 0 || m <= 0 || keyLen|payloadLen >= 1<<48 {
		return 0, 0, 0
	}
	return n + m, n + m + int(keyLen), n + m + int(keyLen+payloadLen)
}

// run is consecutive records of a file.
type run struct {
	file     *file
	from, to int64
}

// writer appends runs to a file.
type writer struct {
	file  *file
	out   *bufio.Writer // keeps its first error, so only the last write of a record is checked
	start int64         // of the open run
}

func (s *Space) newWriter(operator Operator, buffer int) (*writer, error) {
	f, err := s.create(operator)
	if err != nil {
		return nil, err
	}
	return &writer{file: f, out: bufio.NewWriterSize(f, buffer)}, nil
}

func (w *writer) add(key, payload []byte) error {
	_, _ = w.out.Write(appendHeader(w.out.AvailableBuffer(), key, payload))
	_, _ = w.out.Write(key)
	_, err := w.out.Write(payload)
	return err
}

func (w *writer) offset() int64 { return w.file.Size() + int64(w.out.Buffered()) }

func (w *writer) endRun() (run, error) {
	r := run{w.file, w.start, w.offset()}
	w.start = r.to
	return r, w.out.Flush()
}

// reader reads a run. It loads a payload that exceeds its buffer only on demand, so that a merge holds one such payload at a time.
type reader struct {
	rest     run // not yet in the buffer
	buffer   []byte
	from, to int // the unread part of the buffer
	key      []byte
	loaded   []byte // the payload, if it is in the buffer
	skipped  int    // the length of the payload otherwise; it ends where rest begins
}

func (r *reader) seek(to run) { r.rest, r.from, r.to = to, 0, 0 }

// fill reads on unless the buffer has n unread bytes.
func (r *reader) fill(n int) error {
	if r.to-r.from >= n || r.rest.from == r.rest.to {
		return nil
	}
	kept := copy(r.buffer, r.buffer[r.from:r.to])
	r.from, r.to = 0, kept+int(min(int64(len(r.buffer)-kept), r.rest.to-r.rest.from))
	n, err := r.rest.file.ReadAt(r.buffer[kept:r.to], r.rest.from)
	r.rest.from += int64(n)
	return err
}

func (r *reader) next() (bool, error) {
	if err := r.fill(maxHeaderBytes); err != nil || r.from == r.to {
		return false, err
	}
	key, payload, end := header(r.buffer[r.from:r.to])
	start := r.rest.from - int64(r.to-r.from)
	if end == 0 || start+int64(end) > r.rest.to {
		return false, errDamaged
	}
	if end > len(r.buffer) {
		r.key, r.loaded, r.skipped = make([]byte, payload-key), nil, end-payload
		r.seek(run{r.rest.file, start + int64(end), r.rest.to})
		_, err := r.rest.file.ReadAt(r.key, start+int64(key))
		return err == nil, err
	}
	if err := r.fill(end); err != nil {
		return false, err
	}
	record := r.buffer[r.from:]
	r.key, r.loaded, r.skipped = record[key:payload], record[payload:end], 0
	r.from += end
	return true, nil
}

func (r *reader) payload() ([]byte, error) {
	if r.skipped == 0 {
		return r.loaded, nil
	}
	payload := make([]byte, r.skipped)
	_, err := r.rest.file.ReadAt(payload, r.rest.from-int64(r.skipped))
	return payload, err
}

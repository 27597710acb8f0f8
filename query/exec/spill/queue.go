package spill

import "cmp"

// Queue is the part of a result that waits on disk. It has its own Space, because it outlives the query's other files.
type Queue struct {
	space  Space
	writer *writer
	reader reader
}

// NewQueue creates an empty queue. Close removes it.
func NewQueue(c Config) (q *Queue, err error) {
	q = &Queue{space: Space{Config: c}}
	if q.writer, err = q.space.newWriter(Result, maxBufferBytes); err != nil {
		return nil, err
	}
	return q, nil
}

// Add appends a row.
func (q *Queue) Add(row []byte) error { return q.writer.add(nil, row) }

// Written returns the size of the file.
func (q *Queue) Written() int64 { return q.space.Written().Total() }

// Finish ends the writing.
func (q *Queue) Finish() error {
	all, err := q.writer.endRun()
	q.writer, q.reader = nil, reader{rest: all, buffer: make([]byte, maxBufferBytes)}
	return err
}

// Next returns the next row, which is valid until the next call. The caller knows how many there are.
func (q *Queue) Next() ([]byte, error) {
	if ok, err := q.reader.next(); !ok {
		return nil, cmp.Or(err, errDamaged)
	}
	return q.reader.payload()
}

// Close removes the file.
func (q *Queue) Close() { q.space.Close() }

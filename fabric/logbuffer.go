package fabric

import (
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

const maxPooledLogBytes = 2 << 20

var logBuffers = sync.Pool{New: func() any { return new(logBuffer) }}

// logBuffer holds copies of log records until they are encoded as a batch, because an iterator's value is valid only until its next step.
type logBuffer struct {
	records []codec.LogRecord
	data    []byte
}

func (b *logBuffer) add(t clock.Time, record []byte) {
	start := len(b.data)
	b.data = append(b.data, record...)
	b.records = append(b.records, codec.LogRecord{Time: t, Data: b.data[start:]})
}

// release returns the buffer to the pool.
func (b *logBuffer) release() {
	if cap(b.data) > maxPooledLogBytes {
		return
	}
	clear(b.records)
	b.records, b.data = b.records[:0], b.data[:0]
	logBuffers.Put(b)
}

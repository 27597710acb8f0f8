package fabric

import (
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

const maxPooledLogBytes = 2 << 20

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

// logBufferPool reuses buffers between reads of the log. The zero value is ready.
type logBufferPool struct{ pool sync.Pool }

func (p *logBufferPool) get() *logBuffer {
	if b, ok := p.pool.Get().(*logBuffer); ok {
		return b
	}
	return new(logBuffer)
}

func (p *logBufferPool) put(b *logBuffer) {
	if cap(b.data) > maxPooledLogBytes {
		return
	}
	clear(b.records)
	b.records, b.data = b.records[:0], b.data[:0]
	p.pool.Put(b)
}

// Package figures records the history of one location's metrics ("figures") for charts: the last hour in
// steps of ten seconds, the last day in steps of two minutes, and the last month in steps of
// an hour.
//
// Guarantees: the history has a fixed size and survives a restart, except for the last
// moment before a kill. Unknown values leave gaps. If a later version has other figures,
// those with the same name continue.
//
// The history is deliberately not a collection: a commit every ten seconds would replicate
// to all locations, and the installation would never be idle.
package figures

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
)

// Interval is the sampling interval.
const Interval = 10 * time.Second

// Figure names a metric and how the samples of one step are aggregated: by their mean, their
// maximum or their sum.
type Figure struct {
	Name string
	Max  bool
	Sum  bool
}

// Span is a time range that ends now.
type Span struct {
	Name string
	ring int // index into rings
	rows int64
}

// Spans lists all spans, shortest first.
var Spans = []Span{{"minutes", 0, 60}, {"hour", 0, 360}, {"day", 1, 720}, {"month", 2, 744}}

// rings describes one ring buffer for each resolution: the milliseconds of a step, and the number of steps kept.
var rings = []struct{ step, slots int64 }{{Interval.Milliseconds(), 360}, {2 * time.Minute.Milliseconds(), 720}, {time.Hour.Milliseconds(), 744}}

// row holds the metric values of one step. The zero row is empty.
type row struct {
	at      int64 // Unix milliseconds at which the step begins
	samples int64 // number of samples in the step
	values  []float32
}

// Recorder stores a metric history under a key prefix. It is safe for concurrent use.
type Recorder struct {
	db      kv.DB
	prefix  []byte
	figures []Figure
	mu      sync.Mutex
	rings   [][]row // guarded by mu
}

// Open loads the stored history.
func Open(db kv.DB, prefix []byte, list []Figure) (*Recorder, error) {
	r := &Recorder{db: db, prefix: prefix, figures: list}
	for _, ring := range rings {
		r.rings = append(r.rings, make([]row, ring.slots))
	}
	storedColumns, same, err := r.columns()
	if err != nil {
		return nil, err
	}
	it, err := db.Scan(prefix, prefixEnd(prefix))
	if err != nil {
		return nil, err
	}
	for it.Next() {
		if key := it.Key()[len(prefix):]; len(key) == 3 {
			r.load(int(key[0]), int64(binary.BigEndian.Uint16(key[1:])), it.Value(), storedColumns)
		}
	}
	if err := it.Close(); err != nil || same {
		return r, err
	}
	return r, r.rewrite()
}

// columns returns each metric's index in the stored rows, or -1 if it is new. same reports whether the stored order is the current one.
func (r *Recorder) columns() (storedColumns []int, same bool, err error) {
	text, found, err := r.db.Get(r.prefix)
	if err != nil {
		return nil, false, err
	}
	var old []string
	if found {
		if err := json.Unmarshal(text, &old); err != nil {
			return nil, false, fmt.Errorf("stored metric names: %w: %w", kv.ErrCorrupt, err)
		}
	}
	for _, f := range r.figures {
		storedColumns = append(storedColumns, slices.Index(old, f.Name))
	}
	return storedColumns, slices.Equal(old, r.names()), nil
}

func (r *Recorder) names() (out []string) {
	for _, f := range r.figures {
		out = append(out, f.Name)
	}
	return out
}

// rewrite stores all rows in the current order of metrics.
func (r *Recorder) rewrite() error {
	names, err := json.Marshal(r.names())
	if err != nil {
		return err
	}
	batch := r.db.NewBatch()
	batch.Set(r.prefix, names)
	for i, ring := range r.rings {
		for slot := range ring {
			if ring[slot].values != nil {
				batch.Set(r.key(i, int64(slot)), ring[slot].encode())
			}
		}
	}
	pending, err := r.db.Apply(batch)
	if err != nil {
		return err
	}
	return pending.Wait()
}

func (r *Recorder) key(ring int, slot int64) []byte {
	return binary.BigEndian.AppendUint16(append(slices.Clone(r.prefix), byte(ring)), uint16(slot))
}

// load puts a stored row into its ring.
func (r *Recorder) load(ring int, slot int64, data []byte, storedColumns []int) {
	if ring < len(rings) && slot < rings[ring].slots {
		r.rings[ring][slot] = r.decode(data, storedColumns)
	}
}

// decode parses a row. An unreadable row only leaves a gap in a chart.
func (r *Recorder) decode(data []byte, storedColumns []int) row {
	if len(data) < 16 {
		return row{}
	}
	record := row{at: int64(binary.BigEndian.Uint64(data)), samples: int64(binary.BigEndian.Uint64(data[8:])), values: make([]float32, len(r.figures))}
	for i, column := range storedColumns {
		record.values[i] = float32(math.NaN())
		if at := 16 + 4*column; column >= 0 && at+4 <= len(data) {
			record.values[i] = math.Float32frombits(binary.BigEndian.Uint32(data[at:]))
		}
	}
	return record
}

// Add records one sample. NaN stands for an unknown value.
func (r *Recorder) Add(ms int64, values []float64) error {
	batch := r.db.NewBatch()
	r.mu.Lock()
	for i, ring := range rings {
		slot := ms / ring.step % ring.slots
		r.aggregate(&r.rings[i][slot], ms-ms%ring.step, values)
		batch.Set(r.key(i, slot), r.rings[i][slot].encode())
	}
	r.mu.Unlock()
	_, err := r.db.Apply(batch)
	return err
}

// Remove deletes the history under a prefix.
func Remove(db kv.DB, prefix []byte) error {
	batch := db.NewBatch()
	batch.DeleteRange(prefix, prefixEnd(prefix))
	_, err := db.Apply(batch)
	return err
}

// prefixEnd returns the first key after all keys with a prefix.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	end[len(end)-1]++
	return end
}

// Append is Add without a Recorder, for histories that are too many to keep in memory. It
// reads the rows that it changes. Calls for one prefix must not overlap.
func Append(db kv.DB, prefix []byte, list []Figure, ms int64, values []float64) error {
	r := &Recorder{db: db, prefix: prefix, figures: list}
	storedColumns, same, err := r.columns()
	if err != nil {
		return err
	}
	if !same {
		if r, err = Open(db, prefix, list); err != nil {
			return err
		}
		return r.Add(ms, values)
	}
	batch := db.NewBatch()
	for i, ring := range rings {
		key := r.key(i, ms/ring.step%ring.slots)
		data, _, err := db.Get(key)
		if err != nil {
			return err
		}
		record := r.decode(data, storedColumns)
		r.aggregate(&record, ms-ms%ring.step, values)
		batch.Set(key, record.encode())
	}
	_, err = db.Apply(batch)
	return err
}

// aggregate adds a sample to the row of the step that starts at begin. It overwrites a row
// of an older step.
func (r *Recorder) aggregate(to *row, begin int64, values []float64) {
	if to.at != begin || to.values == nil {
		*to = row{at: begin, values: slices.Repeat([]float32{float32(math.NaN())}, len(r.figures))}
	}
	for i, f := range r.figures {
		old, sample := float64(to.values[i]), values[i]
		switch {
		case math.IsNaN(sample):
			continue
		case math.IsNaN(old):
		case f.Sum:
			sample += old
		case f.Max:
			sample = max(old, sample)
		default:
			sample = old + (sample-old)/float64(to.samples+1)
		}
		to.values[i] = float32(sample)
	}
	to.samples++
}

func (o *row) encode() []byte {
	out := binary.BigEndian.AppendUint64(make([]byte, 0, 16+4*len(o.values)), uint64(o.at))
	out = binary.BigEndian.AppendUint64(out, uint64(o.samples))
	for _, v := range o.values {
		out = binary.BigEndian.AppendUint32(out, math.Float32bits(v))
	}
	return out
}

// Read returns the start time of each step in a span, and a column per metric with NaN for unknown values.
func (r *Recorder) Read(span Span, now int64) (at []int64, columns [][]float64) {
	ring := rings[span.ring]
	last := now - now%ring.step
	columns = make([][]float64, len(r.figures))
	r.mu.Lock()
	defer r.mu.Unlock()
	for begin := last - (span.rows-1)*ring.step; begin <= last; begin += ring.step {
		at = append(at, begin)
		record := &r.rings[span.ring][max(begin, 0)/ring.step%ring.slots]
		for i := range columns {
			v := math.NaN()
			if record.at == begin && record.values != nil {
				v = float64(record.values[i])
			}
			columns[i] = append(columns[i], v)
		}
	}
	return at, columns
}

// Step is the length of the steps of a span.
func (s Span) Step() time.Duration { return time.Duration(rings[s.ring].step) * time.Millisecond }

package codec

import (
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
)

const (
	batchVersion = 1
	// batchOfOne beside the version says that there is one entry, and no count.
	batchOfOne = 0x80
	// MaxBatchEntries is how many entries one batch holds at most: with
	// MaxRows it bounds what a decoded batch can take.
	MaxBatchEntries = 4096
	// entryStrippable is a flag of an entry, beside those of log records.
	entryStrippable = 1 << flagBits
	// entryGenerators is another: the rows name only what nothing else among them had seen. See generators.go.
	entryGenerators = 2 << flagBits
	// batchEntryLeast is the size of the smallest entry: flags, time, length.
	batchEntryLeast = 3
)

// ErrBatch marks entries that cannot be sent as one batch.
var ErrBatch = errors.New("entries do not make a batch")

// Batch is a run of consecutive entries of one origin, as sent between
// locations.
type Batch struct {
	Origin  clock.Origin
	After   clock.Time // Prev of the first entry
	Entries []Entry    // at least one; Local is empty
	Coded   []Coded    // by entry, from SplitBatch alone
	first   uint32     // hash of the first body
}

// Follows tells whether the batch continues a log whose entry at After has
// this chain hash. If not, one of the two logs is another log, or damaged.
func (b *Batch) Follows(chain uint32) bool {
	if len(b.Entries) == 0 {
		return true
	}
	e := &b.Entries[0]
	return ChainNext(chain, e.Stamp.Time, b.first) == e.Chain
}

// LogRecord is an entry as it lies in the log: its time and its disk form.
type LogRecord struct {
	Time clock.Time
	Data []byte
}

// AppendBatch appends the wire form of consecutive log records of one origin,
// the first of which follows the entry at after. Bodies and dependencies are
// copied as they are; what is local stays out.
func AppendBatch(dst []byte, origin clock.Origin, after clock.Time, records []LogRecord) ([]byte, error) {
	if n := len(records); n == 0 || n > MaxBatchEntries {
		return dst, fmt.Errorf("%w: %d entries, want 1 to %d", ErrBatch, n, MaxBatchEntries)
	}
	start := len(dst)
	dst = appendBatchHead(dst, origin, after, len(records))
	prev, chain := after, uint32(0)
	for i, rec := range records {
		p, err := splitRecord(rec.Time, rec.Data)
		if err != nil {
			return dst[:start], fmt.Errorf("entry %s-%s: %w", rec.Time, origin, err)
		}
		if p.prev != prev {
			return dst[:start], fmt.Errorf("%w: entry %s-%s follows %s, want %s", ErrBatch, rec.Time, origin, p.prev, prev)
		}
		if i == 0 {
			dst = AppendUint32(dst, p.chain)
		}
		flags := p.flags & (flagDeps | flagSystem)
		if p.strippable() {
			flags |= entryStrippable
		}
		dst = append(dst, flags)
		dst = appendApart(dst, prev, rec.Time, false)
		dst = append(append(dst, p.system...), p.deps...)
		dst = AppendBytes(dst, p.body)
		prev, chain = rec.Time, p.chain
	}
	if len(records) > 1 {
		dst = AppendUint32(dst, chain)
	}
	return dst, nil
}

func appendBatchHead(dst []byte, origin clock.Origin, after clock.Time, entries int) []byte {
	if entries == 1 {
		return appendApart(AppendUvarint(append(dst, batchVersion|batchOfOne), uint64(origin)), 0, after, false)
	}
	dst = appendApart(AppendUvarint(append(dst, batchVersion), uint64(origin)), 0, after, false)
	return AppendUvarint(dst, uint64(entries))
}

// BatchHead reads which entries a batch holds, and nothing else of it.
func BatchHead(data []byte) (origin clock.Origin, after clock.Time, entries int, err error) {
	r := NewReader("batch", data)
	origin, after, entries = r.batchHead()
	return origin, after, entries, r.err
}

func (r *Reader) batchHead() (origin clock.Origin, after clock.Time, entries int) {
	v := r.Byte()
	if v&^batchOfOne != batchVersion && r.err == nil {
		r.FailNewer(fmt.Sprintf("version %d, want %d", v&^batchOfOne, batchVersion))
	}
	origin = clock.Origin(r.Uvarint32())
	if origin == 0 {
		r.Fail("origin is 0")
	}
	after = r.apart(0, false)
	if entries = 1; v&batchOfOne == 0 {
		entries = r.Count(batchEntryLeast)
	}
	if r.err == nil && (entries == 0 || entries > MaxBatchEntries) {
		r.Fail(fmt.Sprintf("%d entries, want 1 to %d", entries, MaxBatchEntries))
	}
	return origin, after, entries
}

// DecodeBatch reads a batch without generators; past is that of the entry at After.
func DecodeBatch(data []byte, past Past) (Batch, error) {
	b, err := SplitBatch(data)
	if err != nil {
		return Batch{}, err
	}
	for i := range b.Entries {
		if b.Coded[i].Generators() {
			r := NewReader("batch", data)
			r.Fail("an entry names generators, which need the logs of other origins")
			return Batch{}, r.err
		}
		if err := b.Coded[i].Decode(&b.Entries[i], past); err != nil {
			return Batch{}, err
		}
		past, b.Entries[i].Rows = b.Entries[i].Past(), nil
	}
	b.Coded = nil
	return b, nil
}

// SplitBatch reads a batch but for Deps and System of its entries, which Coded gives. It checks that the bodies give the chain hash of the
// last entry when they start from that of the first; Follows checks the first. Bodies are parts of data, not copies.
func SplitBatch(data []byte) (Batch, error) {
	r := NewReader("batch", data)
	var b Batch
	var n int
	b.Origin, b.After, n = r.batchHead()
	chain := r.Uint32()
	if r.err != nil {
		return Batch{}, r.err
	}
	b.Entries, b.Coded = make([]Entry, n), make([]Coded, n)
	prev := b.After
	for i := range n {
		e := &b.Entries[i]
		*e, b.Coded[i] = r.batchEntry(b.Origin, prev)
		hash := r.bodyHash(e)
		if r.err != nil {
			return Batch{}, r.err
		}
		if i == 0 {
			b.first = hash
		} else {
			chain = ChainNext(chain, e.Stamp.Time, hash)
		}
		e.Chain, prev = chain, e.Stamp.Time
	}
	if n > 1 {
		if end := r.Uint32(); r.err == nil && end != chain {
			r.Fail(fmt.Sprintf("bodies give the chain hash %08x, want %08x", chain, end))
		}
	}
	if err := r.Done(); err != nil {
		return Batch{}, err
	}
	return b, nil
}

func (r *Reader) batchEntry(origin clock.Origin, prev clock.Time) (Entry, Coded) {
	c := Coded{flags: r.Byte()}
	if c.flags&^(flagDeps|flagSystem|entryStrippable|entryGenerators) != 0 {
		r.FailNewer(fmt.Sprintf("unknown flags %#x of an entry", c.flags))
	}
	t := r.apart(prev, false)
	if r.err == nil && t <= prev {
		r.Fail(fmt.Sprintf("entry %s after %s", t, prev))
	}
	if c.flags&flagSystem != 0 {
		c.system = r.apart(t, true)
	}
	if c.flags&flagDeps != 0 {
		c.rows = r.Bytes()
	}
	return Entry{Stamp: clock.Stamp{Time: t, Origin: origin}, Prev: prev, Body: r.Bytes(), Strippable: c.flags&entryStrippable != 0}, c
}

// Coded is what an entry of a batch had seen, as the difference to the entry before it.
type Coded struct {
	flags  byte
	system clock.Time
	rows   []byte
}

// Moved tells whether the dependencies differ from those of the entry before.
func (c *Coded) Moved() bool { return c.flags&flagDeps != 0 }

// MostAdded is how many rows the dependencies have more than those of the entry before, at most.
func (c *Coded) MostAdded() int {
	if len(c.rows) == 0 || c.rows[0]&rowsReshape == 0 {
		return 0
	}
	return len(c.rows) / 2
}

// Generators tells whether Decode gives only a part of the dependencies, which Expand completes.
func (c *Coded) Generators() bool { return c.flags&entryGenerators != 0 }

// Decode sets Deps, Rows and System of the entry; past is that of the entry before it.
func (c *Coded) Decode(e *Entry, past Past) error {
	if !c.Moved() {
		c.Assume(e, past, past.Deps)
		return nil
	}
	r := NewReader("batch: dependencies", c.rows)
	c.Assume(e, past, r.readRows(past.Deps, rowsFrame{e.Prev, e.Stamp.Time}))
	return r.err
}

// Assume is Decode for a caller that has the dependencies already.
func (c *Coded) Assume(e *Entry, past Past, deps clock.Vector) {
	e.Deps, e.System = deps, past.System
	if c.flags&flagSystem != 0 {
		e.System = c.system
	}
	if !c.Generators() {
		e.Rows = c.rows
	}
}

// bodyHash is the part of the chain hash that comes from an entry's body.
func (r *Reader) bodyHash(e *Entry) uint32 {
	if !e.Strippable || r.err != nil {
		return BodyHash(e.Body)
	}
	hash, err := StrippedHash(e.Body)
	if err != nil {
		r.err = err
	}
	return hash
}

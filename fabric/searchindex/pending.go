package searchindex

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Change is what a commit did to a document.
type Change byte

// The changes.
const (
	Inserted Change = 'i'
	Updated  Change = 'u'
	Removed  Change = 'r'
)

// Entry returns a pending entry. The sequencer gives it its serial.
func (x Index) Entry(change Change, key string) sequencer.Put {
	return sequencer.Put{Key: x.entryKey(pendingSpace, 0), Value: append(append(make([]byte, 0, 1+len(key)), byte(change)), key...), Serial: true}
}

func (x Index) scanEntries(r kv.Reader, letter byte, after uint64) (kv.Iterator, error) {
	return r.Scan(x.entryKey(letter, after+1), x.space(letter+1))
}

func serialOf(key []byte) uint64 { return binary.BigEndian.Uint64(key[len(key)-8:]) }

// lastEntry returns the highest serial, or after if no entry is above it.
func (x Index) lastEntry(r kv.Reader, letter byte, after uint64) (uint64, error) {
	it, err := x.scanEntries(r, letter, after)
	if err != nil {
		return 0, err
	}
	if it.Last() {
		after = serialOf(it.Key())
	}
	return after, it.Close()
}

// LastSerial returns the highest serial that the index has seen. New entries need higher ones.
func (x Index) LastSerial(r kv.Reader) (uint64, error) {
	s, err := x.readState(r)
	if err != nil {
		return 0, err
	}
	return x.lastEntry(r, pendingSpace, s.merged)
}

// Pending counts the pending entries, up to a limit.
func (x Index) Pending(r kv.Reader, limit int) (int, error) {
	s, err := x.readState(r)
	if err != nil {
		return 0, err
	}
	return x.countEntries(r, s.merged, limit)
}

func (x Index) countEntries(r kv.Reader, after uint64, limit int) (n int, err error) {
	it, err := x.scanEntries(r, pendingSpace, after)
	if err != nil {
		return 0, err
	}
	for n < limit && it.Next() {
		n++
	}
	return n, it.Close()
}

// The limits of a batch.
const (
	maxBatchEntries  = 1 << 15
	maxBatchBytes    = 16 << 20 // of the documents of an inverted index
	maxBatchSegments = 3        // n-grams can be far larger than their text
)

// batch is consecutive entries with their documents.
type batch struct {
	serials   []uint64
	documents []document        // by key
	added     *inverted.Builder // has the documents of an inverted index
}

// document may be newer than the entries of its batch. A later entry then replaces it once more.
type document struct {
	key     string
	isNew   bool      // the index lacks it
	content []byte    // for an inverted index; nil if the document is gone
	vector  []float64 // for a vector index; nil if there is none
}

func (b *batch) last() uint64 { return b.serials[len(b.serials)-1] }

// readBatch reads the first entries above a serial, and analyzes their documents.
func (x Index) readBatch(r kv.Reader, letter byte, after uint64) (batch, error) {
	if x.Vector != nil {
		return x.readEntries(r, letter, after, x.clusters().RoundSize())
	}
	extractor, release := x.extractor()
	defer release()
	for limit := maxBatchEntries; ; {
		b, err := x.readEntries(r, letter, after, limit)
		if err != nil {
			return b, err
		}
		b.added = inverted.NewBuilder(extractor)
		n := 0
		for ; n < len(b.documents) && b.added.Filled() < maxBatchSegments; n++ {
			if d := &b.documents[n]; d.content != nil {
				b.added.Add(d.key, d.content)
			}
		}
		if n == len(b.documents) {
			return b, nil
		}
		limit = n * 3 / 4
	}
}

func (x Index) readEntries(r kv.Reader, letter byte, after uint64, limit int) (b batch, err error) {
	it, err := x.scanEntries(r, letter, after)
	if err != nil {
		return b, err
	}
	records := &kv.AscendingReader{Reader: r, PrefixBytes: layout.PrefixLen + 5}
	defer records.Close()
	places := map[string]int{}
	for size := 0; err == nil && len(b.serials) < limit && size < maxBatchBytes && it.Next(); {
		if len(it.Value()) < 2 {
			err = fmt.Errorf("pending entry %x: %w", it.Key(), kv.ErrCorrupt)
			break
		}
		b.serials = append(b.serials, serialOf(it.Key()))
		change, key := Change(it.Value()[0]), string(it.Value()[1:])
		at, repeated := places[key]
		if !repeated {
			at = len(b.documents)
			places[key], b.documents = at, append(b.documents, document{key: key, isNew: change == Inserted && x.Ready}) // a build may have read it
		}
		if d := &b.documents[at]; change == Removed { // an insert that follows the batch expects the key to be absent
			d.content, d.vector = nil, nil
		} else if d.content == nil && d.vector == nil {
			if d.content, err = x.content(records, key); x.Vector != nil {
				d.content, d.vector = nil, x.vectorOf(d.content)
			}
			size += len(d.content)
		}
	}
	slices.SortFunc(b.documents, func(a, b document) int { return strings.Compare(a.key, b.key) })
	return b, cmp.Or(err, it.Close())
}

func (x Index) vectorOf(content []byte) []float64 {
	if content != nil {
		if vector, ok := x.Vector.Extract(make([]float64, 0, x.Vector.Dimension), content); ok {
			return vector
		}
	}
	return nil
}

// applyTexts returns the segments after the batch.
func (b *batch) applyTexts(set inverted.Set, store inverted.Store) (inverted.Set, error) {
	var removed []string
	for _, d := range b.documents {
		if !d.isNew {
			removed = append(removed, d.key)
		}
	}
	return set.Apply(store, removed, b.added)
}

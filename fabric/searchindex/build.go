package searchindex

import (
	"cmp"
	"math"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/vectors"
)

const (
	// maxScanBytes bounds the documents of a range, however few terms or vectors they have.
	maxScanBytes = 256 << 20
	// firstScanBytes of plain text fit into a segment. Later ranges follow the size of the last segment.
	firstScanBytes = 6 << 20
)

// keyRange is consecutive documents that one worker of a build reads.
type keyRange struct {
	from                   string
	maxDocuments, maxBytes int

	next      string // where the following range starts; empty at the end of the collection
	documents int64
	err       error
}

// read visits the documents of a range, which ends early when visit returns false.
func (p *planner) read(r keyRange, visit func(key string, content []byte) bool) keyRange {
	size, limit := 0, min(r.maxDocuments, cmp.Or(p.task.ScanLimit, math.MaxInt))
	r.err = p.eachDocument(p.reader, r.from, func(key string, content []byte) bool {
		if r.documents, size = r.documents+1, size+len(content); !visit(key, content) || r.documents == int64(limit) || size >= r.maxBytes {
			r.next = key + "\x00"
		}
		return r.next == ""
	})
	return r
}

// scan indexes the next documents of a build.
func (p *planner) scan() (err error) {
	if p.round.More = true; p.Inverted != nil {
		err = p.scanTexts()
	} else {
		err = p.scanVectors()
	}
	if err == nil && p.state.nextKey == "" {
		p.state.scanned = true
		p.state.overlap, err = p.lastEntry(p.reader, pendingSpace, p.state.merged)
	}
	return err
}

func (p *planner) scanVectors() error {
	var changes []vectors.Change
	limit := p.clusters().RoundSize()
	r := p.read(keyRange{from: p.state.nextKey, maxDocuments: math.MaxInt, maxBytes: maxScanBytes}, func(key string, content []byte) bool {
		if vector := p.vectorOf(content); vector != nil {
			changes = append(changes, vectors.Change{Key: key, Vector: vector, Fresh: true})
		}
		return len(changes) < limit
	})
	if p.state.nextKey, p.state.documents = r.next, p.state.documents+r.documents; r.err != nil {
		return r.err
	}
	return p.clusters().Merge(p.reader, changes, p.round)
}

// scanTexts builds a segment for each worker. If a segment is full before its range ends, the later ones are discarded.
func (p *planner) scanTexts() (err error) {
	documents, known := p.set.SegmentDocuments()
	next := keyRange{from: p.state.nextKey, maxDocuments: documents, maxBytes: maxScanBytes}
	if !known {
		next.maxBytes = firstScanBytes
	}
	ranges := make([]keyRange, max(1, p.task.Workers))
	builders := make([]*inverted.Builder, len(ranges))
	var workers sync.WaitGroup
	for i := range ranges {
		r := next
		if i == len(ranges)-1 {
			ranges[i], builders[i] = p.invert(r)
			break
		}
		workers.Go(func() { ranges[i], builders[i] = p.invert(r) })
		skipped := p.read(r, func(string, []byte) bool { return true })
		if next.from, err = skipped.next, skipped.err; next.from == "" || err != nil {
			break
		}
	}
	workers.Wait()
	for i, r := range ranges {
		if err = cmp.Or(err, r.err); err != nil || builders[i] == nil || r.from != p.state.nextKey {
			break
		}
		p.state.nextKey, p.state.documents = r.next, p.state.documents+r.documents
		p.set, err = p.set.Apply(p.store, nil, builders[i])
	}
	return err
}

func (p *planner) invert(r keyRange) (keyRange, *inverted.Builder) {
	extractor, release := p.extractor()
	defer release()
	b := inverted.NewBuilder(extractor)
	r = p.read(r, func(key string, content []byte) bool {
		b.Add(key, content)
		return b.Filled() == 0
	})
	b.Finish()
	return r, b
}

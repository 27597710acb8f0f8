package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/store/kv"
)

// StoreInfo is what a restore must know of the store that was backed up.
type StoreInfo struct {
	Format    int  `json:"format"`
	Encrypted bool `json:"encrypted"`
}

// manifest lists the chunks of a snapshot. It is written last, so an interrupted snapshot does not exist. A backup consists of
// full snapshots of the store and a log of its write batches, which is uploaded in segments. A snapshot is cut into chunks that
// are named by their content, so snapshots share the chunks that have not changed.
type manifest struct {
	Store  StoreInfo `json:"store"`
	Offset int       `json:"offset"` // where replay begins: the offset of the first later write batch in its log segment
	Chunks []chunk   `json:"chunks"`
}

// chunk describes an object in the bucket that holds the keys from First to Last, with their values.
type chunk struct {
	Name  string `json:"name"`
	Size  int64  `json:"size"`
	First []byte `json:"first"`
	Last  []byte `json:"last"`
}

func (r *Repository) manifest(ctx context.Context, s snapshotEntry) (m manifest, err error) {
	content, err := r.read(ctx, s.Name)
	if err == nil {
		err = json.Unmarshal(content, &m)
	}
	return m, err
}

const (
	minChunkBytes = 128 << 10
	// boundaryBytes is the mean distance between keys at which a chunk may end.
	boundaryBytes = 512 << 10
	maxChunkBytes = 4 << 20
	// rereadPeriod is the number of scheduled snapshots within which each reused chunk is downloaded once, to detect corruption.
	rereadPeriod = 8
)

// chunkUpload is a chunk on its way to the bucket.
type chunkUpload struct {
	chunk
	content []byte
}

// scanChunk reads the chunk that begins at a key. Each chunk has its own iterator, because an open one keeps obsolete files on disk.
func scanChunk(from kv.Reader, lower []byte) (*chunkUpload, error) {
	it, err := from.Scan(lower, []byte(JournalPrefix))
	if err != nil {
		return nil, err
	}
	c := &chunkUpload{}
	for len(c.content) < maxChunkBytes && it.Next() {
		key, value := it.Key(), it.Value()
		if c.First == nil {
			c.First = bytes.Clone(key)
		}
		c.Last, c.content = append(c.Last[:0], key...), appendOperation(c.content, opSet, key, value)
		if len(c.content) >= minChunkBytes && xxhash.Sum64(key)%boundaryBytes < uint64(len(key)+len(value)) {
			break
		}
	}
	return c, it.Close()
}

// snapshotWriter uploads one snapshot.
type snapshotWriter struct {
	repository *Repository
	rereadAll  bool                  // verify every reused chunk, instead of one in rereadPeriod
	check      func(kv.Reader) error // runs after the scan; an error discards the snapshot
	progress   func(scanned, uploaded int64)
	serial     int64             // the sequence number of this snapshot
	stored     map[string]Object // the chunks in the bucket
	verified   map[string]int64  // sizes of the chunks of the previous snapshot
	archived   atomic.Int64      // the number of chunks that were found archived
}

func (r *Repository) listChunks(ctx context.Context) (map[string]Object, error) {
	objects, err := r.Bucket.List(ctx, r.prefix(chunkFolder))
	byName := make(map[string]Object, len(objects))
	for _, o := range objects {
		byName[o.Name] = o
	}
	return byName, err
}

// loadExisting reads the previous snapshot's manifest and lists the chunks that the bucket already has.
func (w *snapshotWriter) loadExisting(ctx context.Context) error {
	earlier, err := w.repository.snapshots(ctx)
	if err != nil {
		return err
	}
	if len(earlier) > 0 {
		previous := earlier[len(earlier)-1]
		m, err := w.repository.manifest(ctx, previous)
		if err != nil && !isUnreadable(err) {
			return err
		}
		w.serial, w.verified = previous.serial+1, map[string]int64{}
		for _, c := range m.Chunks {
			w.verified[c.Name] = c.Size
		}
	}
	w.stored, err = w.repository.listChunks(ctx)
	return err
}

// storeChunk uploads a chunk unless the bucket has an intact copy.
func (w *snapshotWriter) storeChunk(ctx context.Context, c *chunkUpload) (uploaded int64, err error) {
	c.Name = w.repository.chunkName(c.content)
	stored := w.stored[c.Name]
	if c.Size = stored.Size; c.Size > 0 {
		due := w.rereadAll || stored.Archived || xxhash.Sum64String(c.Name)%rereadPeriod == uint64(w.serial)%rereadPeriod
		if !due && w.verified[c.Name] == c.Size {
			return 0, nil
		}
		switch _, err := w.repository.read(ctx, c.Name); {
		case !isUnreadable(err):
			return 0, err
		case errors.Is(err, ErrArchived):
			if !w.rereadAll && !stored.Archived {
				return 0, err // write starts again
			}
			w.archived.Add(1)
		}
	}
	c.Size, err = w.repository.writeVerified(ctx, c.Name, c.content)
	return c.Size, err
}

func (w *snapshotWriter) write(ctx context.Context, p *position, info StoreInfo) error {
	if err := w.loadExisting(ctx); err != nil {
		return err
	}
	var scanErr error
	chunks := func(yield func(*chunkUpload) bool) {
		for lower := []byte(nil); ; {
			c, err := scanChunk(p.state, lower)
			if scanErr = err; err != nil || c.content == nil || !yield(c) {
				return
			}
			lower = append(bytes.Clone(c.Last), 0)
		}
	}
	m := manifest{Store: info, Offset: p.offset}
	err := parallelInOrder(ctx, chunks, w.storeChunk, func(c *chunkUpload, uploaded int64) error {
		m.Chunks = append(m.Chunks, c.chunk)
		w.progress(int64(len(c.content)), uploaded)
		return nil
	})
	if errors.Is(err, ErrArchived) && !w.rereadAll {
		// The listing does not show what is archived, as with intelligent tiering, so any skipped chunk may be.
		w.rereadAll = true
		return w.write(ctx, p, info)
	}
	if err = errors.Join(scanErr, err, w.check(p.state)); err != nil {
		return err
	}
	return w.publish(ctx, p, &m)
}

func (w *snapshotWriter) publish(ctx context.Context, p *position, m *manifest) error {
	stored, err := w.repository.listChunks(ctx)
	if err != nil {
		return err
	}
	for _, c := range m.Chunks {
		if stored[c.Name].Size == 0 {
			return fmt.Errorf("%s was deleted during the snapshot: let nothing else write or expire objects under this path", c.Name)
		}
	}
	content, err := json.Marshal(m)
	if err != nil {
		return err
	}
	name := w.repository.prefix(snapshotFolder) + fmt.Sprintf(snapshotPattern, w.serial, p.next.generation, p.next.number, p.timeMs)
	_, err = w.repository.writeVerified(ctx, name, content)
	return err
}

package files

import (
	"container/list"
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/publicfiles"
)

const (
	maxResizeMemory = 1 << 30
	maxCacheBytes   = 256 << 20
	maxCacheEntries = 16_384
	maxWaiting      = 256 // each holds a chunk of its original
	sweepInterval   = 10 * time.Second
)

// sizeKey identifies one size of one version of a file.
type sizeKey struct {
	tenant, scope string
	address       Address
	size          publicfiles.Size
}

type sizeEntry struct {
	key      sizeKey
	image    sizedImage
	isPublic func(context.Context) bool // whether the original still exists on this machine, and the size is still declared
}

// SizeCache keeps the sizes of images that a machine has made, and bounds the work of making them. It uses only memory, so that
// no size is in a backup or on a disk that an erasure would have to purge. A request checks the original before it uses an entry.
type SizeCache struct {
	clock        env.Clock
	open         context.Context
	close        context.CancelFunc
	capacity     int
	resizeMemory int64
	working      *semaphore.Weighted // of resizeMemory
	waiting      atomic.Int64
	sweeper      sync.WaitGroup

	mu       sync.Mutex
	entries  map[sizeKey]*list.Element
	byUse    list.List // of *sizeEntry, the latest first
	bytes    int
	making   map[sizeKey]chan struct{} // closed when the attempt ends
	sweeping bool
}

// NewSizeCache returns a cache that takes a share of the machine's memory. The caller must close it.
func NewSizeCache(clock env.Clock) *SizeCache {
	memory := int64(4 * maxResizeMemory)
	for _, limit := range []int64{int64(env.Memory()), env.ContainerMemory()} {
		if limit > 0 {
			memory = min(memory, limit)
		}
	}
	return newSizeCache(clock, int(min(memory/16, maxCacheBytes)), memory/4)
}

func newSizeCache(clock env.Clock, capacity int, resizeMemory int64) *SizeCache {
	c := &SizeCache{clock: clock, capacity: capacity, resizeMemory: resizeMemory, working: semaphore.NewWeighted(resizeMemory),
		entries: map[sizeKey]*list.Element{}, making: map[sizeKey]chan struct{}{}}
	c.open, c.close = context.WithCancel(context.Background())
	return c
}

// Close ends the work of the cache.
func (c *SizeCache) Close() {
	c.mu.Lock()
	c.close()
	c.mu.Unlock()
	c.sweeper.Wait()
}

// Len returns the number of entries.
func (c *SizeCache) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.entries)
}

// get returns an entry. If there is none, one request calls create, and others wait for it.
func (c *SizeCache) get(ctx context.Context, call *api.Call, key sizeKey, isPublic func(context.Context) bool, create func() (sizedImage, error)) (sizedImage, error) {
	for {
		entry, other := c.claim(key)
		if entry != nil {
			return entry.image, nil
		}
		if other == nil {
			break
		}
		call.Work().Wait(ctx, func() {
			select {
			case <-other:
			case <-ctx.Done():
			}
		})
		if err := ctx.Err(); err != nil {
			return sizedImage{}, err
		}
	}
	var made *sizeEntry
	defer func() { c.finish(key, made) }()
	image, err := create()
	if err == nil {
		made = &sizeEntry{key, image, isPublic}
	}
	return image, err
}

// claim returns the entry, or the attempt of another request. With neither, the caller must call finish.
func (c *SizeCache) claim(key sizeKey) (_ *sizeEntry, other <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		c.byUse.MoveToFront(e)
		return e.Value.(*sizeEntry), nil
	}
	if other = c.making[key]; other == nil {
		c.making[key] = make(chan struct{})
	}
	return nil, other
}

// finish ends an attempt, and keeps its entry unless that is nil.
func (c *SizeCache) finish(key sizeKey, made *sizeEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.making[key])
	delete(c.making, key)
	if made == nil || c.open.Err() != nil {
		return
	}
	c.entries[key] = c.byUse.PushFront(made)
	c.bytes += len(made.image.data)
	for len(c.entries) > maxCacheEntries || c.bytes > c.capacity && len(c.entries) > 1 {
		c.remove(c.byUse.Back().Value.(*sizeEntry).key)
	}
	if !c.sweeping {
		c.sweeping = true
		c.sweeper.Go(c.sweep)
	}
}

// remove needs the lock.
func (c *SizeCache) remove(key sizeKey) {
	if e := c.entries[key]; e != nil {
		c.bytes -= len(c.byUse.Remove(e).(*sizeEntry).image.data)
		delete(c.entries, key)
	}
}

// sweep drops the entries whose original or declaration has gone, until none is left. It polls, because an expiry writes nothing.
func (c *SizeCache) sweep() {
	for env.Sleep(c.open, c.clock, sweepInterval) == nil {
		entries := c.entriesToSweep()
		if len(entries) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(c.open, sweepInterval)
		for _, entry := range entries {
			if ctx.Err() != nil || !entry.isPublic(ctx) {
				c.mu.Lock()
				c.remove(entry.key)
				c.mu.Unlock()
			}
		}
		cancel()
	}
}

// entriesToSweep returns all entries. If there are none, the sweeper must end.
func (c *SizeCache) entriesToSweep() (all []*sizeEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		all = append(all, e.Value.(*sizeEntry))
	}
	c.sweeping = len(all) > 0
	return all
}

// reserve waits until an image that needs so much memory may be resized. At most half of the processors resize at once.
func (c *SizeCache) reserve(ctx context.Context, call *api.Call, memory int64) (release func(), err error) {
	if memory > c.resizeMemory {
		return nil, api.Fail(errcode.FileTooLarge, "resizing the image needs %d MiB of memory, and this machine allows %d", memory>>20, c.resizeMemory>>20).
			WithHelp("Upload an image with fewer pixels, or as a JPEG that is not progressive.")
	}
	defer c.waiting.Add(-1)
	if c.waiting.Add(1) > maxWaiting {
		return nil, api.Fail(errcode.Overloaded, "%d images wait to be resized", maxWaiting)
	}
	share := max(memory, c.resizeMemory/int64(max(runtime.GOMAXPROCS(0)/2, 1)))
	call.Work().Wait(ctx, func() { err = c.working.Acquire(ctx, share) })
	return func() { c.working.Release(share) }, err
}

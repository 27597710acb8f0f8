package http

import (
	"context"
	"sync"
)

// A reader of zstd, zip, a workbook or Parquet can take hundreds of MiB for a small file, so only a few run at a time. One tenant
// cannot take all slots.
const (
	maxDecodersPerLocation = 3
	maxDecodersPerTenant   = 2
	// smallDecoderBytes is the memory that every Parquet reader may use. Only one reader at a time may exceed it.
	smallDecoderBytes = 64 << 20
)

// decoderSlots limits the concurrent readers of zstd, zip, workbooks and Parquet. The zero value is ready, and it is safe for concurrent use.
type decoderSlots struct {
	mu         sync.Mutex
	total      int
	byTenant   map[string]int
	largeInUse bool          // one reader currently may take more than smallDecoderBytes
	freed      chan struct{} // closed at the next release
}

// acquire waits for a slot until ctx ends.
func (s *decoderSlots) acquire(ctx context.Context, tenant string) error {
	return awaitSlot(ctx, func() <-chan struct{} { return s.tryAcquire(tenant) })
}

// acquireLarge waits until the holder of a slot may take more than smallDecoderBytes. From then on it waits for no other reader, so there is
// no deadlock.
func (s *decoderSlots) acquireLarge(ctx context.Context) error {
	return awaitSlot(ctx, func() <-chan struct{} {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.largeInUse {
			return s.freed
		}
		s.largeInUse = true
		return nil
	})
}

func awaitSlot(ctx context.Context, try func() <-chan struct{}) error {
	for {
		freed := try()
		if freed == nil {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryAcquire takes a slot and returns nil. If none is free, it returns a channel that
// is closed at the next release.
func (s *decoderSlots) tryAcquire(tenant string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byTenant == nil {
		s.byTenant, s.freed = map[string]int{}, make(chan struct{})
	}
	if s.total == maxDecodersPerLocation || s.byTenant[tenant] == maxDecodersPerTenant {
		return s.freed
	}
	s.total++
	s.byTenant[tenant]++
	return nil
}

// release frees a slot. large means that its holder has also succeeded in acquireLarge.
func (s *decoderSlots) release(tenant string, large bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.largeInUse = s.largeInUse && !large
	s.total--
	if s.byTenant[tenant]--; s.byTenant[tenant] == 0 {
		delete(s.byTenant, tenant)
	}
	close(s.freed)
	s.freed = make(chan struct{})
}

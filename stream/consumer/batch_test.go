package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/consumer"
)

var (
	errEnd    = errors.New("no more messages")
	errPoison = errors.New("poison")
)

// fakeHandler supplies and handles messages, which are integers, for consumer.Run. Handle fails for a batch with a poison
// message, and reports ErrUnavailable whenever busy returns true.
type fakeHandler struct {
	remaining  []int
	poison     map[int]bool
	busy       func() bool
	received   []int
	handled    []int
	failed     []int
	batchSizes []int
}

func (s *fakeHandler) Receive(_ context.Context, maxMessages int) ([]int, error) {
	if len(s.remaining) == 0 {
		return nil, errEnd
	}
	n := min(maxMessages, len(s.remaining))
	s.received, s.remaining = s.remaining[:n], s.remaining[n:]
	return s.received, nil
}

func (s *fakeHandler) Handle(_ context.Context, messages []int) error {
	s.batchSizes = append(s.batchSizes, len(messages))
	if s.busy() {
		return fmt.Errorf("busy: %w", consumer.ErrUnavailable)
	}
	if slices.ContainsFunc(messages, func(m int) bool { return s.poison[m] }) {
		return errPoison
	}
	s.handled = append(s.handled, messages...)
	return nil
}

func (s *fakeHandler) Failed(_ context.Context, message int, cause error) error {
	if !errors.Is(cause, errPoison) {
		return cause
	}
	s.failed = append(s.failed, message)
	return nil
}

// requeueUnhandled returns the received messages that were neither handled nor failed to the queue, as a caller of Run does.
func (s *fakeHandler) requeueUnhandled() {
	var unhandled []int
	for _, m := range s.received {
		if !slices.Contains(s.handled, m) && !slices.Contains(s.failed, m) {
			unhandled = append(unhandled, m)
		}
	}
	s.received, s.remaining = nil, append(unhandled, s.remaining...)
}

// TestRandomFailures mixes poison messages with transient errors. Each message must be either handled or failed exactly once,
// and only poison messages may fail.
func TestRandomFailures(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		r := env.Seeded(seed)
		s := &fakeHandler{poison: map[int]bool{}, busy: func() bool { return env.Below(r, 8) == 0 }}
		for m := range 1 + int(env.Below(r, 300)) {
			s.remaining = append(s.remaining, m)
			if env.Below(r, 20) == 0 {
				s.poison[m] = true
			}
		}
		total := len(s.remaining)
		for {
			err := consumer.Run(t.Context(), s, 64)
			if errors.Is(err, errEnd) {
				break
			}
			if !errors.Is(err, consumer.ErrUnavailable) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			s.requeueUnhandled()
		}
		all := slices.Concat(s.handled, s.failed)
		slices.Sort(all)
		if len(all) != total || len(slices.Compact(all)) != total || len(s.failed) != len(s.poison) {
			t.Fatalf("seed %d: handled %d and failed %d of %d messages with %d poison", seed, len(s.handled), len(s.failed), total, len(s.poison))
		}
		for _, m := range s.failed {
			if !s.poison[m] {
				t.Errorf("seed %d: the message %d has failed and is no poison", seed, m)
			}
		}
	}
}

// TestBatchesGrowAndSplitOnFailure checks that batches grow up to the limit while there is a backlog, and are bisected to isolate a failing message.
func TestBatchesGrowAndSplitOnFailure(t *testing.T) {
	t.Parallel()
	s := &fakeHandler{poison: map[int]bool{10: true}, busy: func() bool { return false }}
	for m := range 40 {
		s.remaining = append(s.remaining, m)
	}
	if err := consumer.Run(t.Context(), s, 8); !errors.Is(err, errEnd) {
		t.Fatal(err)
	}
	if want := []int{1, 2, 4, 8, 4, 2, 2, 1, 1, 4, 4, 8, 8, 5}; !slices.Equal(s.batchSizes, want) {
		t.Errorf("batches had %v messages, want %v", s.batchSizes, want)
	}
}

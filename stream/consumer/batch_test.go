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

// steps has messages that are numbers. Those in poison cannot be handled, and at some calls of Handle the store is busy.
type steps struct {
	left     []int
	poison   map[int]bool
	busy     func() bool
	received []int
	handled  []int
	failed   []int
	sizes    []int
}

func (s *steps) Receive(_ context.Context, most int) ([]int, error) {
	if len(s.left) == 0 {
		return nil, errEnd
	}
	n := min(most, len(s.left))
	s.received, s.left = s.left[:n], s.left[n:]
	return s.received, nil
}

func (s *steps) Handle(_ context.Context, messages []int) error {
	s.sizes = append(s.sizes, len(messages))
	if s.busy() {
		return fmt.Errorf("busy: %w", consumer.ErrUnavailable)
	}
	if slices.ContainsFunc(messages, func(m int) bool { return s.poison[m] }) {
		return errPoison
	}
	s.handled = append(s.handled, messages...)
	return nil
}

func (s *steps) Failed(_ context.Context, message int, why error) error {
	if !errors.Is(why, errPoison) {
		return why
	}
	s.failed = append(s.failed, message)
	return nil
}

// giveBack is what a caller of Run does with messages that were not handled.
func (s *steps) giveBack() {
	var open []int
	for _, m := range s.received {
		if !slices.Contains(s.handled, m) && !slices.Contains(s.failed, m) {
			open = append(open, m)
		}
	}
	s.received, s.left = nil, append(open, s.left...)
}

// TestRandomFailures handles messages of which some are poison, with a store that is busy now and then: each message is handled or has failed
// once, and only poison has failed.
func TestRandomFailures(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		r := env.Seeded(seed)
		s := &steps{poison: map[int]bool{}, busy: func() bool { return env.Below(r, 8) == 0 }}
		for m := range 1 + int(env.Below(r, 300)) {
			s.left = append(s.left, m)
			if env.Below(r, 20) == 0 {
				s.poison[m] = true
			}
		}
		total := len(s.left)
		for {
			err := consumer.Run(t.Context(), s, 64)
			if errors.Is(err, errEnd) {
				break
			}
			if !errors.Is(err, consumer.ErrUnavailable) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			s.giveBack()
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

// TestStepsAdapt checks that steps grow with the messages that wait, up to the limit, and are divided around a message that fails.
func TestStepsAdapt(t *testing.T) {
	t.Parallel()
	s := &steps{poison: map[int]bool{10: true}, busy: func() bool { return false }}
	for m := range 40 {
		s.left = append(s.left, m)
	}
	if err := consumer.Run(t.Context(), s, 8); !errors.Is(err, errEnd) {
		t.Fatal(err)
	}
	if want := []int{1, 2, 4, 8, 4, 2, 2, 1, 1, 4, 4, 8, 8, 5}; !slices.Equal(s.sizes, want) {
		t.Errorf("steps had %v messages, want %v", s.sizes, want)
	}
}

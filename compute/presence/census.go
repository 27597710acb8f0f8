package presence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/room"
)

const (
	maxCensusChannels = 256 // in one frame
	// censusResendInterval repeats a question, because a full link or a move of the fabric drops frames.
	censusResendInterval = 500 * time.Millisecond
)

// ErrNoAnswer means that a location which counts as reachable has not said how many subscribers it has.
var ErrNoAnswer = errors.New("no answer")

// census is a question to the other locations. It is guarded by the mutex of the rooms.
type census struct {
	counts  []int
	awaited map[string]bool
	done    chan struct{} // closed when awaited is empty
}

func (c *census) stopAwaiting(location string) {
	if !c.awaited[location] {
		return
	}
	if delete(c.awaited, location); len(c.awaited) == 0 {
		close(c.done)
	}
}

// HasPeers reports whether some other location is reachable.
func (r *Rooms) HasPeers() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.peers) > 0
}

// CountElsewhere asks the locations that a publication would reach for the subscribers of channels, without those of patterns. It fails
// if the context ends before each has answered or has become unreachable.
func (r *Rooms) CountElsewhere(ctx context.Context, channels []string, sharded bool) ([]int, error) {
	counts := make([]int, 0, len(channels))
	for names := range slices.Chunk(channels, maxCensusChannels) {
		question := room.Census{ID: r.env.Rand.Uint64(), Sharded: sharded}
		for _, name := range names {
			question.Channels = append(question.Channels, []byte(name[:min(len(name), MaxChannelBytes+1)])) // a longer one has no subscribers
		}
		part, err := r.ask(ctx, &question)
		if err != nil {
			return nil, err
		}
		counts = append(counts, part...)
	}
	return counts, nil
}

func (r *Rooms) ask(ctx context.Context, question *room.Census) ([]int, error) {
	frame := room.CensusFrame(question)
	timer := r.env.Clock.Timer(censusResendInterval)
	defer timer.Stop()
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &census{counts: make([]int, len(question.Channels)), awaited: maps.Clone(r.peers), done: make(chan struct{})}
	r.censuses[question.ID] = c
	defer delete(r.censuses, question.ID)
	for len(c.awaited) > 0 {
		if r.isClosed() {
			return nil, ErrClosed
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w from %s", ErrNoAnswer, strings.Join(slices.Sorted(maps.Keys(c.awaited)), ", "))
		}
		for location := range c.awaited {
			_ = r.send(location, frame) // it is sent again
		}
		r.mu.Unlock()
		select {
		case <-timer.C():
			timer.Reset(censusResendInterval)
		case <-c.done:
		case <-r.closed:
		case <-ctx.Done():
		}
		r.mu.Lock()
	}
	return c.counts, nil
}

// receiveCensus answers the question of another location, or takes its answer.
func (r *Rooms) receiveCensus(location string, received *room.Census) {
	answer := room.Census{ID: received.ID}
	for _, name := range received.Channels {
		answer.Counts = append(answer.Counts, r.CountSubscribers(Subscription{Name: string(name), IsSharded: received.Sharded}))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(received.Channels) > 0 {
		_ = r.send(location, room.CensusFrame(&answer)) // the location asks again
	} else if c := r.censuses[received.ID]; c != nil && c.awaited[location] && len(received.Counts) == len(c.counts) {
		for i, n := range received.Counts {
			c.counts[i] += n
		}
		c.stopAwaiting(location)
	}
}

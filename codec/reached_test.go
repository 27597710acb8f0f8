package codec_test

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// sampleCheckpoint returns a consumer's progress: all messages up to the vector Done are handled, except the ranges in Pending.
func sampleCheckpoint() codec.Checkpoint {
	return codec.Checkpoint{
		Done: clock.VectorOf(clock.Row{Origin: 1, Time: 500}, clock.Row{Origin: 7, Time: 90}),
		Pending: []codec.MessageRun{
			{Stamp: clock.Stamp{Time: 80, Origin: 7}, First: 2, Last: 4},
			{Stamp: clock.Stamp{Time: 80, Origin: 7}, First: 5, Last: 5, Failed: 3},
			{Stamp: clock.Stamp{Time: 400, Origin: 1}, First: 0, Last: 1<<32 - 1, Failed: 1<<16 - 1},
		},
	}
}

// A checkpoint survives encoding and decoding, and a truncated one is refused.
func TestCheckpointRoundTrip(t *testing.T) {
	t.Parallel()
	for _, r := range []codec.Checkpoint{{}, sampleCheckpoint()} {
		data := codec.AppendCheckpoint(nil, &r)
		if got, err := codec.DecodeCheckpoint(data); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%+v, %v", got, err)
		}
		for n := range len(data) {
			if _, err := codec.DecodeCheckpoint(data[:n]); err == nil {
				t.Errorf("the first %d of %d bytes were accepted", n, len(data))
			}
		}
	}
}

// Checkpoint.IsHandled and IsBatchHandled report as done only the messages that Done covers and that are not pending.
func TestCheckpointIsHandled(t *testing.T) {
	t.Parallel()
	r := sampleCheckpoint()
	for _, c := range []struct {
		at     clock.Stamp
		index  uint32
		done   bool
		failed uint16
	}{
		{clock.Stamp{Time: 79, Origin: 7}, 3, true, 0}, {clock.Stamp{Time: 80, Origin: 7}, 1, true, 0}, {clock.Stamp{Time: 80, Origin: 7}, 2, false, 0},
		{clock.Stamp{Time: 80, Origin: 7}, 5, false, 3}, {clock.Stamp{Time: 80, Origin: 7}, 6, true, 0}, {clock.Stamp{Time: 80, Origin: 1}, 3, true, 0},
		{clock.Stamp{Time: 91, Origin: 7}, 0, false, 0}, {clock.Stamp{Time: 1, Origin: 2}, 0, false, 0}, {clock.Stamp{Time: 400, Origin: 1}, 9, false, 1<<16 - 1},
	} {
		if done, failed := r.IsHandled(c.at, c.index); done != c.done || failed != c.failed {
			t.Errorf("message %s-%d: done %v after %d attempts", c.at, c.index, done, failed)
		}
	}
	for at, whole := range map[clock.Stamp]bool{{Time: 80, Origin: 7}: false, {Time: 81, Origin: 7}: true, {Time: 91, Origin: 7}: false, {Time: 500, Origin: 1}: true} {
		if r.IsBatchHandled(at) != whole {
			t.Errorf("all of %s: %v", at, !whole)
		}
	}
}

func FuzzCheckpoint(f *testing.F) {
	r := sampleCheckpoint()
	f.Add(codec.AppendCheckpoint(nil, &r))
	f.Add(codec.AppendCheckpoint(nil, &codec.Checkpoint{}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := codec.DecodeCheckpoint(data)
		if err != nil {
			return
		}
		again, err := codec.DecodeCheckpoint(codec.AppendCheckpoint(nil, &r))
		if err != nil || !reflect.DeepEqual(r, again) {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
		for _, l := range r.Pending {
			if done, failed := r.IsHandled(l.Stamp, l.First); done || failed != l.Failed && r.Done.Covers(l.Stamp) {
				t.Errorf("%+v is done, or has %d attempts", l, failed)
			}
		}
	})
}

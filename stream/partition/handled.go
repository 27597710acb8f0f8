package partition

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/parking"
)

// A subscription that replaces another can skip the messages that this one has handled. Both have one partition per origin.

// Handled returns a test for the messages of a partition that consumers have acknowledged by now. It is false for those before the start.
func (s *Subscription) Handled(p Partition) (func(parking.Ref) (bool, error), error) {
	v, _, err := s.Log.Open()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	r, _, err := s.readHeader(v, p)
	return func(m parking.Ref) (bool, error) {
		passed, _ := r.Checkpoint.IsHandled(m.Stamp, m.Index)
		if beforeStart, _ := s.Start.IsHandled(m.Stamp, m.Index); !passed || beforeStart {
			return false, nil
		}
		parked, err := parking.ReadCopy(s.parkedTable(p), m)
		return parked == nil, err
	}, err
}

// HasPassed reports whether the subscription is done with every stored batch of which another has handled a message.
func (s *Subscription) HasPassed(other *Subscription) (bool, error) {
	v, coll, err := s.Log.Open()
	if err != nil {
		return false, err
	}
	defer closeView(v)
	for _, p := range other.Partitions() {
		own, _, err := s.readHeader(v, p)
		if err != nil {
			return false, err
		}
		theirs, _, err := other.readHeader(v, p)
		if err != nil {
			return false, err
		}
		isTheirs := func(stamp clock.Stamp) bool {
			return stamp.Origin == p.Origin && theirs.Checkpoint.Done.Covers(stamp) && !other.Start.IsBatchHandled(stamp)
		}
		if slices.ContainsFunc(own.Checkpoint.Pending, func(run fabric.MessageRun) bool { return isTheirs(run.Stamp) }) {
			return false, nil
		}
		behind := false
		err = v.EachStampSince(coll, own.Checkpoint.Done.At(p.Origin)+1, func(stamp clock.Stamp, _ uint64) bool {
			behind = isTheirs(stamp)
			return !behind && stamp.Time <= theirs.Checkpoint.Done.At(p.Origin)
		})
		if behind || err != nil {
			return false, err
		}
	}
	return true, nil
}

package stream

import (
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Named start positions in a stream.
const (
	FromEarliest = "earliest"
	FromLatest   = "latest"

	latestPrefix = FromLatest + "-" // a number of messages follows
)

// maxLatest is the largest N of latest-N.
const maxLatest = 100_000

// Seek returns the offset of the last message before a start position. from is FromEarliest (or empty), FromLatest, latest-N
// for the last N messages, a time of arrival at this location, or a message id, to start after that message.
func Seek(v *fabric.View, coll *fabric.Collection, from string) (subscription.ID, error) {
	after, err := seek(v, coll, from)
	if err != nil {
		return after, errcode.From(err)
	}
	return after, nil
}

func seek(v *fabric.View, coll *fabric.Collection, from string) (after subscription.ID, err error) {
	switch from {
	case "", FromEarliest:
		return after, nil
	case FromLatest:
		return beforeLast(v, coll, 0)
	}
	if text, ok := strings.CutPrefix(from, latestPrefix); ok {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil || n > maxLatest {
			return after, errcode.Fail(errcode.BadParameter, "%s is not a position in a stream: latest-N is from latest-0 to latest-%d", errcode.Quote(from), maxLatest)
		}
		return beforeLast(v, coll, int64(n))
	}
	if at, err := time.Parse(time.RFC3339Nano, from); err == nil {
		number, err := v.FirstBatchSince(coll, at.UnixMilli())
		return subscription.Before(number), err
	}
	stamp, index, err := ParseMessageID(from)
	if err != nil {
		return after, errcode.Fail(errcode.BadParameter, "%s is not a position in a stream: want earliest, latest, latest-N for the last N messages, a time as in 2026-01-31T12:00:00Z, or the id of a message", errcode.Quote(from))
	}
	number, found, err := v.BatchOf(coll, stamp) // the local number of the batch that has the message
	if err == nil && !found {                    // the batch is not stored here, for example after retention
		number, err = v.ResumeAfter(coll, stamp)
		return subscription.Before(number), err
	}
	return subscription.ID{Number: number, Index: index}, err
}

// beforeLast returns the offset just before the last n messages, or the beginning of the stream if it has fewer.
func beforeLast(v *fabric.View, coll *fabric.Collection, n int64) (after subscription.ID, err error) {
	first, next, err := v.Bounds(coll)
	if err != nil || n == 0 {
		return subscription.Before(next), err
	}
	begin, skip := next, -n
	for back := uint64(1); skip < 0 && begin > first; back *= 2 { // each batch has at least one message
		begin = max(first, next-min(back, next))
		count, err := CountAfter(v, coll, subscription.Before(begin))
		if err != nil {
			return after, err
		}
		skip = count - n
	}
	after = subscription.Before(begin)
	err = v.Batches(coll, begin, func(b fabric.Batch) bool {
		count := int64(codec.ReadMessages(b.Data).Unread)
		if skip > 0 {
			after = subscription.ID{Number: b.Number, Index: b.First + uint32(min(skip, count)) - 1}
		}
		skip -= count
		return skip > 0
	})
	return after, err
}

// CountAfter counts the messages after an offset.
func CountAfter(v *fabric.View, coll *fabric.Collection, after subscription.ID) (int64, error) {
	later, err := fabric.MessageCount{From: after.Number + 1, Selections: []messages.Selection{{}}}.Run(v, coll)
	if err != nil {
		return 0, err
	}
	n := later[0]
	err = v.Batches(coll, after.Number, func(b fabric.Batch) bool {
		if b.Number != after.Number {
			return false
		}
		n += max(0, int64(b.End())-max(int64(b.First), int64(after.Index)+1))
		return b.Divided() // another fragment of this batch may follow
	})
	return n, err
}

package stream

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Visible is the part of a stream that a filter shows. The stored counts cover all messages, so its methods read the messages.
type Visible struct {
	View   *fabric.View
	Stream *fabric.Collection
	Filter delivery.Filter
}

// each visits the visible messages after an offset, up to the batch end.
func (v Visible) each(ctx context.Context, after subscription.ID, end uint64, visit func(*delivery.Message)) error {
	var filterErr error
	err := EachBatch(v.View, v.Stream, after.Number, end, func(_ uint64, batch []delivery.Message) bool {
		for i := 0; i < len(batch) && filterErr == nil; i++ {
			var visible bool
			if after.Less(batch[i].ID) {
				visible, filterErr = v.Filter(&batch[i])
			}
			if visible {
				visit(&batch[i])
			}
		}
		return filterErr == nil && ctx.Err() == nil
	})
	return errors.Join(err, filterErr, ctx.Err())
}

// CountAfter counts the visible messages after an offset.
func (v Visible) CountAfter(ctx context.Context, after subscription.ID) (n int64, err error) {
	if v.Filter == nil {
		return CountAfter(v.View, v.Stream, after)
	}
	err = v.each(ctx, after, math.MaxUint64, func(*delivery.Message) { n++ })
	return n, err
}

// Resolve turns the start position latest-N into one that N visible messages follow. It leaves other positions to Seek.
func (v Visible) Resolve(ctx context.Context, from string) (string, error) {
	text, relative := strings.CutPrefix(from, latestPrefix)
	if v.Filter == nil || !relative {
		return from, nil
	}
	n, _ := strconv.Atoi(text)
	if n <= 0 || n > maxLatest {
		return from, nil
	}
	first, end, err := v.View.Bounds(v.Stream)
	for batches := uint64(1); err == nil && end > first; batches *= 2 {
		begin := end - min(batches, end-first)
		var last []string // the ids of up to n+1 messages
		err = v.each(ctx, subscription.Before(begin), end, func(m *delivery.Message) {
			last = append(last[max(0, len(last)-n):], MessageID(m))
		})
		if len(last) > n {
			return last[0], err
		}
		n, end = n-len(last), begin
	}
	return FromEarliest, err
}

package redis

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
)

// streamWatch is the place of a blocked XREAD or XREADGROUP. One entry can serve many readers, so every change wakes them all. They
// take no turns, and writers do not wait for them.
type streamWatch struct{ *fabric.KeyWatch }

func watchStreams(ctx context.Context, c *api.Call, collection string, keys []string) (place, error) {
	if err := authorizeOn(c, collection, false); err != nil {
		return nil, api.AsError(c.RedactError(err))
	}
	watch := c.Fabric.Keys().NewWatch()
	if err := watch.Add(ctx, collection, keys); err != nil {
		watch.Close()
		return nil, api.AsError(c.RedactError(err))
	}
	return streamWatch{watch}, nil
}

// Ready implements place.
func (w streamWatch) Ready() <-chan struct{} { return w.Changes() }

// Begin implements place. The try sees all changes so far, so their signal is dropped.
func (w streamWatch) Begin(bool) (hasTurn bool) {
	select {
	case <-w.Changes():
	default:
	}
	return false
}

// Block implements place.
func (streamWatch) Block(bool) {}

// readStreams is run for one try of a blocked read of streams.
func (x *execution) readStreams() ([]redis.Reply, error) {
	w := x.pop.waiter
	if w.answered && !w.stalled && x.findsNothingHere() {
		return x.replies, nil
	}
	if !x.Write && w.deadline != 0 { // a read has no attempts that would start the timer
		x.pop.expireAfter(w.deadline - x.service.Monotonic())
	}
	return x.run()
}

// findsNothingHere runs the command on this location's copy, and keeps no changes. Most changes of a stream, such as XACK, give a
// reader nothing, and must not make it ask the stream's home or take it. An entry that is still on its way wakes the reader again.
func (x *execution) findsNothingHere() bool {
	keys, run := x.call.Fabric.Keys(), func(tx *fabric.KeyTx) error { return x.runCommands(tx) }
	err := x.authorize()
	if err == nil && x.Write {
		_, err = keys.Try(x.ctx, x.Collection, run)
	} else if err == nil {
		err = keys.Read(x.ctx, x.Collection, run)
	}
	return err == nil && isNull(x.replies[0])
}

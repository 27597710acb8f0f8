package mqtt

import (
	"context"

	"github.com/mochi-mqtt/server/v2/packets"
)

// limitWait enforces the keep-alive until end is called. The reader needs it while it waits behind a write, because it cannot notice then that
// the client is gone.
func (n *session) limitWait() (end func()) {
	if n.idleTimeout == 0 {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.idleTimeout)
	stop := context.AfterFunc(ctx, func() { n.stop(packets.ErrKeepAliveTimeout) })
	return func() { stop(); cancel() }
}

package mqtt

import (
	"context"

	"github.com/mochi-mqtt/server/v2/packets"
)

// enforceKeepAlive enforces the keep-alive until end is called. The read loop calls it before it blocks behind a write, because no read deadline
// detects a lost client during that time.
func (n *session) enforceKeepAlive() (end func()) {
	if n.idleTimeout == 0 {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.idleTimeout)
	stop := context.AfterFunc(ctx, func() { n.stop(packets.ErrKeepAliveTimeout) })
	return func() { stop(); cancel() }
}

package node

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/gateway/redis"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node/machine"
)

// clientProtocols makes the protocols that share a machine's client ports with HTTP.
func (c *Config) clientProtocols(d *dispatch.Dispatcher, counters *redis.Counters) ([]listen.Protocol, error) {
	protocols := []listen.Protocol{mqtt.Protocol(d), redis.Protocol(d, counters)}
	for _, newProtocol := range c.Protocols {
		protocols = append(protocols, newProtocol(d))
	}
	if err := machine.CheckProtocols(protocols); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfiguration, err)
	}
	return protocols, nil
}

// listenForProtocols opens the optional addresses for clients.
func (c *Config) listenForProtocols(ctx context.Context, network env.Net) (open []net.Listener, err error) {
	for _, port := range []struct{ callers, address, protocol string }{{"devices", c.MQTT.Listen, ""}, {"clients of Redis", c.Redis.Listen, redis.Name}} {
		if port.address == "" {
			continue
		}
		l, err := network.Listen(ctx, "tcp", port.address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listening for %s: %w", port.callers, err), closeListeners(open))
		}
		if port.protocol != "" {
			l = listen.Dedicate(l, port.protocol)
		}
		open = append(open, l)
	}
	return open, nil
}

func closeListeners(all []net.Listener) (err error) {
	for _, l := range all {
		err = errors.Join(err, l.Close())
	}
	return err
}

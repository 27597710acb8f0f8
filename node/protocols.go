package node

import (
	"fmt"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/node/machine"
)

// clientProtocols makes the protocols that share a machine's client ports with HTTP.
func (c *Config) clientProtocols(d *dispatch.Dispatcher) ([]listen.Protocol, error) {
	protocols := []listen.Protocol{mqtt.Protocol(d)}
	for _, newProtocol := range c.Protocols {
		protocols = append(protocols, newProtocol(d))
	}
	if err := machine.CheckProtocols(protocols); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfiguration, err)
	}
	return protocols, nil
}

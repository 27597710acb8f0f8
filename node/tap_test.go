package node_test

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// tap watches the connections that machines dial.
type tap struct {
	received    atomic.Int64                                   // bytes
	beforeWrite atomic.Pointer[func(from string, data []byte)] // from is the name of a machine
}

// newTap taps the machines that start afterwards.
func newTap(p *testplanet.Planet) *tap {
	tapped, hardware := new(tap), p.Fixture.Hardware
	p.Fixture.Hardware = func(c node.Config) (env.Env, disk.FS) {
		e, fs := hardware(c)
		e.Net = tappedNet{e.Net, tapped, c.Location.Name + "/" + c.Machine.Name}
		return e, fs
	}
	return tapped
}

type tappedNet struct {
	env.Net
	tap     *tap
	machine string
}

func (n tappedNet) Dial(ctx context.Context, network, to string) (net.Conn, error) {
	conn, err := n.Net.Dial(ctx, network, to)
	if err != nil {
		return nil, err
	}
	return tappedConn{conn, n}, nil
}

type tappedConn struct {
	net.Conn
	net tappedNet
}

func (c tappedConn) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	c.net.tap.received.Add(int64(n))
	return n, err
}

func (c tappedConn) Write(data []byte) (int, error) {
	if hook := c.net.tap.beforeWrite.Load(); hook != nil {
		(*hook)(c.net.machine, data)
	}
	return c.Conn.Write(data)
}

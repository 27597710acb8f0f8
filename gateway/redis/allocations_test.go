//go:build !race

package redis_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	gateway "github.com/selvedge-db/selvedge/gateway/redis"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node"
)

// pipeToLocation connects to a location that runs in real time, because allocations cannot be counted in a parallel test.
func pipeToLocation(t *testing.T) net.Conn {
	cfg, err := node.LoadConfig(fmt.Appendf(nil, `{location: {name: fra}, data: %q, root-key: %q, http: {listen: "127.0.0.1:0"},
  mesh: {listen: "127.0.0.1:0", key: a-mesh-key-of-32-characters-or-so, create: true}, log: {level: error}}`, t.TempDir(), rootKey), nil)
	if err != nil {
		t.Fatal(err)
	}
	var protocol listen.Protocol
	cfg.Protocols = append(cfg.Protocols, func(d *dispatch.Dispatcher) listen.Protocol {
		protocol = gateway.Protocol(d, new(gateway.Counters))
		return listen.Protocol{Name: "none", Detect: func(byte) bool { return false }, ServeConn: func(context.Context, net.Conn) {}}
	})
	n, err := node.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	client, server := net.Pipe()
	served := make(chan struct{})
	go func() {
		defer close(served)
		protocol.ServeConn(t.Context(), server)
	}()
	t.Cleanup(func() {
		_ = client.Close()
		<-served
		if err := n.Close(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	return client
}

// sender returns a function that sends commands at once, and checks that each has the given reply.
func sender(t *testing.T, conn net.Conn, reply string, commands ...string) func() {
	var request []byte
	for _, command := range commands {
		words := strings.Fields(command)
		request = fmt.Appendf(request, "*%d\r\n", len(words))
		for _, word := range words {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	want := strings.Repeat(reply+"\r\n", len(commands))
	got := make([]byte, len(want))
	return func() {
		if _, err := conn.Write(request); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
			t.Fatalf("%s: got %q, %v", commands[0], got, err)
		}
	}
}

// Other goroutines and emptied pools can only add allocations, so the minimum of many samples is the command's own count.
func TestCommandAllocations(t *testing.T) {
	const minSamples, maxSamples = 5, 200
	t.Cleanup(waitlock.WaitPlainly())
	conn := pipeToLocation(t)
	sender(t, conn, "+OK", "AUTH "+rootKey, "SET a 1")()
	var sets []string
	for i := range 50 {
		sets = append(sets, fmt.Sprintf("SET key%d %s", i, strings.Repeat("x", 100)))
	}
	for _, c := range []struct {
		name  string
		send  func()
		limit float64
	}{
		{"GET", sender(t, conn, "$1\r\n1", "GET a"), 15},
		{"SET", sender(t, conn, "+OK", sets[0]), 99},
		{"50 times SET", sender(t, conn, "+OK", sets...), 690},
	} {
		lowest := math.Inf(1)
		for i := 0; i < minSamples || lowest > c.limit && i < maxSamples; i++ {
			lowest = min(lowest, testing.AllocsPerRun(1, c.send))
		}
		if t.Logf("%s: %v allocations", c.name, lowest); lowest > c.limit {
			t.Errorf("%s exceeds its limit of %v allocations: find the new ones with -memprofile, or raise the limit", c.name, c.limit)
		}
	}
}

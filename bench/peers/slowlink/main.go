// Command slowlink forwards TCP connections over an emulated link, whose rate all of them share in each direction.
//
// usage: slowlink -mbits 100 -delay 25ms LISTEN=TARGET...
package main

import (
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// direction is one half of the link, with a queue without limit.
type direction struct {
	mbits float64
	delay time.Duration

	mu   sync.Mutex
	free time.Time // when the queue will be empty
}

func (d *direction) arrival(bytes int) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free = time.Now().Add(max(0, time.Until(d.free)) + time.Duration(float64(bytes)*8000/d.mbits))
	return d.free.Add(d.delay)
}

func (d *direction) copy(to, from net.Conn) {
	type packet struct {
		data []byte
		at   time.Time
	}
	queue := make(chan packet, 1<<16)
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.at))
			_, _ = to.Write(p.data) // the other direction notices a failure
		}
		_ = to.Close()
	}()
	defer close(queue)
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if queue <- (packet{append([]byte(nil), buffer[:n]...), d.arrival(n)}); err != nil {
			return
		}
	}
}

func forward(route string, out, back *direction) error {
	address, target, _ := strings.Cut(route, "=")
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		caller, err := listener.Accept()
		if err != nil {
			return err
		}
		server, err := net.Dial("tcp", target)
		if err != nil {
			_ = caller.Close()
			continue
		}
		go out.copy(server, caller)
		go back.copy(caller, server)
	}
}

func main() {
	mbits, delay := flag.Float64("mbits", 100, "rate in Mbit/s"), flag.Duration("delay", 25*time.Millisecond, "one-way delay")
	if flag.Parse(); flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "give LISTEN=TARGET for both ends of the link")
		os.Exit(2)
	}
	east, west := &direction{mbits: *mbits, delay: *delay}, &direction{mbits: *mbits, delay: *delay}
	failed := make(chan error)
	go func() { failed <- forward(flag.Arg(0), east, west) }()
	go func() { failed <- forward(flag.Arg(1), west, east) }()
	fmt.Fprintln(os.Stderr, <-failed)
	os.Exit(1)
}

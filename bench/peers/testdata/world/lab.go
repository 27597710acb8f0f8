package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/selvedge-db/selvedge/bench/world"
)

// lab holds the folder, the network and the servers of one system.
type lab struct {
	options
	network *world.Network
	closers []func() // of clients

	mu      sync.Mutex // for servers and port
	servers [world.Cities]*server
}

type server struct {
	*exec.Cmd
	stop syscall.Signal
}

func newLab(o options) (*lab, error) {
	dir, err := os.MkdirTemp(o.dir, "selvedge-world-")
	if err != nil {
		return nil, err
	}
	o.dir = dir
	return &lab{options: o, network: world.NewNetwork(world.OneWay)}, os.Chmod(dir, 0o755) // PostgreSQL may run as another user
}

// path names a file or folder of a city.
func (l *lab) path(city int, suffix string) string {
	return filepath.Join(l.dir, world.Place(city).ID+suffix)
}

// addresses returns a free address for each city. The ports are below those that the kernel gives to outgoing connections.
func (l *lab) addresses() (list []string, err error) {
	for last := l.port + 400; len(list) < world.Cities; l.port++ {
		address := "127.0.0.1:" + strconv.Itoa(l.port)
		if listener, err := net.Listen("tcp", address); err == nil {
			list = append(list, address)
			_ = listener.Close()
		} else if l.port > last {
			return nil, err
		}
	}
	return list, nil
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

// advertised puts each server behind one address for all cities. The proxy tells a caller's city by its process.
func (l *lab) advertised(servers []string) (list []string, err error) {
	list = make([]string, len(servers))
	return list, world.Each(len(servers), func(city int) (err error) {
		list[city], err = l.network.Listen(city, servers[city], l.cityOfCaller)
		return err
	})
}

func (l *lab) pids() (list [world.Cities]int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for city, s := range l.servers {
		if s != nil {
			list[city] = s.Process.Pid
		}
	}
	return list
}

// start runs the server of a city. The signal stop ends it at once, and the kernel also sends it if this program dies.
func (l *lab) start(city int, command *exec.Cmd, stop syscall.Signal) error {
	output, err := os.Create(l.path(city, ".log"))
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }()
	if command.SysProcAttr == nil {
		command.SysProcAttr = &syscall.SysProcAttr{}
	}
	// Linux shares the cores by session, so that a server with many threads does not starve the others or the proxy.
	command.SysProcAttr.Setsid, command.SysProcAttr.Pdeathsig = true, stop
	command.Stdout, command.Stderr, command.Dir = output, output, l.dir
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := command.Start(); err != nil {
		return err
	}
	l.servers[city] = &server{command, stop}
	return nil
}

// close ends everything. After a failure it shows the end of each server's log.
func (l *lab) close(failed bool) {
	for city, s := range l.servers {
		if s == nil {
			continue
		}
		if text, _ := os.ReadFile(l.path(city, ".log")); failed {
			log.Printf("end of the log in %s:\n%s", world.Place(city).City, text[max(0, len(text)-1500):])
		}
		_ = s.Process.Signal(s.stop)
		_ = s.Wait() // it reports the signal
	}
	l.network.Close()
	for _, closeClient := range slices.Backward(l.closers) {
		closeClient()
	}
	_ = os.RemoveAll(l.dir)
	syscall.Sync() // the deletions would delay the syncs of the next system
}

// output runs a command to its end.
func output(command *exec.Cmd) (string, error) {
	text, err := command.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", command, err, text)
	}
	return string(text), nil
}

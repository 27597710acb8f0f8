package apptest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testport"
)

// wan carries the mesh connections of separate processes with a delay, and can cut all of them. Only selvedge dev
// emulates links itself.
type wan struct {
	mu          sync.Mutex
	isCut       bool
	connections []net.Conn
}

// newDistantMesh configures the processes fra, syd and tok so that they reach each other only through a wan.
func newDistantMesh(t *testing.T, env []string) (*planetOfProcesses, *wan) {
	t.Helper()
	m := &planetOfProcesses{t: t, folder: t.TempDir(), port: testport.Take(t, 9), env: env, names: []string{"fra", "syd", "tok"}, processes: make([]*process, 3)}
	w := &wan{}
	t.Cleanup(func() { w.setCut(true) })
	address := func(offset int) string { return fmt.Sprint("127.0.0.1:", m.port+offset) }
	for i, oneWay := range []time.Duration{110 * time.Millisecond, 125 * time.Millisecond, 60 * time.Millisecond} {
		listener, err := net.Listen("tcp", address(6+i))
		must(t, err)
		t.Cleanup(func() { _ = listener.Close() })
		go w.serve(listener, address(3+i), oneWay)
		rootKey, entry := "", fmt.Sprintf("join: [%q]", address(6))
		if i == 0 {
			rootKey, entry = "root-key: "+apiKey, "create: true"
		}
		name := m.names[i]
		m.files = append(m.files, name+".yaml")
		must(t, os.WriteFile(filepath.Join(m.folder, m.files[i]), fmt.Appendf(nil,
			"location: {name: %s}\ndata: ./%[1]s\n%s\nhttp: {listen: %q}\nmesh: {listen: %q, advertise: %q, key: one-secret-for-all-locations, %s}\n",
			name, rootKey, address(i), address(3+i), address(6+i), entry), 0o600))
	}
	return m, w
}

// setCut closes all connections and refuses new ones, or allows connections again.
func (w *wan) setCut(isCut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isCut = isCut; isCut {
		for _, c := range w.connections {
			_ = c.Close()
		}
		w.connections = nil
	}
}

func (w *wan) serve(listener net.Listener, target string, oneWay time.Duration) {
	for {
		caller, err := listener.Accept()
		if err != nil {
			return
		}
		w.connect(caller, target, oneWay)
	}
}

func (w *wan) connect(caller net.Conn, target string, oneWay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isCut {
		if callee, err := net.Dial("tcp", target); err == nil {
			w.connections = append(w.connections, caller, callee)
			go copyDelayed(callee, caller, oneWay)
			go copyDelayed(caller, callee, oneWay)
			return
		}
	}
	_ = caller.Close()
}

// copyDelayed reads ahead while it waits, so the delay does not limit the throughput.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	type segment struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan segment, 1024)
	go func() {
		defer close(inFlight)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- segment{append([]byte(nil), buffer[:n]...), time.Now().Add(delay)}
		}
	}()
	for s := range inFlight {
		wait(time.Until(s.due))
		if _, err := to.Write(s.data); err != nil {
			_ = from.Close()
		}
	}
	_ = to.Close()
}

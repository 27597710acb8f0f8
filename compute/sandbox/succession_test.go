package sandbox

import (
	"log/slog"
	"os"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

// gatedHost closes called at a host call, and answers it once release is closed.
type gatedHost struct{ called, release chan struct{} }

func (a gatedHost) Ask(string, []byte) []byte {
	close(a.called)
	<-a.release
	return []byte("7")
}
func (gatedHost) Alive() {}

// TestSuccessorProcessTakesNewCalls starts a replacement process while a function runs. New calls go to the replacement, and the old process exits
// when the function returns.
func TestSuccessorProcessTakesNewCalls(t *testing.T) {
	t.Parallel()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := NewProcess([]string{program, "run-functions", EngineFolder}, env.RealClock(), slog.New(slog.DiscardHandler))
	t.Cleanup(p.Close)
	f := Function{Key: "f", Name: "f", Source: func() (string, error) { return "export default (event, db) => db.get('a', 'b')", nil }}
	held := gatedHost{make(chan struct{}), make(chan struct{})}
	result := make(chan string)
	go func() {
		r, err := p.Run(t.Context(), &f, []byte("{}"), held)
		if err != nil {
			t.Error(err)
		}
		result <- string(r.Value)
	}()
	<-held.called
	old := p.active
	p.startSuccessor(old)
	p.startSuccessor(old) // a second call has no effect
	next := p.next
	<-next.warm
	done := make(chan struct{})
	close(done)
	f.Source = func() (string, error) {
		t.Error("the next process has not loaded the function")
		return "", nil
	}
	if r, err := p.Run(t.Context(), &f, []byte("{}"), gatedHost{make(chan struct{}), done}); err != nil || string(r.Value) != "7" || p.active != next || next == old {
		t.Errorf("in the next process: %s, %v", r.Value, err)
	}
	close(held.release)
	if got := <-result; got != "7" {
		t.Errorf("in the old process: %s", got)
	}
	<-old.exited
	if len(p.all) != 1 {
		t.Errorf("%d processes run, want 1", len(p.all))
	}
}

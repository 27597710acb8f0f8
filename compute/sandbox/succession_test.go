package sandbox

import (
	"log/slog"
	"os"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

// answering answers what a function asks for when the test says so.
type answering struct{ asked, answer chan struct{} }

func (a answering) Ask(string, []byte) []byte {
	close(a.asked)
	<-a.answer
	return []byte("7")
}
func (answering) Alive() {}

// TestSuccession prepares another process while a function runs: calls go on there, and the old one ends with the function.
func TestSuccession(t *testing.T) {
	t.Parallel()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := NewProcess([]string{program, "run-functions", EngineFolder}, env.RealClock(), slog.New(slog.DiscardHandler))
	t.Cleanup(p.Close)
	f := Function{Key: "f", Name: "f", Source: func() (string, error) { return "export default (event, db) => db.get('a', 'b')", nil }}
	held := answering{make(chan struct{}), make(chan struct{})}
	result := make(chan string)
	go func() {
		r, err := p.Run(t.Context(), &f, []byte("{}"), held)
		if err != nil {
			t.Error(err)
		}
		result <- string(r.Value)
	}()
	<-held.asked
	old := p.active
	p.startSuccessor(old)
	p.startSuccessor(old) // which does nothing
	next := p.next
	<-next.warm
	done := make(chan struct{})
	close(done)
	f.Source = func() (string, error) {
		t.Error("the next process has not loaded the function")
		return "", nil
	}
	if r, err := p.Run(t.Context(), &f, []byte("{}"), answering{make(chan struct{}), done}); err != nil || string(r.Value) != "7" || p.active != next || next == old {
		t.Errorf("in the next process: %s, %v", r.Value, err)
	}
	close(held.answer)
	if got := <-result; got != "7" {
		t.Errorf("in the old process: %s", got)
	}
	<-old.exited
	if len(p.all) != 1 {
		t.Errorf("%d processes run, want 1", len(p.all))
	}
}

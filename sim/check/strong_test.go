package check_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/sim/check"
)

// TestRegisters runs the linearizability checker on valid and invalid histories of one document.
func TestRegisters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		run  func(r *check.Registers)
		ok   bool
	}{
		{"a read after a write", func(r *check.Registers) { r.Write("a", "d", 1).Complete(); r.Read("b", "d").CompleteRead(1) }, true},
		{"a read that is too old", func(r *check.Registers) { r.Write("a", "d", 1).Complete(); r.Read("b", "d").CompleteRead(0) }, false},
		{"a read during a write", func(r *check.Registers) {
			w := r.Write("a", "d", 1)
			r.Read("b", "d").CompleteRead(0)
			r.Read("b", "d").CompleteRead(1)
			w.Complete()
		}, true},
		{"back in time", func(r *check.Registers) {
			w := r.Write("a", "d", 1)
			r.Read("b", "d").CompleteRead(1)
			r.Read("c", "d").CompleteRead(0)
			w.Complete()
		}, false},
		{"a write without an answer", func(r *check.Registers) {
			r.Write("a", "d", 1)
			r.Read("b", "d").CompleteRead(0)
			r.Read("b", "d").CompleteRead(1)
		}, true},
		{"a refused write", func(r *check.Registers) { r.Write("a", "d", 1).MarkRefused(); r.Read("b", "d").CompleteRead(1) }, false},
		{"a lost home", func(r *check.Registers) {
			r.Write("a", "d", 1).Complete()
			r.Forget("d") // exempts d from the check: the location that owned it (its home) was lost with unreplicated writes
			r.Read("b", "d").CompleteRead(0)
		}, true},
	} {
		var r check.Registers
		report := &check.Report{}
		c.run(&r)
		r.Check(report)
		if ok := report.Count == 0; ok != c.ok {
			t.Errorf("%s: %v", c.name, report.Violations)
		}
	}
}

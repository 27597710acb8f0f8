package circuit_test

import (
	"fmt"
	"testing"
)

// Each LET doubles the value, so the comparison would visit 2^48 elements.
func TestDoubledValueFailsItsDocument(t *testing.T) {
	t.Parallel()
	text := "FOR d IN a LET v0 = d.x"
	for i := range 48 {
		text += fmt.Sprintf(" LET v%d = d.doubles ? [v%d, v%[2]d] : 1", i+1, i)
	}
	w := newFixture(text+" FILTER v48 == v48 RETURN d.x", nil)
	w.set("a", "bad", `{"x":7,"doubles":true}`)
	w.set("a", "good", `{"x":1}`)
	if err := w.commit(); err != nil || w.failures != 1 || w.rows() != "[1]" {
		t.Errorf("%s with %d failures, %v", w.rows(), w.failures, err)
	}
}

package predicate_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query/predicate"
)

// Each expansion doubles the only element, so the comparison would visit 2^doublings values.
func TestDoubledValueFailsTheCheck(t *testing.T) {
	t.Parallel()
	for doublings, want := range map[int]bool{4: true, 42: false} {
		doubled := strings.Repeat("(", doublings) + "[n]" + strings.Repeat("[* RETURN [CURRENT, CURRENT]])", doublings)
		p, err := predicate.Compile(doubled + " == " + doubled)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Holds(parsed(t, `{"n":1}`)); got != want {
			t.Errorf("%d doublings: %v, want %v", doublings, got, want)
		}
	}
}

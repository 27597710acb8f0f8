package client

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	server "github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
)

// TestBurstOfCallsLeavesFewTokens gives a session the reply tokens of many concurrent calls. It must merge them into a few,
// from which the server's parser reads the complete version vectors.
func TestBurstOfCallsLeavesFewTokens(t *testing.T) {
	t.Parallel()
	for _, size := range []struct{ fabrics, origins int }{{1, 1}, {40, 3}, {6, 300}} {
		random := rand.New(rand.NewPCG(1, 2))
		var s session
		want := map[string]clock.Vector{}
		for range 200 {
			var seen clock.Vector
			for range size.origins {
				seen.Raise(clock.Origin(1+random.IntN(size.origins)), clock.TimeOf(1_800_000_000_000+random.Int64N(9000))+clock.Time(random.IntN(3)))
			}
			name := fmt.Sprint("f", random.IntN(size.fabrics))
			want[name] = want[name].Max(seen)
			s.answered(nil, server.Token("demo", name, seen))
		}
		if len(s.tokens) > maxTokens {
			t.Errorf("%+v: %d tokens", size, len(s.tokens))
		}
		for name := range want {
			if got, _, err := server.Parse(s.header(), "demo", name); err != nil || !got.Equal(want[name]) {
				t.Fatalf("%+v: the session has seen %s of %s, want %s: %v", size, got, name, want[name], err)
			}
		}
	}
}

// When replies stop naming an evicted location, the session drops it from its version vector, even though calls always overlap.
func TestSessionDropsEvictedOriginUnderOverlappingCalls(t *testing.T) {
	t.Parallel()
	const callers, evicted = 64, 2
	var s session
	var inFlight [callers][]string
	for i := range 4 * callers {
		seen := clock.Vector{}.With(1, clock.Time(1+i))
		if i < callers {
			seen = seen.With(evicted, 7)
		}
		s.answered(inFlight[i%callers], server.Token("demo", "f", seen))
		inFlight[i%callers], _ = s.snapshot()
	}
	if got, _, err := server.Parse(s.header(), "demo", "f"); err != nil || !got.Equal(clock.Vector{}.With(1, 4*callers)) {
		t.Errorf("the session has seen %s: %v", got, err)
	}
}

func FuzzMergeTokens(f *testing.F) {
	f.Add(server.Token("demo", "f", clock.Vector{}.With(1, 1<<50)))
	f.Add("AwA")
	f.Add("AgH_")
	f.Fuzz(func(t *testing.T, token string) {
		once := mergeTokens([]string{token})
		if _, known := decodeToken(token); !known && !slices.Equal(once, []string{token}) {
			t.Errorf("an unknown token became %q", once)
		}
		if twice := mergeTokens(once); !slices.Equal(once, twice) {
			t.Errorf("%q became %q", once, twice)
		}
	})
}

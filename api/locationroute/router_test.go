package locationroute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// scriptedRegion is the region of the members fra and lon, as the outsider nyc sees it. Each call is a write.
type scriptedRegion struct {
	t        *testing.T
	router   *Router
	vectors  map[string]clock.Vector
	cutOff   string // the member that cannot be reached
	mute     string // the member whose replies are lost
	departed string
	older    bool // the members know no vectors
	lag      int  // how many calls a member declines before it catches up
	stale    int  // likewise, for the definitions and rights
	writes   clock.Time
	status   int // inside each reply
}

var scriptedMembers = []string{"fra", "lon"}

const never = 1 << 30

func newScriptedRegion(t *testing.T, c env.Clock) *scriptedRegion {
	return &scriptedRegion{t: t, router: NewRouters("nyc", c).Of(regional.Ref{Region: "eu"}), vectors: map[string]clock.Vector{}}
}

func inScriptedRegion(t *testing.T, test func(*scriptedRegion)) {
	synctest.Test(t, func(t *testing.T) { test(newScriptedRegion(t, env.RealClock())) })
}

func (s *scriptedRegion) IsUp(string) bool { return true }

func (s *scriptedRegion) StatusOf([]byte) int { return s.status }

func (s *scriptedRegion) Succeeds(_ context.Context, _, former string) bool {
	return former == s.departed
}

func (s *scriptedRegion) RunAt(_ context.Context, member string, after clock.Vector) ([]byte, clock.Vector, error) {
	if member == s.cutOff {
		return nil, nil, Declined("cannot be reached")
	}
	if s.stale > 0 {
		s.stale--
		return nil, nil, Declined("lacks changes that nyc has seen")
	}
	if !s.vectors[member].Dominates(after) && s.lag > 0 {
		s.lag--
		return nil, nil, ErrBehind
	}
	s.writes++
	s.vectors[member] = s.vectors[member].Max(after).With(clock.Origin(slices.Index(scriptedMembers, member)+1), s.writes)
	if member == s.mute {
		return nil, nil, errLost
	}
	if s.older {
		return []byte(member), nil, nil
	}
	return []byte(member), s.vectors[member], nil
}

// expect makes a call. want is the member that answers, "lost" or "in doubt".
func (s *scriptedRegion) expect(key, want string) {
	s.t.Helper()
	reply, err := s.router.Call(s.t.Context(), s, scriptedMembers, key)
	got := string(reply)
	if errors.Is(err, errLost) {
		got = "lost"
	} else if err != nil && errcode.From(err).InDoubt {
		got = "in doubt"
	}
	if got != want {
		s.t.Errorf("key %q: got %q, %v; want %q", key, got, err, want)
	}
}

func (s *scriptedRegion) pass(d time.Duration) { _ = env.Sleep(s.t.Context(), s.router.clock, d) }

func TestIdempotencyKeyStaysWithItsMember(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect("a", "fra")
		s.cutOff = "fra"
		s.expect("b", "lon")
		s.expect("a", "in doubt")
		s.cutOff, s.mute = "", "lon"
		s.expect("a", "fra")
		s.expect("c", "lost")
		s.cutOff = "lon"
		s.expect("c", "in doubt")
		s.departed = "lon"
		s.expect("c", "fra")
		s.cutOff, s.mute, s.departed = "fra", "", ""
		s.expect("c", "in doubt")
		s.pass(keyTTL)
		s.expect("c", "lon")
	})
}

func TestNextMemberCatchesUpFirst(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect("", "fra")
		s.cutOff, s.lag = "fra", 3
		s.expect("", "lon")
		if !s.vectors["lon"].Dominates(s.vectors["fra"]) {
			s.t.Error("lon has written before it had the write of fra")
		}
		s.cutOff = ""
		s.expect("", "lon")
		s.expect("k", "lon")
		s.lag = 1
		for _, want := range []string{"lon", "fra"} { // calls return to the nearest member once that has caught up
			s.pass(returnInterval)
			s.expect("", want)
			s.expect("", want)
		}
	})
}

func TestCallsStayWithAMemberOfAnEarlierVersion(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.older, s.cutOff = true, "fra"
		s.expect("", "lon")
		s.cutOff = ""
		s.pass(returnInterval)
		s.expect("", "lon")
	})
}

// The wait spans calls, so that it also ends for clients whose deadlines are shorter.
func TestUnreplicatedWritesDoNotStopARegion(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect("", "fra")
		s.cutOff, s.lag = "fra", never
		for _, served := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(s.t.Context(), maxCatchUp*2/3)
			_, err := s.router.Call(ctx, s, scriptedMembers, "k")
			cancel()
			if (err == nil) != served || err != nil && errcode.From(err).InDoubt {
				s.t.Errorf("want served %t: %v", served, err)
			}
		}
	})
}

func TestMessagesDoNotOvertakeThoseOfAFailedMember(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.cutOff = "fra"
		s.expect(publishMark+"early", "lon")
		s.cutOff = "lon"
		s.expect(publishMark, "fra")
		s.cutOff, s.lag = "fra", never
		for range 2 {
			s.expect(publishMark, "") // refused, and not in doubt
			s.expect(publishMark+"k", "")
			s.expect(publishMark+"early", "in doubt")
			s.expect("", "lon")
		}
		s.lag = 0
		s.expect(publishMark+"k", "lon")
		if !s.vectors["lon"].Dominates(s.vectors["fra"]) {
			s.t.Error("lon has published before it had the message of fra")
		}
	})
}

func TestReturningMemberPublishesOnlyBehindLaterWrites(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect(publishMark, "fra")
		s.cutOff, s.lag = "fra", never
		s.expect("", "lon")
		s.cutOff, s.lag = "lon", 3
		s.expect(publishMark, "fra")
		if !s.vectors["fra"].Dominates(s.vectors["lon"]) {
			s.t.Error("fra has published before it had the write of lon")
		}
	})
}

// alwaysBehind is the call of a former member whose writes reach no other.
type alwaysBehind struct{ *scriptedRegion }

func (alwaysBehind) RunAt(context.Context, string, clock.Vector) ([]byte, clock.Vector, error) {
	return nil, nil, ErrBehind
}

func TestWaitForMembersThatStayBehindEnds(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{time.Second, time.Hour} {
		inScriptedRegion(t, func(s *scriptedRegion) {
			ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
			defer cancel()
			_, err := s.router.Call(ctx, alwaysBehind{s}, scriptedMembers, "key")
			if e := errcode.From(err); e.Code != errcode.RegionUnreachable || e.InDoubt || ctx.Err() != nil {
				s.t.Errorf("timeout %s: %v, and the context has %v", timeout, err, ctx.Err())
			}
		})
	}
}

// frozenNearest is a call whose connection to fra never opens.
type frozenNearest struct{ *scriptedRegion }

func (f frozenNearest) RunAt(ctx context.Context, member string, after clock.Vector) ([]byte, clock.Vector, error) {
	if member == "fra" {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil, nil, Declined("cannot be reached")
	}
	return f.scriptedRegion.RunAt(ctx, member, after)
}

func TestFrozenMemberCostsOneDeadline(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect("", "fra")
		call := func() ([]byte, error) {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
			defer cancel()
			return s.router.Call(ctx, frozenNearest{s}, scriptedMembers, "")
		}
		if _, err := call(); err == nil || !strings.HasSuffix(errcode.From(err).Message, "answers: fra cannot be reached") {
			s.t.Errorf("the first call: %v", err)
		}
		if reply, err := call(); string(reply) != "lon" {
			s.t.Errorf("the second call: %q, %v", reply, err)
		}
	})
}

func TestMessagesGoOnWithoutOtherWrites(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect(publishMark, "fra")
		for _, member := range [][2]string{{"fra", "lon"}, {"lon", "fra"}} {
			failing, next := member[0], member[1]
			s.vectors[next] = s.vectors[next].Max(s.vectors[failing])
			s.expect("", failing)
			s.cutOff, s.lag = failing, never
			s.expect(publishMark, next)
		}
	})
}

func TestNewMemberInheritsKeysAndReplies(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := newScriptedRegion(t, r.clock)
	s.expect("", "fra")
	s.mute = "fra"
	s.expect("k", "lost")
	r.cfg.Router = s.router
	r.Forwarder = New(r.cfg)
	if r.replyVector.At(1) != 1 {
		t.Errorf("before the copy: %v", r.replyVector)
	}
	s.mute = ""
	s.expect("", "fra")
	if !r.replyVector.Equal(s.vectors["fra"]) {
		t.Errorf("during the copy: %v", r.replyVector)
	}
	r.Installed()
	if !r.Local() || r.Idle() || !r.MustForward(t.Context(), Affinity{Key: "k"}) {
		t.Error("want only the repeat forwarded")
	}
	if asked, err := r.send(Affinity{Key: "k"}, false); asked != "fra" {
		t.Errorf("the repeat went to %q: %v", asked, err)
	}
}

func TestFullTableKeepsKeysInDoubt(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.router.bindings.table.limit = 16
		s.mute = "fra"
		s.expect("first", "lost")
		s.mute = ""
		for i := range 100 {
			s.pass(time.Second)
			s.expect(fmt.Sprint(i), "fra")
		}
		s.cutOff = "fra"
		s.expect("first", "in doubt")
		s.expect("92", "in doubt")
		s.expect("0", "lon")
	})
}

func TestKeyIsFreeWhenNoConcurrentAttemptHasRun(t *testing.T) {
	t.Parallel()
	s, fra := &bindings{table: newTable(env.RealClock())}, mesh.Peer{Name: "fra"}
	for _, wanted := range scriptedMembers {
		if got, err := s.acquire("k", mesh.Peer{Name: wanted}); got != fra || err != nil {
			t.Fatalf("%v, %v", got, err)
		}
	}
	for _, want := range []bool{true, false} {
		if bound := s.release("k", fra, notRun); bound != want || s.isEmpty() == want {
			t.Errorf("bound %t, want %t", bound, want)
		}
	}
}

func TestCallsWaitForALaggingMemberWhileTheyHaveTime(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		for _, attempt := range []string{"first", "repeat"} {
			s.stale = 4
			if _, err := s.router.Call(ctx, s, scriptedMembers, "k"); err != nil {
				s.t.Errorf("%s: %v", attempt, err)
			}
		}
		s.stale = 4
		if _, err := s.router.CallAt(ctx, s, "fra", ""); err != nil {
			s.t.Errorf("a cursor: %v", err)
		}
		s.stale = never
		if _, err := s.router.Call(ctx, s, scriptedMembers, ""); err == nil || errcode.From(err).InDoubt || ctx.Err() != nil {
			s.t.Errorf("want a refusal before the deadline: %v", err)
		}
	})
}

func TestAnEarlierWaitDoesNotShortenTheNext(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect("k", "fra")
		s.cutOff, s.lag = "fra", never
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		if _, err := s.router.Call(ctx, s, scriptedMembers, ""); err == nil {
			s.t.Fatal("lon has not waited")
		}
		s.cutOff = ""
		s.pass(maxCatchUp)
		s.expect("k", "fra")
		s.cutOff, s.lag = "fra", 3
		s.expect("", "lon")
		if !s.vectors["lon"].Dominates(s.vectors["fra"]) {
			s.t.Error("lon has written before it had the writes of fra")
		}
	})
}

func TestRepeatStaysInDoubtIfTheLocalSuccessorDeclines(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect("k", "fra")
		s.departed, s.cutOff = "fra", "nyc"
		if _, err := s.router.Call(s.t.Context(), s, []string{"nyc"}, "k"); err == nil || !errcode.From(err).InDoubt {
			s.t.Errorf("want an error in doubt: %v", err)
		}
	})
}

// scriptedFunction is a call whose code may publish.
type scriptedFunction struct {
	*scriptedRegion
	publishes bool
}

func (f scriptedFunction) RunAt(ctx context.Context, member string, after clock.Vector) ([]byte, clock.Vector, error) {
	reply, seen, err := f.scriptedRegion.RunAt(ctx, member, after)
	if err == nil && f.publishes {
		err = GuardOf(ctx).Admit("eu")
	}
	return reply, seen, err
}

func TestOnlyFunctionsThatPublishKeepAnOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ first, second bool }{{true, true}, {true, false}, {false, true}} {
		inScriptedRegion(t, func(s *scriptedRegion) {
			if _, err := s.router.Call(s.t.Context(), scriptedFunction{s, c.first}, scriptedMembers, mayPublishMark); err != nil {
				s.t.Fatal(err)
			}
			s.cutOff, s.lag = "fra", never
			for _, key := range []string{"", "k", "k"} {
				_, err := s.router.Call(s.t.Context(), scriptedFunction{s, c.second}, scriptedMembers, mayPublishMark+key)
				if (err != nil) != (c.first && c.second) {
					s.t.Errorf("%+v, key %q: %v", c, key, err)
				}
			}
		})
	}
}

func (s *scriptedRegion) callFunction(key string, publishes bool) error {
	_, err := s.router.Call(s.t.Context(), scriptedFunction{s, publishes}, scriptedMembers, mayPublishMark+key)
	return err
}

func TestRepeatOfAFunctionCountsAsPublishingOnlyAfterADoubt(t *testing.T) {
	t.Parallel()
	for _, mute := range []string{"", "fra"} {
		inScriptedRegion(t, func(s *scriptedRegion) {
			s.mute = mute
			_ = s.callFunction("k", false)
			s.mute = ""
			if err := s.callFunction("k", false); err != nil || (len(s.router.published) > 0) != (mute != "") {
				s.t.Errorf("mute %q: published %v, %v", mute, s.router.published, err)
			}
		})
	}
}

func TestFunctionsRememberThatAMemberLacksMessages(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.expect(publishMark, "fra")
		s.cutOff, s.lag = "fra", never
		s.expect(mayPublishMark, "lon")
		before := s.lag
		if err := s.callFunction("", true); err == nil || s.lag != before {
			s.t.Errorf("%d declined attempts, %v", before-s.lag, err)
		}
		s.lag = 0
		s.pass(lackingTTL)
		if err := s.callFunction("", true); err != nil {
			s.t.Error(err)
		}
	})
}

func TestKeyStaysPendingFromADoubtUntilASuccess(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		for i, step := range []struct {
			status  int
			settled bool
		}{{409, true}, {StatusInDoubt, false}, {429, false}, {0, true}} {
			s.status = step.status
			s.expect("k", "fra")
			if _, settled := s.router.bindings.coveringVector(); settled != step.settled {
				s.t.Errorf("step %d: settled is %t", i, settled)
			}
		}
	})
}

package throttle

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/errcode"
)

func TestFailedLoginsBackOffExponentially(t *testing.T) {
	t.Parallel()
	var g Logins
	now := time.Hour
	try := func(who string, err error) (retryAfter int) {
		verified := false
		got := g.Check(KeyOf(who, "", "", "ann", ""), now, func() error { verified = true; return err })
		var refused *errcode.Error
		if errors.As(got, &refused) == verified {
			t.Fatalf("after %v: %v, password verified: %v", now, got, verified)
		}
		if refused != nil {
			return refused.RetryAfter
		}
		return 0
	}
	for range freeFailures {
		if wait := try("here ann", access.ErrUnauthorized); wait != 0 {
			t.Fatalf("refused for %d s", wait)
		}
	}
	for _, want := range []int{1, 2, 4, 8, 16, 32, 60, 60} {
		if wait := try("here ann", nil); wait != want {
			t.Fatalf("refused for %d s, not %d", wait, want)
		}
		now += time.Duration(want) * time.Second
		if wait := try("here ann", access.ErrUnauthorized); wait != 0 {
			t.Fatalf("refused for another %d s", wait)
		}
	}
	if try("here bob", nil) != 0 || try("there ann", nil) != 0 {
		t.Error("another user, or address, has to wait")
	}
	now += time.Minute
	if try("here ann", nil) != 0 || try("here ann", access.ErrUnauthorized) != 0 || try("here ann", nil) != 0 {
		t.Error("the right password did not reset the delay")
	}
	for i := range 2 * maxKeys {
		try(fmt.Sprint(i), access.ErrUnauthorized)
	}
	if len(g.failures) > maxKeys {
		t.Errorf("%d are remembered", len(g.failures))
	}
}

// Different spellings of one user, and addresses in one IPv6 network, share a throttling key and so allow no extra guesses.
func TestEquivalentLoginsShareKey(t *testing.T) {
	t.Parallel()
	basic := func(user string) Key {
		return KeyOfBasic("192.0.2.1", "demo", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":x")))
	}
	root, kim := KeyOf("192.0.2.1", "demo", "demo", "root", ""), KeyOf("192.0.2.1", "demo", "", "", "kim@some.example")
	for what, same := range map[string]bool{
		"an address that is not looked at": KeyOf("192.0.2.1", "demo", "", "root", "any@some.example") == root,
		"the planet's tenant":              basic("root") == root && basic("demo/root") == root,
		"case":                             KeyOf("192.0.2.1", "demo", "", "", "Kim@\u017fome.example") == kim && basic("KIM@some.example") == kim,
		"a tenant that is not looked at":   KeyOf("192.0.2.1", "demo", "other", "", "kim@some.example") == kim,
		"IPv6":                             KeyOf("2001:db8::1", "", "", "a", "") == KeyOf("2001:db8::2:3:4:5", "", "", "a", ""),
		"others":                           root != kim && KeyOf("192.0.2.2", "demo", "demo", "root", "") != root && basic("acme/root") != root,
	} {
		if !same {
			t.Error(what)
		}
	}
}

// Concurrent password guesses get no more answers than sequential ones.
func TestConcurrentGuessesAreLimited(t *testing.T) {
	t.Parallel()
	var g Logins
	var all sync.WaitGroup
	var answered atomic.Int32
	begun := make(chan struct{})
	const guessers = 3 * freeFailures
	var ready sync.WaitGroup
	ready.Add(guessers)
	for range guessers {
		all.Go(func() {
			err := g.Check(Key{}, time.Hour, func() error { ready.Done(); <-begun; return access.ErrUnauthorized })
			if errors.Is(err, access.ErrUnauthorized) {
				answered.Add(1)
			}
		})
	}
	ready.Wait()
	close(begun)
	all.Wait()
	if n := answered.Load(); n != freeFailures {
		t.Errorf("%d guesses were answered", n)
	}
}

func TestEvictionKeepsActiveDelays(t *testing.T) {
	t.Parallel()
	var g Logins
	const delayed = 100
	for i := range delayed * freeFailures {
		g.record(Key{byte(i % delayed)}, time.Hour, false)
	}
	now := time.Hour + minDelay/2
	for i := range maxKeys + maxKeys/5 {
		g.record(KeyOf("", "", "", fmt.Sprint(i), ""), now, false)
	}
	for i := range delayed {
		if g.checkDelay(Key{byte(i)}, now) == nil {
			t.Fatalf("failures of other users ended the delay of user %d", i)
		}
	}
}

// guesses returns how many wrong passwords the sets of a location answer in an hour or at once, if those of one group reach each other.
func guesses(groups string, duration time.Duration) (answered int) {
	sets := make([]Logins, len(groups))
	for now := time.Hour; now <= time.Hour+duration; now += time.Second {
		for attempt := range freeFailures * len(sets) {
			at := attempt % len(sets)
			others := func(bool, bool) (complete bool, refusal error) {
				for i := range sets {
					if i != at && groups[i] == groups[at] {
						if err := sets[i].Check(Key{}, now, wrongPassword); !errors.Is(err, access.ErrUnauthorized) {
							refusal = err
						}
					}
				}
				return strings.Count(groups, groups[at:at+1]) == len(sets), refusal
			}
			if errors.Is(sets[at].CheckAmong(len(sets), others, Key{}, now, wrongPassword), access.ErrUnauthorized) {
				answered++
			}
		}
	}
	return answered
}

func wrongPassword() error { return access.ErrUnauthorized }

func TestSetsShareTheAttempts(t *testing.T) {
	t.Parallel()
	for groups, want := range map[string]int{"a": 10, "aaa": 10, "ab": 10, "abc": 9, "abb": 7, "abcdefghijkl": 12} {
		if got := guesses(groups, 0); got != want {
			t.Errorf("the groups %s answer %d guesses at once, want %d", groups, got, want)
		}
	}
	// Each set can be at the beginning of a delay.
	if cut, alone := guesses("abc", time.Hour), guesses("a", time.Hour); cut > alone+3 || cut < alone/2 {
		t.Errorf("three sets answer %d guesses in an hour, and one answers %d", cut, alone)
	}
}

func TestNoAttemptsPassWhileASetHangs(t *testing.T) {
	t.Parallel()
	var l Logins
	answered := 0
	var meanwhile Others
	meanwhile = func(bool, bool) (bool, error) {
		answered++
		_ = l.CheckAmong(2, meanwhile, Key{}, time.Hour, wrongPassword)
		return false, nil
	}
	_ = l.CheckAmong(2, meanwhile, Key{}, time.Hour, wrongPassword)
	if err := l.CheckAmong(2, meanwhile, Key{}, time.Hour, func() error { return nil }); answered != freeFailures/2 || err == nil {
		t.Errorf("%d guesses are answered, and then the right one gets %v", answered, err)
	}
}

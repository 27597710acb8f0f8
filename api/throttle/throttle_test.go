package throttle

import (
	"encoding/base64"
	"errors"
	"fmt"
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

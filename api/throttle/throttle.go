// Package throttle slows down the guessing of passwords.
package throttle

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/errcode"
)

// These values set how failed logins delay further ones, for each address and user.
const (
	freeFailures = 10 // consecutive failures before the first delay
	minDelay     = time.Second
	maxDelay     = time.Minute
	failureTTL   = 15 * time.Minute // failures are forgotten this long after the last one
	maxKeys      = 10_000
)

// Logins refuses passwords for a while after many wrong ones. It counts by the caller's network and the user, so an attacker cannot lock out
// a user who signs in from elsewhere. The zero value is ready, and safe for concurrent use.
type Logins struct {
	mu       sync.Mutex // held by the callers of checkDelay, record and evict
	failures map[Key]failures
}

// Key identifies a network and a user. It is a hash because callers choose the length of the names.
type Key [sha256.Size]byte

// KeyOf returns the same key for every spelling of a user. Without a user name it uses the e-mail address and ignores the
// tenant, as access.Login does. defaultTenant is the tenant that operates the installation.
func KeyOf(address, defaultTenant, tenant, user, email string) Key {
	if user == "" {
		tenant, user = "", strings.ToLower(strings.ToUpper(email)) // as strings.EqualFold compares
	}
	return sha256.Sum256([]byte(Network(address) + " " + cmp.Or(tenant, defaultTenant) + "/" + user))
}

// Network returns the /64 prefix of an IPv6 address, because one machine can use all of its addresses. Other addresses are unchanged.
func Network(address string) string {
	if addr, err := netip.ParseAddr(address); err == nil && addr.Is6() {
		if net, err := addr.Prefix(64); err == nil {
			return net.String()
		}
	}
	return address
}

type failures struct {
	count int
	last  time.Duration // monotonic
	// unshared are those of count that another replica set may not know. Each counts once for every set, because all sets can be in
	// that state together.
	unshared, sets int
}

// wait returns the delay after the last failure.
func (f failures) wait() time.Duration {
	weight := 1 // of the next attempt
	if f.unshared > 0 {
		weight = f.sets
	}
	used := f.count + f.unshared*(weight-1)
	if used+weight <= freeFailures {
		return 0
	}
	wait := minDelay << min(max(used-freeFailures, 0), 10)
	return min(min(wait, maxDelay)*time.Duration(weight), failureTTL)
}

func (f failures) remainingDelay(now time.Duration) time.Duration {
	if f.wait() == 0 {
		return 0
	}
	return f.nextAttempt() - now
}

// nextAttempt returns the time from which another login is allowed.
func (f failures) nextAttempt() time.Duration { return f.last + f.wait() }

// Check runs a login with a password, unless the caller has to wait. Concurrent attempts reveal no more than sequential ones: those that
// finish after the last free failure are refused, right or wrong.
func (l *Logins) Check(key Key, now time.Duration, signIn func() error) error {
	return l.check(key, now, 1, signIn)
}

// Others has the other replica sets of a location count an attempt. It returns whether all have answered, and a refusal of any.
// Without everywhere, the attempt is a right password with no failures to reset, so the first set's answer is enough.
type Others func(wrong, everywhere bool) (complete bool, refusal error)

// CheckAmong is Check at one of several replica sets. While one does not answer, this set allows only its share of the attempts, and at
// least one.
func (l *Logins) CheckAmong(sets int, others Others, key Key, now time.Duration, signIn func() error) error {
	err := l.check(key, now, sets, func() error {
		if err := signIn(); err != nil {
			return err
		}
		l.mu.Lock()
		hasFailed := l.failures[key].count > 0
		l.mu.Unlock()
		_, refusal := others(false, hasFailed)
		return refusal
	})
	if !errors.Is(err, access.ErrUnauthorized) {
		return err
	}
	// The failure already counts here, so that no attempts pass while a set hangs.
	complete, refusal := others(true, true)
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.failures[key]; complete && f.unshared > 0 {
		f.unshared--
		l.failures[key] = f
	}
	return cmp.Or(refusal, err)
}

// check records a failure as unshared if there are several sets.
func (l *Logins) check(key Key, now time.Duration, sets int, signIn func() error) error {
	l.mu.Lock()
	refused := l.checkDelay(key, now)
	l.mu.Unlock()
	if refused != nil {
		return refused
	}
	err := signIn()
	l.mu.Lock()
	defer l.mu.Unlock()
	if refused := l.checkDelay(key, now); refused != nil {
		return refused
	}
	if err == nil || errors.Is(err, access.ErrUnauthorized) {
		l.record(key, now, err == nil)
	}
	if f := l.failures[key]; sets > 1 && errors.Is(err, access.ErrUnauthorized) {
		f.unshared, f.sets = f.unshared+1, sets
		l.failures[key] = f
	}
	return err
}

func (l *Logins) checkDelay(key Key, now time.Duration) error {
	wait := l.failures[key].remainingDelay(now)
	if wait <= 0 {
		return nil
	}
	err := errcode.Fail(errcode.PasswordLimit, "%d or more wrong passwords in a row from this address", freeFailures)
	if f := l.failures[key]; f.unshared > 0 {
		err = errcode.Fail(errcode.PasswordLimit, "%d wrong passwords in a row from this address, and another replica set has not confirmed its count", f.count)
	}
	err.RetryAfter = int((wait + time.Second - 1) / time.Second)
	return err
}

func (l *Logins) record(key Key, now time.Duration, succeeded bool) {
	if succeeded {
		delete(l.failures, key)
		return
	}
	old := l.failures[key]
	if now-old.last > failureTTL {
		old = failures{}
	}
	if len(l.failures) >= maxKeys && old.count == 0 {
		l.evict(now)
	}
	if l.failures == nil {
		l.failures = map[Key]failures{}
	}
	old.count, old.last = old.count+1, now
	l.failures[key] = old
}

// evict makes room. It drops the expired entries, and then others until a tenth of the map is free. It goes in the order of
// nextAttempt, so active delays are dropped last.
func (l *Logins) evict(now time.Duration) {
	for key, entry := range l.failures {
		if now-entry.last > failureTTL {
			delete(l.failures, key)
		}
	}
	byNextAttempt := func(a, b Key) int { return cmp.Compare(l.failures[a].nextAttempt(), l.failures[b].nextAttempt()) }
	for _, key := range slices.SortedFunc(maps.Keys(l.failures), byNextAttempt) {
		if len(l.failures) < maxKeys*9/10 {
			return
		}
		delete(l.failures, key)
	}
}

// KeyOfBasic returns the key for Basic credentials, in which a user is [TENANT/]USER or an e-mail address.
func KeyOfBasic(address, defaultTenant, authorization string) Key {
	_, encoded, _ := strings.Cut(authorization, " ")
	raw, _ := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded)) // authentication refuses what does not decode
	name, _, _ := strings.Cut(string(raw), ":")
	if tenant, user, ok := strings.Cut(name, "/"); ok {
		return KeyOf(address, defaultTenant, tenant, user, "")
	}
	if strings.Contains(name, "@") {
		return KeyOf(address, defaultTenant, "", "", name)
	}
	return KeyOf(address, defaultTenant, "", name, "")
}

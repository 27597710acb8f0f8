package access

import (
	"context"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// The highest costs of a hash that a function may verify. They admit the defaults of common libraries, for imported accounts.
const (
	functionHashMaxKiB    = 64 * 1024
	functionHashMaxPasses = 4 // at functionHashMaxKiB; less memory allows more
)

// FunctionPasswords hashes the passwords of end users for functions, HashParallel at a time. It does not share its slots with the
// sign-in of database users, so a flood of calls to a public function cannot lock the administrators out.
type FunctionPasswords struct {
	hasher *hasher
	clock  env.Clock
	slots  chan struct{}
	// A call takes a place among its tenant's before it waits for a slot, so a tenant's backlog does not delay other tenants.
	// Tenants are spread over a fixed number of these by their names.
	tenantPlaces [64]chan struct{}
}

func newFunctionPasswords(like *hasher, clock env.Clock) *FunctionPasswords {
	p := &FunctionPasswords{hasher: newHasher(like.random), clock: clock, slots: make(chan struct{}, HashParallel)}
	p.hasher.memory, p.hasher.passes = like.memory, like.passes
	for i := range p.tenantPlaces {
		p.tenantPlaces[i] = make(chan struct{}, HashParallel)
	}
	return p
}

// FunctionPasswordsOf returns the location's hasher for functions.
func FunctionPasswordsOf(a *Access) *FunctionPasswords { return a.functionPasswords }

// Hash returns the text to store for a password, and how long the hashing took without the wait for a slot.
func (p *FunctionPasswords) Hash(ctx context.Context, tenant, password string) (hash string, work time.Duration, err error) {
	if password == "" {
		return "", 0, fmt.Errorf("%w: the password is empty", ErrBadArgument)
	}
	work, err = p.withSlot(ctx, tenant, func() (err error) {
		hash, err = p.hasher.hash(ctx, password)
		return err
	})
	return hash, work, err
}

// Verify reports whether a password matches a hash. An empty hash matches nothing, and takes as long as one from Hash.
func (p *FunctionPasswords) Verify(ctx context.Context, tenant, password, hash string) (matches bool, work time.Duration, err error) {
	if hash != "" {
		costs, err := parsePHC(hash)
		if err != nil {
			return false, 0, fmt.Errorf("%w: %w", ErrBadArgument, err)
		}
		if costs.memory > functionHashMaxKiB || costs.memory*costs.passes > functionHashMaxKiB*functionHashMaxPasses {
			return false, 0, fmt.Errorf("%w: the hash has the costs m=%d,t=%d, and functions may verify up to m=%d,t=%d: let the user choose a new password",
				ErrBadArgument, costs.memory, costs.passes, functionHashMaxKiB, functionHashMaxPasses)
		}
	}
	work, err = p.withSlot(ctx, tenant, func() (err error) {
		matches, err = p.hasher.check(ctx, password, hash)
		return err
	})
	return matches, work, err
}

// withSlot waits for a slot, runs do, and returns how long do took.
func (p *FunctionPasswords) withSlot(ctx context.Context, tenant string, do func() error) (time.Duration, error) {
	places := p.tenantPlaces[crc32.ChecksumIEEE([]byte(tenant))%uint32(len(p.tenantPlaces))]
	for _, semaphore := range []chan struct{}{places, p.slots} {
		select {
		case semaphore <- struct{}{}:
			defer func() { <-semaphore }()
		case <-ctx.Done():
			return 0, fmt.Errorf("%w: %w", ErrBusy, context.Cause(ctx))
		}
	}
	began := p.clock.Monotonic()
	err := do()
	return p.clock.Monotonic() - began, err
}

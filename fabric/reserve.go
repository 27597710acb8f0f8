package fabric

import (
	"context"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
)

// While its disk is at the reserve, a location refuses writes under the name DiskGate. If its own data has filled the disk, only a
// removal can end that. So a commit passes this refusal if it only removes documents, or if its context says that it frees space.
//
// But a removal takes room before it frees any: its tombstone keeps the content until all locations have applied it. So large removals
// and the sweep of a truncation go only as far as the Disk allows, and continue when folding and compactions have freed space.

// Disk tells how much more the store of a fabric can take.
type Disk interface {
	// IsLowOnSpace reports whether the disk is at its reserve or near it.
	IsLowOnSpace() bool
	// HasRoom reports whether work that may use a part of the reserve can write that many bytes.
	HasRoom(bytes int64) bool
}

type unlimitedDisk struct{}

func (unlimitedDisk) IsLowOnSpace() bool { return false }
func (unlimitedDisk) HasRoom(int64) bool { return true }

const (
	// smallRemovalBytes is how much a removal may write without a look at the disk.
	smallRemovalBytes = 256 << 10
	// roomWait is how long a transaction of a truncation waits for the space of the earlier ones.
	roomWait = 15 * time.Second
)

type reserveKey struct{}

// WithReserve returns a context whose commits pass a refusal with the name DiskGate. It is for operations that free space.
func WithReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, reserveKey{}, true)
}

func usesReserve(ctx context.Context) bool { return ctx.Value(reserveKey{}) != nil }

// admitsReserve reports whether DiskGate is the only reason to refuse writes, and the store can still take some.
func (p *commitPipeline) admitsReserve() bool {
	return p.gate.admitsReserve() && !p.core.Load().readOnly
}

// checkGate returns why the commits of a context are refused, or nil.
func (p *commitPipeline) checkGate(ctx context.Context) error {
	if err := p.gate.check(); err != nil && !(usesReserve(ctx) && p.admitsReserve()) {
		return err
	}
	return nil
}

// admitWith is admitWrites for a commit that may use the reserve, if useReserve is set.
func (p *commitPipeline) admitWith(useReserve bool) error {
	if err := p.admitWrites(); err != nil && !(useReserve && p.clockErr == nil && p.admitsReserve()) {
		return err
	}
	return nil
}

// prepareAdmitted prepares a transaction, unless the gate refuses it. If the transaction uses the reserve, so does the returned
// context, because it may need other commits first.
func (p *commitPipeline) prepareAdmitted(ctx context.Context, c *commitOptions, prepare prepareFunc) (context.Context, *Core, *Prepared, error) {
	refusal := p.gate.check()
	if refusal != nil && !p.admitsReserve() {
		return ctx, nil, nil, refusal
	}
	core, t, err := p.prepareAfterBuilds(ctx, c.turn, prepare)
	if c.core, c.attempt = core, t; refusal != nil && !c.useReserve && !usesReserve(ctx) && CodeOf(err) != NotFound && (err != nil || t.removals() == 0) {
		return ctx, nil, nil, refusal
	}
	if err == nil && (usesReserve(ctx) || refusal != nil && !c.useReserve) {
		if err := p.admitRemovals(ctx, c.turn, core.truncations.disk, t); err != nil {
			return ctx, nil, nil, err
		}
	}
	if refusal != nil {
		ctx, c.useReserve = WithReserve(ctx), true
	}
	if err != nil {
		return ctx, nil, nil, p.durableError(ctx, core, err)
	}
	return ctx, core, t, nil
}

// admitRemovals refuses a transaction whose tombstones do not fit on the disk. The removal of one document always passes, and so
// do the database's own removals, whose size no user can lower. Only operations that use the reserve wait for room.
func (p *commitPipeline) admitRemovals(ctx context.Context, turn rows.Turn, disk Disk, t *Prepared) error {
	count, bytes := t.removals(), int64(0)
	for i := range t.Puts {
		bytes += int64(len(t.Puts[i].Key) + len(t.Puts[i].Value))
	}
	if t.ownRemovals || count <= 1 || count < minBulkPuts && bytes <= smallRemovalBytes {
		return nil
	}
	pause := func(ctx context.Context) error { return env.Sleep(ctx, p.cfg.Env.Clock, upkeepInterval) }
	for waited := time.Duration(0); !disk.HasRoom(bytes); waited += upkeepInterval {
		if !usesReserve(ctx) || waited >= roomWait || waitWithoutTurn(ctx, turn, pause) != nil {
			return failure(ReadOnly, "the disk has no room to remove %d documents at once, because they keep their space until all locations "+
				"have applied the removal: remove fewer at a time, drop the collection, or free room", count)
		}
	}
	return nil
}

// removals counts the documents that the transaction removes. It is 0 if that stores any but those that the system keeps about it.
func (p *Prepared) removals() (count int) {
	for _, d := range p.docs {
		switch {
		case !d.changed || strings.HasPrefix(d.collection.Name, "_"):
		case d.exists:
			return 0
		default:
			count++
		}
	}
	if len(p.points) > 0 {
		return 0
	}
	return count
}

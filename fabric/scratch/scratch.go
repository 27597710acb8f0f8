// Package scratch opens fabrics that live in memory, for trying changes without making them.
package scratch

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// Open returns an empty fabric whose only replica is at the named location. compile parses the conditions of check constraints; if it is nil,
// none can be declared. The caller closes the fabric.
func Open(ctx context.Context, name, location string, machine env.Env, compile func(string) (*fabric.Predicate, error)) (*fabric.Fabric, error) {
	var opened atomic.Pointer[fabric.Fabric]
	f, err := fabric.Open(fabric.Config{Name: name, DB: memory.New(memory.Options{}), Env: machine, Options: fabric.Options{Number: 1, Compile: compile},
		OnDurable: func() {
			if f := opened.Load(); f != nil {
				// Mark all applied writes as held by every location. Replication normally does that, and none runs here.
				f.SetStable(f.Seen())
			}
		}})
	if err != nil {
		return nil, err
	}
	opened.Store(f)
	// Record the first membership change, which gives the location the replica ID (Origin) 1.
	if err := f.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: name, Name: location}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

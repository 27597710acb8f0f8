package replicated

import (
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func openStore(t testing.TB) *pebble.DB {
	db, err := pebble.Open(dataFolder, pebble.Options{FS: disk.Memory()})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

func openLog(t testing.TB) *Log {
	log, err := OpenLog(openStore(t))
	must(t, err)
	return log
}

// soleMember returns the configuration of a single-member Raft group. It cannot lose leadership, so it can run in real time.
func soleMember(t testing.TB) Config {
	cfg := Config{Self: Member{"id", "address", true}, Store: openStore(t), Log: openLog(t), Clock: env.RealClock(), Listener: newListener(), Timeout: 10 * time.Millisecond}
	must(t, cfg.Log.Bootstrap(cfg.Store, testGroup, cfg.Self))
	return cfg
}

// startOwner starts a replica, and retries until it is the leader and has claimed the store for writing.
func startOwner(t *testing.T, cfg Config) *Owner {
	r, err := Start(cfg)
	must(t, err)
	t.Cleanup(r.Close)
	for pause(t.Context(), cfg.Timeout) && r.Err() == nil {
		if owner, err := r.Claim(); !errors.Is(err, ErrDeposed) {
			must(t, err)
			return owner
		}
	}
	t.Fatal(r.Err())
	return nil
}

// sinceClaim is an Owner whose metrics exclude the batches written by the bootstrap and the claim.
type sinceClaim struct {
	*Owner
	batches int64
}

func (s sinceClaim) Metrics() kv.Metrics {
	m := s.Owner.Metrics()
	m.Batches -= s.batches
	return m
}

func TestOwnerPassesKVConformanceSuite(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) kv.DB {
		owner := startOwner(t, soleMember(t))
		return sinceClaim{owner, owner.Metrics().Batches}
	})
}

// Keys in the reserved range are not included in a copy of the store for another machine, so the owner must refuse to write them.
func TestOwnerRefusesKeysThatACopyOmits(t *testing.T) {
	t.Parallel()
	owner := startOwner(t, soleMember(t))
	b := owner.NewBatch()
	b.Set([]byte("\xff\xff"), nil)
	_, err := owner.Apply(b)
	wantError(t, err, errReservedKey)
	kvtest.Put(t, owner, "key", "value")
}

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

// soleMember describes a group of one. It cannot lose the leadership, and so can run in real time.
func soleMember(t testing.TB) Config {
	cfg := Config{Self: Member{"id", "address", true}, Store: openStore(t), Log: openLog(t), Clock: env.RealClock(), Listener: newListener(), Timeout: 10 * time.Millisecond}
	must(t, cfg.Log.Bootstrap(cfg.Store, testGroup, cfg.Self))
	return cfg
}

func claim(t *testing.T, cfg Config) *Owner {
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

// sinceClaim leaves the batches of the bootstrap and the claim out of the metrics.
type sinceClaim struct {
	*Owner
	batches int64
}

func (s sinceClaim) Metrics() kv.Metrics {
	m := s.Owner.Metrics()
	m.Batches -= s.batches
	return m
}

func TestOwnerConforms(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) kv.DB {
		owner := claim(t, soleMember(t))
		return sinceClaim{owner, owner.Metrics().Batches}
	})
}

func TestOwnerRefusesKeysThatACopyOmits(t *testing.T) {
	t.Parallel()
	owner := claim(t, soleMember(t))
	b := owner.NewBatch()
	b.Set([]byte("\xff\xff"), nil)
	_, err := owner.Apply(b)
	wantError(t, err, errReservedKey)
	kvtest.Put(t, owner, "key", "value")
}

package fabric_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// upkeepScans counts the scans that use no snapshot, as those of upkeep.
type upkeepScans struct {
	kv.DB
	count atomic.Int64
}

func (db *upkeepScans) Scan(lower, upper []byte) (kv.Iterator, error) {
	db.count.Add(1)
	return db.DB.Scan(lower, upper)
}

func TestFabricIsIdleUntilADocumentExpires(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			db := &upkeepScans{DB: memory.New(memory.Options{})}
			f, err := founded(t.Context(), db)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			time.Sleep(time.Minute)
			if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "kv", Type: 2, Expires: true, Local: local}, nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			db.count.Store(0)
			if time.Sleep(time.Minute); db.count.Load() > 30 || !f.IdleAlone() {
				t.Errorf("local %t: %d scans in a minute without documents", local, db.count.Load())
			}
			for _, seconds := range []int64{3600, 60} { // the second document moves the deadline forward
				w := write(t, fabric.Insert, "kv", itoa(seconds), `{"expireAt":`+itoa(time.Now().Unix()+seconds)+`}`)
				if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}}); err != nil {
					t.Fatal(err)
				}
				if time.Sleep(30 * time.Second); !f.IdleAlone() {
					t.Errorf("local %t: the fabric is not idle before the expiry", local)
				}
			}
			if time.Sleep(31 * time.Second); f.Status().Counters.Expired != 1 || !local && f.Idle() {
				t.Errorf("local %t: %d documents have expired, idle %t", local, f.Status().Counters.Expired, f.Idle())
			}
			f.SetStable(f.Seen())
			f.SetWatermark(clock.TimeOf(time.Now().UnixMilli()))
			if time.Sleep(20 * time.Second); !local && (f.Status().Counters.Purges != 1 || !f.IdleAlone()) {
				t.Errorf("%d documents are deleted, idle %t", f.Status().Counters.Purges, f.Idle())
			}
		})
	}
}

func TestRetentionSkipsIdleSeries(t *testing.T) {
	t.Parallel()
	const idle, retention = 4000, 3_600_000 // a pass takes several rounds, and earns a pause of more than one check
	r := newReplica(t, "one", 1)
	db := &upkeepScans{DB: r.db}
	r.wrap = func(kv.DB) kv.DB { return db }
	r.open()
	r.found()
	declared := &series.Declaration{Keys: []string{"m"}, Time: "at", Values: []string{"v"}, Retention: retention}
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "m", Type: 2, Series: declared}, nil))
	point := func(name int, at int64) fabric.Write {
		return insertPoint(t, fmt.Sprintf(`{"m":%d,"at":%d,"v":1}`, name, at))
	}
	var writes []fabric.Write
	for i := range idle {
		writes = append(writes, point(i, r.wall))
	}
	// expect runs some checks of retention, ten seconds apart.
	expect := func(when string, checks int, maxPasses, stored int64) {
		t.Helper()
		db.count.Store(0)
		for range checks {
			r.wall += 10_000
			r.renew()
			r.core.SetStable(r.core.Progress(r.wall).Vector)
			r.core.SetWatermark(clock.TimeOf(r.wall))
			r.upkeep()
		}
		v := r.core.NewView(r.wall)
		defer func() { _ = v.Close() }()
		coll, _ := v.Collection("m")
		kept, err := points.NewTable(v.Ground().Keys, coll.Number, declared).Kept(r.db)
		if passes := db.count.Load() / idle; err != nil || passes > maxPasses || kept != stored {
			t.Fatalf("%s: %d passes have left %d points, want %d and %d; %v", when, passes, kept, maxPasses, stored, err)
		}
	}
	r.write(writes...)
	expect("after the write", 4, 2, idle)
	expect("while idle", 20, 0, idle)
	for i := range 6 {
		r.write(point(idle+i, r.wall-retention+int64(i)*10_000+15_000))
	}
	expect("while late points expire", 10, 4, idle)
	r.wall += retention
	expect("after the retention", 1, 1, 0)
}

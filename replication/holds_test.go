package replication_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// runningMember is a fabric with its runner, in virtual time.
type runningMember struct {
	*fabric.Fabric
	t      *testing.T
	runner atomic.Pointer[replication.Runner]
}

func (m *runningMember) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// startMembers connects locations that share the collection docs.
func startMembers(t *testing.T, names ...string) map[string]*runningMember {
	all := map[string]*runningMember{}
	for i, name := range names {
		m, self := &runningMember{t: t}, clock.Origin(i+1)
		f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, OnDurable: func() {
			if r := m.runner.Load(); r != nil {
				r.Durable()
			}
		}})
		m.check(err)
		t.Cleanup(func() { _ = f.Close() })
		if m.Fabric, all[name] = f, m; i == 0 {
			m.check(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: self, Fabric: "f", Name: name, Address: name + ":1"}))
			m.check(f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2}, nil)))
		} else {
			m.check(all[names[0]].AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: self, Name: name, Address: name + ":1"}))
		}
	}
	connected := make(chan struct{})
	for i, name := range names {
		m, self := all[name], clock.Origin(i+1)
		if i > 0 {
			m.copyFrom(all[names[0]], self)
		}
		m.runner.Store(replication.Start(replication.RunnerConfig{Machine: replication.Config{Fabric: "f", Location: name, Self: self}, Fabric: m.Fabric,
			Clock: env.Real().Clock, Log: slog.New(slog.DiscardHandler), Send: func(peer string, frame mesh.Frame) error {
				<-connected
				all[peer].runner.Load().Frame(name, frame.Payload)
				return nil
			}}))
		t.Cleanup(m.runner.Load().Close)
		for _, peer := range names {
			if peer != name {
				m.runner.Load().PeerUp(peer)
			}
		}
	}
	close(connected)
	time.Sleep(3 * time.Second)
	return all
}

func (m *runningMember) copyFrom(source *runningMember, self clock.Origin) {
	s, err := source.OpenSnapshot(m.t.Context())
	m.check(err)
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		m.check(err)
		m.check(m.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), self))
	}
	m.check(s.Close())
}

const replicationTime = 100 * time.Millisecond

func (m *runningMember) insert(key string) {
	_, err := m.Commit(m.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "docs", key, value.Object())}})
	m.check(err)
	time.Sleep(replicationTime)
}

func (m *runningMember) expect(want bool, keys ...string) {
	m.t.Helper()
	for _, key := range keys {
		if _, found, err := m.Get(m.t.Context(), "docs", key); found != want || err != nil {
			m.t.Errorf("%s is visible: %v, %v", key, found, err)
		}
	}
}

// hold returns the third attempt of a transaction that reads a document.
func (m *runningMember) hold(key string) *fabric.Tx {
	tx, err := m.Begin(fabric.TxOptions{})
	m.check(err)
	for range 2 {
		_, _, err = tx.View().Get("docs", key)
		m.check(err)
		next, err := tx.Again(m.t.Context())
		m.check(err)
		m.check(tx.Rollback())
		tx = next
	}
	return tx
}

func TestHoldDelaysOnlyCausalSuccessors(t *testing.T) {
	t.Parallel()
	for _, timesOut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := startMembers(t, "a", "b", "c")
			a, b, c := all["a"], all["b"], all["c"]
			atA, atC := a.hold("hot"), c.hold("hot")
			b.insert("hot")
			b.insert("later")
			a.insert("outgoing")
			b.expect(true, "outgoing")
			c.insert("concurrent")
			a.expect(true, "concurrent")
			c.check(atC.Rollback())
			time.Sleep(replicationTime)
			c.insert("dependent")
			a.expect(false, "hot", "later", "dependent")
			if timesOut {
				time.Sleep(5 * replicationTime)
			} else {
				a.check(atA.Rollback())
				synctest.Wait()
			}
			a.expect(true, "hot", "later", "dependent")
			a.check(atA.Rollback())
		})
	}
}

// Heartbeats keep arriving during a hold, and vouch for times after the deferred entry.
func TestDeferredEntryHoldsBackWatermarkAndStability(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startMembers(t, "a", "b")
		a, b := all["a"], all["b"]
		tx := a.hold("hot")
		b.insert("hot")
		hot := clock.Stamp{Time: b.Seen().At(2), Origin: 2}
		for _, applied := range []bool{false, true} {
			time.Sleep(7 * replicationTime)
			a.expect(applied, "hot")
			watermark, stable := fabric.ReportOf(a.Fabric).Watermark, fabric.ReportOf(b.Fabric).Stable
			if (watermark >= hot.Time) != applied || stable.Covers(hot) != applied {
				t.Errorf("entry %s, applied %v: the watermark is %s, and stable is %s", hot, applied, watermark, stable)
			}
			if !applied {
				a.check(tx.Rollback())
			}
		}
	})
}

package replicated

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

type registerMember struct {
	disk    *memory.DB
	running atomic.Pointer[Register]
	cutOff  atomic.Bool
}

type registerGroup struct {
	t       *testing.T
	members map[string]*registerMember
}

func newRegisterGroup(t *testing.T) registerGroup {
	g := registerGroup{t, map[string]*registerMember{"a": {}, "b": {}, "c": {}}}
	for id, m := range g.members {
		m.disk = memory.New(memory.Options{})
		g.start(id)
		t.Cleanup(func() { m.running.Load().Close() })
	}
	return g
}

func (g registerGroup) start(id string) {
	m := g.members[id]
	r, err := StartRegister(RegisterConfig{Self: id, Members: []string{"a", "b", "c"}, Store: m.disk, Prefix: []byte("p"), Timeout: time.Second,
		Send: func(ctx context.Context, to string, request Message) (Message, error) {
			peer := g.members[to].running.Load()
			if !pause(ctx, 10*time.Millisecond) || peer == nil || m.cutOff.Load() || g.members[to].cutOff.Load() {
				return Message{}, errUnreachable
			}
			return peer.Receive(ctx, request)
		}})
	must(g.t, err)
	m.running.Store(r)
}

// crash restarts a member with what it has synced.
func (g registerGroup) crash(id string) {
	m := g.members[id]
	m.running.Load().Close()
	m.disk = m.disk.Crash(func(int) int { return 0 })
	g.start(id)
}

// swap tries until a leader answers.
func (g registerGroup) swap(version uint64, value string) Versioned {
	for range 600 {
		for _, m := range g.members {
			ctx, cancel := context.WithTimeout(g.t.Context(), time.Second)
			now, err := m.running.Load().Swap(ctx, "key", Versioned{version, []byte(strconv.Quote(value))})
			if cancel(); err == nil {
				return now
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	g.t.Error("no leader answers")
	return Versioned{Version: version + 1}
}

func TestRegisterGivesEachVersionOneValue(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			g, random := newRegisterGroup(t), rand.New(rand.NewPCG(seed, 0))
			var values sync.Map
			var clients sync.WaitGroup
			var done atomic.Bool
			for client := range 3 {
				clients.Go(func() {
					for version := uint64(0); !done.Load(); time.Sleep(200 * time.Millisecond) {
						now := g.swap(version, fmt.Sprint(client, "/", version))
						if first, _ := values.LoadOrStore(now.Version, string(now.Value)); first != string(now.Value) || now.Version <= version {
							t.Errorf("seed %d: version %d after %d has %s, and had %s", seed, now.Version, version, now.Value, first)
						}
						version = now.Version
					}
				})
			}
			for range 20 {
				id := string(rune('a' + random.IntN(3)))
				switch m := g.members[id]; random.IntN(3) {
				case 0:
					m.cutOff.Store(true)
				case 1:
					m.disk.FailAt(m.disk.Operations()+int64(random.IntN(8)), memory.FailedSync)
				}
				time.Sleep(4 * time.Second)
				g.members[id].cutOff.Store(false)
				g.crash(id)
			}
			done.Store(true)
			clients.Wait()
			if _, advanced := values.Load(uint64(20)); !advanced {
				t.Errorf("seed %d: fewer than 20 swaps have succeeded", seed)
			}
		})
	}
}

func TestRegisterTrimsItsLogAndCopiesItsRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newRegisterGroup(t)
		g.members["c"].cutOff.Store(true)
		const swaps = 2*entriesPerSnapshot + 100
		for version := range uint64(swaps) {
			g.swap(version, "kept")
		}
		time.Sleep(5 * time.Minute)
		if first, err := (entryStore{g.members["a"].disk, []byte("p")}).FirstIndex(); err != nil || first < entriesPerSnapshot {
			t.Errorf("the log begins at %d: %v", first, err)
		}
		g.members["c"].cutOff.Store(false)
		time.Sleep(time.Minute)
		for id, m := range g.members {
			g.crash(id)
			time.Sleep(20 * time.Second)
			if got := m.running.Load().records.get("key"); got.Version != swaps || string(got.Value) != `"kept"` {
				t.Errorf("%s has version %d: %s", id, got.Version, got.Value)
			}
		}
	})
}

func TestRegisterReadsSnapshotOfFormat1(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disk := memory.New(memory.Options{})
		kvtest.Put(t, disk, "ps", `{"version":1,"meta":{"Version":1,"ID":"2-9","Index":9,"Term":2,`+
			`"Configuration":{"Servers":[{"Suffrage":0,"ID":"a","Address":"a"}]},"ConfigurationIndex":1},"records":{"key":{"version":7,"value":"old"}}}`)
		r, err := StartRegister(RegisterConfig{Self: "a", Members: []string{"a"}, Store: disk, Prefix: []byte("p"), Timeout: time.Second})
		must(t, err)
		defer r.Close()
		if got := r.records.get("key"); got.Version != 7 || string(got.Value) != `"old"` {
			t.Errorf("it has version %d: %s", got.Version, got.Value)
		}
	})
}

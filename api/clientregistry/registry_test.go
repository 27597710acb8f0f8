package clientregistry

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCall returns a call in a fabric that has one location, or two if shared is set.
func newCall(t *testing.T, shared bool) *api.Call {
	t.Helper()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	must(t, err)
	t.Cleanup(func() { must(t, f.Close()) })
	must(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "demo/test", Name: "fra"}))
	if shared {
		must(t, f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}))
	}
	return &api.Call{Fabric: f}
}

// lateClock is the clock of a location that is behind.
type lateClock struct {
	env.Clock
	lag time.Duration
}

func (c lateClock) WallMs() int64 { return c.Clock.WallMs() - c.lag.Milliseconds() }

func newRegistry(t *testing.T, late time.Duration) *Registry {
	r := New(lateClock{env.RealClock(), late}, slog.New(slog.DiscardHandler))
	t.Cleanup(r.Close)
	return r
}

// register records a new connection of an MQTT client, waits for the write, and returns the timestamp of the connection.
func register(r *Registry, c *api.Call, client string) int64 {
	defer r.Flush(c)
	return r.Register(c, client)
}

func TestLaterConnectionWinsDespiteClocks(t *testing.T) {
	t.Parallel()
	c, exact, late := newCall(t, true), newRegistry(t, 0), newRegistry(t, time.Hour)
	first, second := register(exact, c, "a"), register(late, c, "a")
	if got := exact.Latest(c, "a"); second <= first || got != second || exact.Latest(c, "b") != 0 {
		t.Errorf("the connections are at %d and %d, and the latest is %d", first, second, got)
	}
}

func TestOneMemberNeedsNoRecords(t *testing.T) {
	t.Parallel()
	c := newCall(t, false)
	at := register(newRegistry(t, 0), c, "a")
	if _, created := c.Fabric.Collection(reserved.MQTTClients); created || at == 0 {
		t.Errorf("the connection is at %d; the collection was created: %v", at, created)
	}
}

func TestRecordsExpire(t *testing.T) {
	t.Parallel()
	c := newCall(t, true)
	for late, kept := range map[time.Duration]bool{Retention - time.Hour: true, Retention + time.Hour: false} {
		r := newRegistry(t, late)
		if register(r, c, late.String()); (r.Latest(c, late.String()) > 0) != kept {
			t.Errorf("a record from %s ago is kept: %v", late, !kept)
		}
	}
}

// A full registry still updates the clients that it has, drops new ones, and logs one warning.
func TestFullRegistryKeepsItsClients(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	c, r := newCall(t, true), newRegistry(t, 0)
	r.maxRecords, r.log = 2, slog.New(slog.NewTextHandler(&log, nil))
	for _, client := range []string{"a", "b", "c"} {
		register(r, c, client)
	}
	if again := register(r, c, "a"); r.Latest(c, "a") != again || r.Latest(c, "b") == 0 || r.Latest(c, "c") != 0 {
		t.Errorf("the records are %d, %d and %d", r.Latest(c, "a"), r.Latest(c, "b"), r.Latest(c, "c"))
	}
	if strings.Count(log.String(), "too many records") != 1 {
		t.Errorf("the log has %q", log.String())
	}
}

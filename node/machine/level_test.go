package machine

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// startLink answers the polls of other machines with a level, and accepts Raft streams. Unless tellsLevel, its hellos are those of 0.4.0.
func startLink(t *testing.T, identity *mesh.Identity, level uint32, tellsLevel bool) *link {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Address: port.Addr().String(), Env: env.Real(), FS: disk.Memory(), Log: slog.New(slog.DiscardHandler), Identity: identity,
		Listeners: Listeners{Machines: port}, About: About{Level: level}}
	s, ofLink := newState(&cfg), cfg
	if !tellsLevel {
		ofLink.About.Level = 0
	}
	l := newLink(&ofLink, s)
	control := &http.Server{Handler: controlCall(s, func(context.Context, any) error { return nil })}
	polls := l.listen(controlStream)
	l.listen(raftStream)
	var work sync.WaitGroup
	work.Go(func() { _ = control.Serve(polls) })
	work.Go(func() { acceptAll(t.Context(), cfg.Env.Clock, port, l.accept) })
	t.Cleanup(func() {
		_, _ = control.Close(), port.Close()
		work.Wait()
	})
	return l
}

func TestMachineBeforeTheOldestReleaseIsRefused(t *testing.T) {
	t.Parallel()
	const advice = "upgrade it to 0.4.0 first"
	authority, err := mesh.NewKeyAuthority("a-key-for-all-of-them")
	if err != nil {
		t.Fatal(err)
	}
	identity, err := authority.Identity("fra")
	if err != nil {
		t.Fatal(err)
	}
	for level, refused := range map[uint32]bool{28: true, feature.Oldest: false} {
		for _, upgradedDials := range []bool{true, false} {
			upgraded, older := startLink(t, identity, feature.Current, true), startLink(t, identity, level, false)
			older.levels.Store(upgraded.cfg.Address, uint32(feature.Current)) // an older release polls nobody before a stream
			from, to := older, upgraded
			if upgradedDials {
				from, to = to, from
			}
			conn, err := from.dial(t.Context(), replicated.Member{Address: to.cfg.Address}, hello{Kind: raftStream})
			if err == nil {
				_ = conn.Close()
			}
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), advice) || strings.Contains(upgraded.tooOld.Reason(), advice) != refused {
				t.Errorf("level %d, the upgraded machine dials: %v: %v; its health has %q", level, upgradedDials, err, upgraded.tooOld.Reason())
			}
		}
	}
}

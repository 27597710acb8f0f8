package pipelinerunner_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/stream/partition"
)

var loopback = netip.MustParsePrefix("127.0.0.1/32")

// newNetworkedLocation returns a location whose pipelines may reach the given networks. It runs in real time, because blocking
// on a socket stops the virtual time of synctest.
func newNetworkedLocation(t *testing.T, networks ...netip.Prefix) *location {
	machine, l := env.Real(), &location{t: t, fabric: openFabric(t)}
	users, err := access.Open(access.Config{System: l.fabric, Clock: machine.Clock, Rand: machine.Rand, Home: "demo", CheapHashes: true})
	l.check(err)
	l.streams = partition.Start(partition.Config{Clock: machine.Clock, Rand: machine.Rand})
	l.service = api.New(api.Config{Planet: l, Access: users, Env: machine, Networks: networks, Queries: query.New(query.Config{Clock: machine.Clock, Random: machine.Rand}),
		Delivery: func(_, _ string) (*partition.Coordinator, error) { return l.streams, nil }})
	l.start()
	t.Cleanup(func() {
		if _, deployed := l.fabric.Collection("p-faults"); t.Failed() && deployed {
			t.Logf("the faults are %.300s", l.messages("p-faults"))
		}
		l.stop()
		l.streams.Stop()
		l.service.Close()
		users.Close()
	})
	return l
}

// await waits until a condition holds. got describes the state for a failure.
func (l *location) await(condition func() (got any, holds bool)) {
	l.t.Helper()
	for began := time.Now(); ; l.check(env.Sleep(l.t.Context(), env.RealClock(), 50*time.Millisecond)) {
		got, holds := condition()
		if holds {
			return
		}
		if time.Since(began) > time.Minute {
			l.t.Fatalf("got %.600s; the status is %q, and the faults are %.600s", fmt.Sprint(got), l.info().BlockedReason, l.messages("p-faults"))
		}
	}
}

// awaitMessages waits until a stream has as many messages as want, and checks that each contains the corresponding text.
func (l *location) awaitMessages(name string, want ...string) {
	l.t.Helper()
	l.await(func() (any, bool) { got := l.messages(name); return got, len(got) >= len(want) })
	if got := l.messages(name); !slices.EqualFunc(got, want, strings.Contains) {
		l.t.Fatalf("%s has %.300s, want %s", name, got, want)
	}
}

// awaitStatus waits until the pipeline's BlockedReason contains want. An empty want waits for an empty reason.
func (l *location) awaitStatus(want string) {
	l.t.Helper()
	l.await(func() (any, bool) {
		got := l.info().BlockedReason
		return got, got == want || want != "" && strings.Contains(got, want)
	})
}

package settest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// erasureStorm rearranges a location of three sets, of which b has three machines.
type erasureStorm struct {
	erasureShop
	random *rand.Rand
}

func (s erasureStorm) pick(choices ...string) string { return choices[s.random.IntN(len(choices))] }

// disturb takes one random step. The location may refuse it, as when the scope is already moving.
func (s erasureStorm) disturb() {
	scope, set, machine := s.pick("shop.eu", "shop.eu", "shop"), s.pick("a", "b", "b", "c"), s.pick("b1", "b2", "b3")
	send := func(format string, args ...any) {
		request := fmt.Sprintf(format, args...)
		_, err := s.Try("fra/a1", "shop", request, "Selvedge-Deadline: 5s")
		s.Logf("%s: %v", request, err)
	}
	switch s.pick("move", "move", "move", "cancel", "delegate", "drain", "restart") {
	case "move":
		ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
		defer cancel()
		s.Logf("move %s to %s: %v", scope, set, s.Fixture.Owner("fra").MoveToSet(ctx, tenant, scope, set, true))
	case "cancel":
		send(`POST /sets/%s/fabrics {"fabric": %q, "force": true}`, set, scope)
		send("DELETE /sets/%s/moves/%s", set, scope)
	case "delegate":
		send(`POST /machines/%s/fabrics {"fabric": %q, "force": true}`, machine, scope)
	case "drain":
		for _, name := range []string{machine, s.pick("b1", "b2", "b3")} {
			send("POST /machines/%s/drain", name)
			send("PUT /machines/%s", name)
		}
	case "restart":
		name := "fra/" + s.pick(machine, machine, "c1")
		s.Logf("restart %s", name)
		s.Stop(name)
		s.Start(name)
	}
}

// searchAtReceipt erases a subject, and searches all disks as soon as the receipt is complete.
func (s erasureStorm) searchAtReceipt(ctx context.Context, name string) error {
	for {
		reply, err := s.Try("fra/a1", "shop", erasureOf("eu:"+name))
		if err == nil && field(reply, "result", "complete").Bool() {
			s.Logf("the receipt of %s is complete", name)
			return s.checkFiles("", name, false)
		}
		if env.Sleep(ctx, env.RealClock(), 25*time.Millisecond) != nil {
			return fmt.Errorf("the receipt of %s stays open: %s, %v", name, reply, err)
		}
	}
}

func (s erasureStorm) eraseDuringSteps(name string, steps int) {
	s.insert(name)
	s.await(fmt.Sprintf(`POST /streams/chat/messages [{"key": "eu:%s", "value": {"text": "from %[1]s"}}]`, name))
	s.Eventually(func() error {
		if s.checkFiles("", name, false) == nil {
			return fmt.Errorf("the search does not find %s before its erasure", name)
		}
		return nil
	})
	s.disturb()
	ctx, cancel := context.WithTimeout(s.Context(), 3*patience)
	var erasing sync.WaitGroup
	defer erasing.Wait()
	defer cancel()
	erasing.Go(func() {
		if err := s.searchAtReceipt(ctx, name); err != nil {
			s.Error(err)
		}
	})
	for range steps {
		s.disturb()
	}
	erasing.Wait()
}

func TestReceiptLeavesNoBytesWhileScopesMoveAndOwnersChange(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](1, 40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := erasureStorm{newErasureShop(testplanet.New(t, "fra/a1"), "eu"), rand.New(rand.NewPCG(seed, 0))}
				s.Add("fra/b1", "fra/b2", "fra/b3", "fra/c1")
				s.await(`POST /streams/chat?global=true {"placement": {"by": "_key"}}`)
				s.Move("shop.eu", "fra/b")
				for round := range testsize.Of(1, 4) {
					// A purge of the parent comes last, because it rewrites files that the region's own purge might miss.
					if round == 2 {
						s.await(`POST /collection {"name": "mails", "acrossRegions": true, "materialized": "FOR p IN people COLLECT m = p.mail RETURN {m}"}`)
					}
					s.eraseDuringSteps(fmt.Sprint("canary-of-round-", round), 3)
				}
			})
		})
	}
}

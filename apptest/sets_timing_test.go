package apptest

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

var (
	capacityRounds  = flag.Int("capacity.rounds", 3, "the rounds of BenchmarkCapacity and BenchmarkSetMove")
	capacityRows    = flag.Int64("capacity.rows", 200_000, "the inserts of each layout in a round")
	capacityBase    = flag.String("capacity.base", "", "the binary of a version before replica sets")
	capacityLayouts = flag.String("capacity.layouts", "", "a regular expression that selects layouts")
)

const connectionsPerSet = 32

type capacityLayout struct {
	name, binary   string
	sets, machines int
	routed         bool
}

// BenchmarkCapacity gives the same inserts to locations of different shapes. docs/internals/measurements.md defines the figures.
func BenchmarkCapacity(b *testing.B) {
	for range *capacityRounds {
		for _, layouts := range [][]capacityLayout{
			// The two versions run at the same time, because the speed of a host drifts by more than they may differ.
			{{"version-before", *capacityBase, 1, 1, true}, {"version-now", built, 1, 1, true}},
			{{"1x1", built, 1, 1, true}}, {{"4x1", built, 4, 1, true}}, {{"4x1-anywhere", built, 4, 1, false}},
			{{"1x3", built, 1, 3, true}}, {{"2x3", built, 2, 3, true}},
		} {
			if layouts[0].binary != "" && regexp.MustCompile(*capacityLayouts).MatchString(layouts[0].name) {
				measureTogether(b, layouts)
			}
		}
	}
}

func measureTogether(b *testing.B, layouts []capacityLayout) {
	var locations []*setLocation
	for _, layout := range layouts {
		l := newSetLocation(b, layout.binary, layout.machines, "SELVEDGE_MACHINE_TIMEOUT=2s", "SELVEDGE_MACHINE_BALANCE=false")
		l.addSets(layout.sets)
		l.createShop(16)
		locations = append(locations, l)
	}
	var running sync.WaitGroup
	for i, l := range locations {
		running.Go(func() {
			seconds := l.measureInserts(layouts[i].routed)
			b.Logf("%s: %.2f", layouts[i].name, seconds)
			fmt.Println(jsonText(object{"name": layouts[i].name, "figures": object{"seconds": slices.Max(seconds), "mib": l.largestStore()}}))
		})
	}
	running.Wait()
}

// processorTime returns the seconds that each machine uses during some work, and how long that takes.
func (l *setLocation) processorTime(work func()) (seconds []float64, elapsed float64) {
	seconds, began := make([]float64, len(l.processes)), time.Now()
	add := func(sign float64) {
		for i, p := range l.processes {
			spent, _ := env.ProcessorTimeOf(p.cmd.Process.Pid)
			seconds[i] += sign * spent.Seconds()
		}
	}
	add(-1)
	work()
	add(1)
	return seconds, time.Since(began).Seconds()
}

// idleShares returns the share of a core that each idle machine uses. It first waits until the sets have deleted the shards that they have passed on.
func (l *setLocation) idleShares() (shares []float64) {
	wait(2 * time.Second)
	until(l.t, "the machines are idle", func() string {
		var elapsed float64
		shares, elapsed = l.processorTime(func() { wait(2 * time.Second) })
		for i := range shares {
			shares[i] /= elapsed
		}
		if slices.Max(shares) > 0.08 {
			return fmt.Sprintf("%.3f", shares)
		}
		return ""
	})
	l.t.Logf("idle: %.3f", shares)
	return shares
}

// measureInserts returns the processor time of each machine, less what it uses while idle. It then checks the count after a kill.
func (l *setLocation) measureInserts(routed bool) []float64 {
	var clients []*client.Client
	for owner := 0; owner < len(l.ports); owner += l.perSet {
		c := l.client(owner, client.Config{Regional: routed, DisableMultiplexing: true, Sessionless: true, Retries: -1, HTTP: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connectionsPerSet}}})
		_, err := c.Count(l.t.Context(), "c")
		must(l.t, err)
		clients = append(clients, c)
	}
	idle := l.idleShares()
	seconds, elapsed := l.processorTime(func() {
		var last atomic.Int64
		var writers sync.WaitGroup
		for i := range connectionsPerSet * len(clients) {
			writers.Go(func() {
				for number := last.Add(1); number <= *capacityRows; number = last.Add(1) {
					if _, err := clients[i%len(clients)].Insert(l.t.Context(), "c", randomRow(number, 600), client.WriteOptions{}); err != nil {
						l.t.Error(err)
						return
					}
				}
			})
		}
		writers.Wait()
	})
	for i := range seconds {
		seconds[i] -= idle[i] * elapsed
	}
	l.crash(l.all()...)
	if count, err := l.client(0, client.Config{}).Count(l.t.Context(), "c"); err != nil || count != *capacityRows {
		l.t.Fatalf("%d rows after a kill: %v", count, err)
	}
	return seconds
}

// largestStore ends the location, and returns the MiB of the largest store after a compaction.
func (l *setLocation) largestStore() (mib float64) {
	for _, p := range l.processes {
		p.kill()
	}
	for i := range l.processes {
		db, err := pebble.Open(l.data(i), pebble.Options{})
		must(l.t, err)
		must(l.t, db.Compact([]byte{0}, []byte{0xff}))
		bytes, err := db.Size([]byte{0}, []byte{0xff})
		must(l.t, errors.Join(err, db.Close(), os.RemoveAll(l.data(i))))
		mib = max(mib, float64(bytes)/(1<<20))
	}
	return mib
}

// BenchmarkSetMove moves a fabric of 1 GiB back and forth, while a client of each set writes to it.
func BenchmarkSetMove(b *testing.B) {
	l := newSetLocation(b, built, 1, "SELVEDGE_MACHINE_TIMEOUT=2s", "SELVEDGE_LIMITS_HISTORY_SIZE=1MiB")
	l.addSets(2)
	l.createShop(0)
	clients := []*client.Client{l.client(0, client.Config{Retries: -1}), l.client(1, client.Config{Retries: -1})}
	var rows atomic.Int64
	at := l.servingSets()["shop"]
	for rows.Load()*largeRowBytes < 1<<30 {
		must(b, insertLargeRows(b, clients[at], &rows, 64))
	}
	for range *capacityRounds {
		wait(10 * time.Second) // the last source deletes its copy
		var longest [2]time.Duration
		stop := keepDoing(b, l.all(), func(i int) error {
			began := time.Now()
			_, err := clients[i].Insert(b.Context(), "c", randomRow(rows.Add(1), 600), client.WriteOptions{})
			longest[i] = max(longest[i], time.Since(began))
			return err
		})
		began := time.Now()
		at = 1 - at
		l.beginMove("shop", at)
		l.awaitMove("shop", at)
		stop()
		if count, err := clients[at].Count(b.Context(), "c"); err != nil || count != rows.Load() {
			b.Fatalf("%d of %d rows: %v", count, rows.Load(), err)
		}
		fmt.Println(jsonText(object{"name": "set-move", "figures": object{"seconds": time.Since(began).Seconds(), "pauseMs": slices.Max(longest[:]).Milliseconds()}}))
	}
}

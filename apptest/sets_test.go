package apptest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// keepDoing repeats work on a goroutine for each machine, until stop.
func keepDoing(t testing.TB, machines []int, work func(machine int) error) (stop func()) {
	var stopped atomic.Bool
	var workers sync.WaitGroup
	for _, i := range machines {
		workers.Go(func() {
			for ; !stopped.Load(); wait(10 * time.Millisecond) {
				if err := work(i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	stop = func() {
		stopped.Store(true)
		workers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func TestIncrementsSurviveAKillAtEachStepOfAMove(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	steps := t.TempDir()
	l := newSetLocation(t, built, 1, "SELVEDGE_TEST_DISK=strict", "SELVEDGE_TEST_MOVE="+steps)
	l.addSets(3)
	l.createShop(3)
	l.post("shop", "/collection", object{"name": "global"})
	var rows [2]struct {
		Key string `json:"_key"`
	}
	collections := []string{"global", "c"}
	for i, name := range collections {
		l.post("shop", "/document/"+name, object{"_key": "k", "n": 0}).decode(&rows[i])
	}
	var rounds atomic.Int64
	stop := keepDoing(t, l.all(), func(machine int) error {
		round := rounds.Add(1)
		for i, name := range collections {
			var reply restReply
			c := l.rest(machine, "shop").with("Idempotency-Key", fmt.Sprint(name, round))
			query := object{"query": fmt.Sprintf("FOR d IN %s FILTER d._key == '%s' UPDATE d WITH {n: d.n + 1} IN %[1]s", name, rows[i].Key)}
			if !eventually(func() bool { reply = c.send("POST", "/cursor", query); return reply.ok() }) {
				return fmt.Errorf("an increment of %s: %s", name, reply)
			}
		}
		return nil
	})

	paused := filepath.Join(steps, "paused")
	for _, scope := range []string{"shop", "shop." + rows[1].Key[:5]} {
		from := l.servingSets()[scope]
		for _, step := range []string{"copying", "closed", "handed-over", "applied", "serving"} {
			for victim := range 2 { // the source, then the target
				to := (from + 1) % 3
				must(t, os.WriteFile(filepath.Join(steps, step), nil, 0o600))
				l.beginMove(scope, to)
				until(t, "the move reaches the step "+step, func() string {
					_, err := os.Stat(paused)
					return describeMismatch(nil, nil, err)
				})
				l.processes[(from+victim)%3].kill()
				must(t, os.Remove(paused))
				l.launch((from + victim) % 3)
				l.awaitMove(scope, to)
				from = to
			}
		}
	}
	stop()
	l.crash(l.all()...)
	for _, machine := range l.all() {
		var counts []int64
		err := l.client(machine, client.Config{}).QueryAll(t.Context(), client.Query{Text: "FOR a IN global FOR b IN c FOR n IN [a.n, b.n] RETURN n"}, &counts)
		if wrong := describeMismatch(counts, []int64{rounds.Load(), rounds.Load()}, err); wrong != "" || rounds.Load() < 20 {
			t.Errorf("machine %d, after %d increments: %s", machine, rounds.Load(), wrong)
		}
	}
}

const largeRowBytes = 16 << 10

// insertLargeRows adds rows with the next numbers.
func insertLargeRows(t testing.TB, c *client.Client, last *atomic.Int64, count int) error {
	rows := make([]map[string]string, count)
	for i := range rows {
		rows[i] = randomRow(last.Add(1), largeRowBytes)
	}
	items, err := c.InsertMany(t.Context(), "c", rows, client.WriteOptions{})
	for _, item := range items {
		if item.Err != nil {
			return item.Err
		}
	}
	return err
}

// The full size stores 2 GiB on disks of 1 GiB. The short one takes the same steps with a sixteenth of the rows.
func TestLocationOutgrowsItsDisks(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	total := testsize.Of[int64](128<<20, 2<<30)
	l := newSetLocation(t, built, 1, fmt.Sprintf("SELVEDGE_TEST_DISK=limited=%d:DATA", 1<<30), "SELVEDGE_MACHINE_TIMEOUT=2s",
		"SELVEDGE_LIMITS_DISK_RESERVE=32MiB", "SELVEDGE_LIMITS_MEMTABLE=4MiB", "SELVEDGE_LIMITS_HISTORY_SIZE=1MiB")
	l.addSets(1)
	l.createShop(16)
	c := l.client(0, client.Config{Retries: -1})
	var rows atomic.Int64
	fillTo := func(bytes int64) {
		for rows.Load()*largeRowBytes < bytes {
			must(t, insertLargeRows(t, c, &rows, 64))
		}
		for _, i := range l.all() {
			t.Logf("%d MiB of rows: set %s has %d MiB", rows.Load()*largeRowBytes>>20, setName(i), disk.FolderBytes(l.data(i))>>20)
		}
	}
	for sets := range int64(3) {
		fillTo((sets + 1) * total / 6)
		stop := keepDoing(t, []int{0}, func(int) error { return insertLargeRows(t, c, &rows, 1) })
		l.addSets(1)
		code, output := command(t, l.folder, nil, "machine", "rebalance", "--url", url(l.ports[0]), "--api-key", apiKey)
		if code != 0 {
			t.Fatal(output)
		}
		t.Log(output)
		stop()
	}
	fillTo(total)
	var shards [4]int
	for scope, set := range l.servingSets() {
		shards[set] += strings.Count(scope, ".")
	}
	if t.Log("shards of each set:", shards); slices.Min(shards[:]) == 0 {
		t.Error("a set has no shard")
	}

	l.crash(l.all()...)
	c = l.client(3, client.Config{})
	var sums []int64
	must(t, c.QueryAll(t.Context(), client.Query{Text: "FOR d IN c COLLECT AGGREGATE n = SUM(LENGTH(d.text)) RETURN n"}, &sums))
	if wrong := describeMismatch(sums, []int64{rows.Load() * largeRowBytes}, nil); wrong != "" {
		t.Error(wrong)
	}
	for number := int64(1); number <= rows.Load(); number += 97 {
		var got struct{ Text string }
		want := randomRow(number, largeRowBytes)
		if _, err := c.Get(t.Context(), "c", want["_key"], &got); err != nil || got.Text != want["text"] {
			t.Fatalf("row %d differs: %v", number, err)
		}
	}
}

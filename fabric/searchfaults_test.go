package fabric_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// killingStore kills its process at the next batch once it is armed.
type killingStore struct {
	kv.DB
	armed atomic.Bool
	stage int // 0: before the batch is applied; 1: before it is durable; 2: afterwards
}

func (s *killingStore) Apply(b kv.Batch) (kv.Pending, error) {
	if !s.armed.Load() {
		return s.DB.Apply(b)
	}
	if s.stage > 0 {
		if pending, err := s.DB.Apply(b); err == nil && s.stage == 2 {
			_ = pending.Wait()
		}
	}
	self, _ := os.FindProcess(os.Getpid())
	_ = self.Kill()
	select {}
}

// Each child process checks what the last one has left, writes, and gets SIGKILL while it stores a round.
func TestKillInAMergeRound(t *testing.T) {
	t.Parallel()
	if life, folder, isChild := strings.Cut(os.Getenv("SELVEDGE_TEST_MERGER"), " "); isChild {
		n, _ := strconv.Atoi(life)
		mergeUntilKilled(t, folder, n)
		return
	}
	folder := t.TempDir()
	for life := range testsize.Of(7, 40) {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), fmt.Sprint("SELVEDGE_TEST_MERGER=", life, " ", folder))
		if out, err := child.CombinedOutput(); err == nil || err.Error() != "signal: killed" {
			t.Fatalf("process %d: %v\n%s", life, err, out)
		}
	}
}

func mergeUntilKilled(t *testing.T, folder string, life int) {
	const documents = 100 // of which the next batch overwrites half
	db, err := pebble.Open(folder, pebble.Options{})
	noError(t, err)
	store := &killingStore{DB: db, stage: life % 3}
	var f *fabric.Fabric
	if life == 0 {
		f = openOn(t, store, fabric.Limits{})
		create(t, f, "docs", nil)
		for _, spec := range searchSpecs(t) {
			_, _, err := f.CreateIndex(t.Context(), "docs", spec)
			noError(t, err)
		}
	} else {
		f, err = fabric.Open(fabric.Config{Name: "test", DB: store, Env: env.Real(), Options: fabric.Options{Number: 1}})
		noError(t, err)
	}
	pass := fabric.HoldSearchRounds(t.Context(), f)
	for batch := 2 * life; batch < 2*life+2; batch++ {
		v := f.View()
		c, _ := v.Collection("docs")
		for i := range c.Indexes {
			checkSearchIndex(t, v, "after the kill", c, &c.Indexes[i])
		}
		if found := len(searchPrefix(t, v, fmt.Sprintf("w%03d", batch-1), nil)); batch > 0 && found != documents {
			t.Fatalf("the search finds %d of %d acknowledged documents", found, documents)
		}
		noError(t, v.Close())
		var writes []fabric.Write
		for i := range documents {
			writes = append(writes, write(t, fabric.Upsert, "docs", fmt.Sprint(batch*documents/2+i), fmt.Sprintf(`{"text":"w%03d tea","v":[%[1]d,%d]}`, batch, i)))
		}
		commit(t, f, writes...)
		store.armed.Store(batch%2 == 1)
		pass()
	}
}

func TestCommitsWaitWhileASearchIndexIsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := searchableFabric(t)
		create(t, f, "other", nil)
		pass, written := fabric.HoldSearchRounds(t.Context(), f), 0
		insert := func(collection, doc string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			written++
			_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{put(t, collection, fmt.Sprint(written), doc)}})
			return err
		}
		for i := range 100 { // the large documents fill the first round
			padding := ""
			if i < 32 {
				padding = strings.Repeat("x", 1<<19)
			}
			noError(t, insert("docs", `{"text":"tea","padding":"`+padding+`"}`))
		}
		pass()
		var err error
		for err == nil && written < 132 {
			err = insert("docs", `{"text":"tea"}`)
		}
		if err == nil || !strings.Contains(err.Error(), "faster than they are indexed") {
			t.Fatalf("as many documents were admitted as the round has merged: %v", err)
		}
		noError(t, insert("other", `{}`))
		waiting := make(chan error)
		go func() { waiting <- insert("docs", `{"text":"tea"}`) }()
		synctest.Wait()
		pass()
		noError(t, <-waiting)
	})
}

// Releases without search indexes read the versions 1 and 2 of the head.
func TestHeadKeepsOlderReleasesFromSearchIndexes(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{false, true} {
		a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
		expectRefusal := func(r *replica, want bool) {
			t.Helper()
			if head, _, err := r.db.Get(layout.NewKeys(3).State(layout.StateHead)); err != nil || (head[0] > 2) != want {
				t.Errorf("local %t: the head of %s is %x, %v", local, r.name, head, err)
			}
		}
		a.found()
		a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2, Local: local}, nil))
		expectRefusal(a, false)
		a.mustSchema(fabric.CreateIndex("docs", searchSpecs(t)[0], &fabric.Index{}))
		expectRefusal(a, true)
		a.crash()
		a.join(b)
		expectRefusal(a, true)
		expectRefusal(b, !local)
		a.mustSchema(fabric.DropIndex("docs", "words", &fabric.Index{}))
		expectRefusal(a, false)
	}
}

// An int8 vector is no text that a canary could find. So two regions erase different vectors, and must then store the same.
func TestPurgeLeavesNothingOfAVector(t *testing.T) {
	t.Parallel()
	var before, after []string
	for _, vector := range []string{"[7,9]", "[-40,3]"} {
		g := newPurgeRegion(t, true)
		for i := range 10 {
			g.a.must(put(t, "people", fmt.Sprint("eu:kept:", i), fmt.Sprintf(`{"v":[1,%d],"credit":0}`, i)))
		}
		g.a.must(put(t, "people", "eu:canary:1", `{"v":`+vector+`,"credit":0}`))
		g.a.mustSchema(fabric.CreateIndex("people", searchSpecs(t)[1], &fabric.Index{}))
		g.advanceTime(1)
		g.closeSubject()
		g.advanceTime(1)
		g.removeDocuments()
		g.advanceTime(1)
		before = append(before, g.a.indexValues())
		g.expectPurged(g.a)
		after = append(after, g.a.indexValues())
	}
	if before[0] == before[1] || after[0] != after[1] {
		t.Errorf("the indexes must differ only before the purge:\n%x\n%x", before, after)
	}
}

func (r *replica) indexValues() string {
	space := layout.NewKeys(3).Space(nil, layout.Indexes)
	it, err := r.db.Scan(space, layout.End(space))
	noError(r.t, err)
	var values []byte
	for it.Next() {
		values = append(values, it.Value()...)
	}
	noError(r.t, it.Close())
	return string(values)
}

package fabric_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestSnapshotOfARegionHasItsHistory(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		region string
		level  uint32
		want   string
	}{{"eu", feature.Repairs, "[docs/b]"}, {"eu", feature.Oldest, "gone"}, {"", feature.Repairs, "gone"}} {
		config := fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
			Scope: fabric.Scope{Region: c.region}, Feature: func() uint32 { return c.level }}
		from, err := fabric.Open(config)
		must(err)
		must(from.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
		var token fabric.Token
		for _, name := range []string{"docs", "own"} {
			_, err = from.CreateCollection(t.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Local: name == "own"}, nil)
			must(err)
		}
		for _, id := range []string{"docs/a", "own/x", "docs/b"} {
			collection, key, _ := strings.Cut(id, "/")
			_, err = from.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, key, value.Object())}})
			if must(err); key == "a" {
				now, _ := fabric.ParseToken("now")
				feed, err := from.Changes(now, "")
				must(err)
				token = feed.Opened()
			}
		}
		snapshot, err := from.OpenSnapshot(t.Context())
		must(err)
		chunk, last, err := snapshot.Chunk(0)
		must(err)
		if hasStart := strings.Contains(string(chunk), "\x02sH"); hasStart == (c.want == "gone") {
			t.Errorf("%+v: the chunk has the start of a history: %t", c, hasStart)
		}
		config.DB = memory.New(memory.Options{})
		_, err = fabric.Install(config.DB, 1, fabric.SnapshotMark{ID: snapshot.ID()}, chunk, last, snapshot.Vector(), 1)
		must(err)
		must(snapshot.Close())
		must(from.Close())

		to, err := fabric.Open(config)
		must(err)
		if got := changesAfter(to, token); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
		must(to.Close())
	}
}

func changesAfter(f *fabric.Fabric, token fabric.Token) string {
	var ids []string
	feed, err := f.Changes(token, "")
	for found := true; found && err == nil; {
		var m fabric.Message
		m, found, err = feed.Poll()
		for _, c := range m.Changes {
			ids = append(ids, c.Collection+"/"+c.Key)
		}
	}
	switch {
	case fabric.CodeOf(err) == fabric.HistoryGone:
		return "gone"
	case err != nil:
		return err.Error()
	}
	return fmt.Sprint(ids)
}

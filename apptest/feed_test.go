package apptest

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestCopyOfWhatHasExpired merges an older patch into a document whose expiry the change feed has already reported. A copy
// built from the feed must not regain the document.
func TestCopyOfWhatHasExpired(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port, ctx := testport.Take(t, 2), t.Context()
	dev(t, t.TempDir(), port, "--locations", "fra,tok", "--api-key", apiKey, "--wan", "none")
	fra, tok := at(t, port), at(t, port+1)
	must(t, fra.CreateKV(ctx, "c", true))
	feed := fra.Changes(client.FeedConfig{Collection: "c", Since: client.FromStart})
	t.Cleanup(func() { _ = feed.Close() })
	inCopy := map[string]bool{}
	read := func(until func(m client.Message) bool) {
		t.Helper()
		for {
			m, err := feed.Next(ctx)
			must(t, err)
			for _, ch := range m.Changes {
				inCopy[ch.Key] = ch.Type == "write"
			}
			if until(m) {
				return
			}
		}
	}
	insert := func(c *client.Client, key string) {
		t.Helper()
		_, err := c.Insert(ctx, "c", map[string]string{"_key": key}, client.WriteOptions{})
		must(t, err)
	}
	update := func(c *client.Client, patch map[string]int) {
		t.Helper()
		_, err := c.Update(ctx, "c", "k", patch, client.WriteOptions{})
		must(t, err)
	}
	insert(fra, "k")
	until(t, "the document at tok", func() string {
		if _, err := tok.Get(ctx, "c", "k", nil); err != nil {
			return err.Error()
		}
		return ""
	})
	must(t, fra.CutLink(ctx, "fra", "tok"))
	must(t, fra.CutLink(ctx, "tok", "fra"))
	update(tok, map[string]int{"value": 1})
	wait(2 * time.Millisecond) // within one millisecond tok's stamp can be the later one, which keeps the entry alive
	update(fra, map[string]int{"expireAt": 1_700_000_000})
	read(func(m client.Message) bool { return m.Transaction == "" }) // the expiry notice, which belongs to no transaction
	must(t, fra.HealLink(ctx, "fra", "tok"))
	must(t, fra.HealLink(ctx, "tok", "fra"))
	insert(tok, "last")
	read(func(client.Message) bool { return inCopy["last"] })
	if inCopy["k"] {
		t.Error("the copy keeps a document that has expired")
	}
}

package node_test

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// createLocalCollection makes the collection c. It is local, so no other location could repair it.
func createLocalCollection(p *testplanet.Planet, at string) {
	p.Helper()
	_, err := p.Client(at, "").CreateCollection(p.Ctx(), client.CollectionSpec{Name: "c", Local: true})
	p.Must(err)
}

func insertText(p *testplanet.Planet, at, text string) {
	p.Helper()
	_, err := p.Client(at, "").Insert(p.Ctx(), "c", map[string]string{"text": text}, client.WriteOptions{})
	p.Must(err)
}

func wantCount(p *testplanet.Planet, at string, want int64) {
	p.Helper()
	var lengths []int
	err := p.Client(at, "").QueryAll(p.Ctx(), client.Query{Text: "FOR d IN c RETURN LENGTH(d.text)"}, &lengths)
	if err != nil || int64(len(lengths)) != want {
		p.Fatalf("%d documents, want %d: %v", len(lengths), want, err)
	}
}

func wantNoAnswer(p *testplanet.Planet, c *client.Client) {
	p.Helper()
	short, cancel := context.WithTimeout(p.Context(), 200*time.Millisecond)
	defer cancel()
	if n, err := c.Count(short, "c"); err == nil {
		p.Errorf("a machine that is cut off serves %d documents", n)
	}
}

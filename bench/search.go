package bench

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

// searchTexts indexes and searches synthetic texts. Unlike bench/peers/text.sh it needs no corpus, so the release profile can use it.
func searchTexts(l *location, o Options) (Result, error) {
	const statement = "FOR d IN texts SEARCH TOKENS(@q, 'text_en') ALL == d.body SORT BM25(d) DESC LIMIT 10 RETURN d._key"
	r, ctx := Result{Name: "search"}, context.Background()
	c, err := client.New(client.Config{URL: l.node.URL(), APIKey: rootKey})
	if err != nil {
		return r, err
	}
	defer c.CloseIdle()
	if err := insertTexts(ctx, c, o.Documents); err != nil {
		return r, err
	}
	began := time.Now()
	if _, err := c.CreateIndex(ctx, "texts", client.Index{Type: "inverted", Fields: []string{"body"}, Analyzer: "text_en"}); err != nil {
		return r, err
	}
	r.set("build_seconds", time.Since(began).Seconds())
	_, err = closedLoop(o, &r, func(i int64) error {
		var keys []string
		return c.QueryAll(ctx, client.Query{Text: statement, Bind: map[string]any{"q": zipfText(int(i%4096), 1+min(1, int(i%4)))}}, &keys)
	})
	return r, err
}

func insertTexts(ctx context.Context, c *client.Client, count int) error {
	_, err := c.CreateCollection(ctx, client.CollectionSpec{Name: "texts"})
	for from := 0; from < count && err == nil; from += 1000 {
		documents := make([]map[string]string, min(1000, count-from))
		for i := range documents {
			documents[i] = map[string]string{"body": zipfText(from+i, 40)}
		}
		_, err = c.InsertMany(ctx, "texts", documents, client.WriteOptions{})
	}
	return err
}

// zipfText returns the first words of a numbered text. Their frequencies are those of a language without its stop words.
func zipfText(number, length int) string {
	endings := [...]string{"", "s", "ed", "ing", "ation", "ly,", "."}
	ranks, words := rand.NewZipf(rand.New(rand.NewPCG(1, uint64(number))), 1.2, 50, 100_000), make([]string, length)
	for i := range words {
		rank := ranks.Uint64()
		words[i] = "e" + strconv.FormatUint(rank, 36) + endings[rank%uint64(len(endings))]
	}
	return strings.Join(words, " ")
}

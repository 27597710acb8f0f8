package node_test

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

var forwardedFileBytes = flag.Int64("files.forwarded", locationroute.MaxRequest+1, "the size of the file in TestNewcomerForwardsLargeFiles")

func TestConcurrentUploadsThroughACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, `POST /collection {"name":"c"}`, `POST /document/c {"_key":"a"}`)
		contents := map[string]string{"fra": strings.Repeat("f", 500_000), "tok": strings.Repeat("t", 300_000)}
		ids, links := map[string]string{}, map[string]string{}
		for location, content := range contents {
			ids[location] = field(t, sendAll(p, location, "PUT /files/c/a/photo "+content), "id")
			links[location] = field(t, sendAll(p, location, "PUT /files/c/a/"+location+" "+location, "POST /files/c/a/"+location+"/link"), "url")
		}
		p.Network.HealAll()
		awaitWrites(p, "fra", "tok")
		awaitWrites(p, "tok", "fra")
		winner, loser := "fra", "tok"
		if field(t, sendAll(p, "fra", "GET /document/c/a"), "_files", "photo", "id") != ids[winner] {
			winner, loser = loser, winner
		}
		for location := range contents {
			if got := sendAll(p, location, "GET /files/c/a/photo"); got != contents[winner] {
				t.Errorf("%s has %d bytes, which are not the file of %s", location, len(got), winner)
			}
			expectContains(t, sendAll(p, location, "GET /conflicts?collection=c"), ids[loser])
			for maker, link := range links {
				if status, got := sendRequest(t, p.Node(location), "", "GET", link, ""); got != maker {
					t.Errorf("the link of %s at %s: %d %s", maker, location, status, got)
				}
			}
		}
		_, token, _ := strings.Cut(sendAll(p, winner, "GET /why/c/a"), `"restore":"`)
		token, _, _ = strings.Cut(token, `"`)
		if got := sendAll(p, winner, `POST /why/c/a {"restore":"`+token+`"}`, "GET /files/c/a/photo"); got != contents[loser] {
			t.Errorf("the restored file has %d bytes, which are not those of %s", len(got), loser)
		}
	})
}

func TestNewcomerForwardsLargeFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, tok := startWithNewcomer(t, 1, "fra", "tok")
		f, err := p.Node("fra").Fabric("demo", "shop")
		if err != nil {
			t.Fatal(err)
		}
		awaitLevel(t, f)
		transfer := func(method string, body io.Reader, into io.Writer) {
			r, _ := http.NewRequestWithContext(t.Context(), method, tok.to.URL()+"/_fabric/shop/_api/files/c/old/film", body)
			r.Header.Set("Authorization", "apikey "+key)
			reply, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer reply.Body.Close()
			if _, err := io.Copy(into, reply.Body); err != nil || reply.StatusCode >= 300 || reply.Header.Get("X-Gdn-Region") != "fra" {
				t.Fatalf("%s: %s %v, %v", method, reply.Status, into, err)
			}
		}
		sent, received, reply := sha256.New(), sha256.New(), new(strings.Builder)
		transfer("PUT", io.TeeReader(io.LimitReader(rand.NewChaCha8([32]byte{}), *forwardedFileBytes), sent), reply)
		transfer("GET", nil, received)
		expectContains(t, reply.String(), fmt.Sprintf("%x", sent.Sum(nil)))
		expectContains(t, reply.String(), fmt.Sprintf("%x", received.Sum(nil)))
	})
}

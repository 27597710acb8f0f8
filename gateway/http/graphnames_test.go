package http_test

import (
	"bufio"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestGraphDefinitionsDoNotLeakHiddenCollections(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", base+"/graph", `{"name":"pay","edgeDefinitions":[{"collection":"paid","from":["people"],"to":["salaries"]}]}`)
		w.good(202, "POST", base+"/graph", `{"name":"social","edgeDefinitions":[{"collection":"knows","from":["people"],"to":["people"]}]}`)
		for name, rules := range map[string]string{
			"ann": `{"fabric":["read"],"collections":{"salaries":[]}}`,
			"bob": `{"fabric":["read"],"collections":{"*":[],"people":["read"],"knows":["read"]}}`,
		} {
			caller := w.caller(name, rules)
			for _, r := range [][3]string{
				{"GET", "/document/_graphs/pay", ""},
				{"GET", "/export/_graphs", ""},
				{"PUT", "/document/_graphs?onlyget=true", `["pay","social"]`},
				{"POST", "/cursor", `{"query":"FOR g IN _graphs RETURN g"}`},
				{"GET", "/graph", ""},
			} {
				got := w.call(r[0], base+r[1], r[2], caller...)
				if strings.Contains(got.body, "salaries") || !strings.HasSuffix(r[1], "pay") && !strings.Contains(got.body, "knows") {
					t.Errorf("%s, %s: %s", name, r[1], got.body)
				}
			}
			ticket := field(t, w.good(201, "POST", base+"/changes/ticket?collection=_graphs", "", caller...), "ticket").Str()
			feed := getWithoutHeaders(t, "http://"+address+base+"/changes?collection=_graphs&since=start&ticket="+ticket)
			for lines := bufio.NewScanner(feed.Body); lines.Scan() && !strings.Contains(lines.Text(), "knows"); {
				if strings.Contains(lines.Text(), "salaries") {
					t.Errorf("%s, feed: %s", name, lines.Text())
				}
			}
		}
		w.good(200, "GET", base+"/document/_graphs/pay", "", w.caller("eve", `{"fabric":["read"]}`)...)
	})
}

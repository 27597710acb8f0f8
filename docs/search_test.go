package docs_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestSearchGuides runs both guides on one planet, each in the fabric that it declares.
func TestSearchGuides(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	r := startReader(t)
	r.runProject(t, "queries/search.md", "shop", checkShopSearches)
	r.runProject(t, "queries/embeddings.md", "help", func(*testing.T, *client.Client) {})
}

// runProject writes the files of a page and runs its examples. It calls applied after the block that applies the project.
func (r *reader) runProject(t *testing.T, page, fabric string, applied func(*testing.T, *client.Client)) {
	t.Helper()
	s := newStory(t, 1)
	s.port = int(netip.MustParseAddrPort(strings.TrimPrefix(r.urls["fra"], "http://")).Port())
	s.env = append(s.env, "SELVEDGE_URL="+r.urls["fra"])
	r.fabric = fabric
	c, err := client.New(client.Config{URL: r.urls["fra"], APIKey: apiKey, Fabric: fabric})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	for _, b := range blocks(t, page) {
		switch kind, file, _ := strings.Cut(b.kind, " "); {
		case b.kind == "sh server":
			if want := "selvedge dev --edition 2 --locations fra,syd,tok --api-key " + apiKey + "\n"; b.text != want {
				t.Errorf("%s starts %q, but the test runs %q", page, b.text, want)
			}
		case kind == "sh":
			if s.script(t, b); strings.Contains(b.text, "selvedge apply") {
				applied(t, c)
			}
		case kind == "http":
			r.example(t, b, "")
		case kind == "c8ql":
			r.query(t, b, "")
		default:
			if err := os.MkdirAll(filepath.Join(s.folder, filepath.Dir(file)), 0o700); err != nil {
				t.Fatal(err)
			}
			s.config(t, b)
		}
	}
	s.enough(t, 10, 3)
}

// checkShopSearches runs the guide's table of typed texts, and the options, through the Go client.
func checkShopSearches(t *testing.T, c *client.Client) {
	t.Helper()
	check := func(text string, options client.SearchOptions, want string) {
		t.Helper()
		var found []client.Meta
		err := c.Search(t.Context(), "products", text, options, &found)
		var keys []string
		for _, product := range found {
			keys = append(keys, product.Key)
		}
		if got := strings.Join(keys, ", "); err != nil || got != want {
			t.Errorf("%q with %+v finds %q (%v), want %q", text, options, got, err, want)
		}
	}
	table := regexp.MustCompile("(?m)^\\| `(.+)` \\|([a-z, ]+)\\| .+ \\|$").FindAllStringSubmatch(read(t, "queries/search.md"), -1)
	if len(table) < 8 {
		t.Errorf("the table has %d searches: has its form changed?", len(table))
	}
	for _, row := range table {
		check(row[1], client.SearchOptions{}, strings.TrimSpace(row[2]))
	}
	check("pizza", client.SearchOptions{Filter: map[string]any{"tags": "vegan"}}, "flour")
	check("with", client.SearchOptions{}, "coffee, margherita")
	check("with", client.SearchOptions{BoostBy: "sold"}, "margherita, coffee")
	check("", client.SearchOptions{}, "")
	check("pizza", client.SearchOptions{Offset: 1, Limit: 1}, "cutter")
	check("pizza", client.SearchOptions{Limit: 1, Filter: map[string]any{"aisle": "pantry", "maker.country": nil}}, "flour")
}

package apptest

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// shopCluster is three locations, each of which can create the fabric "shop". The tests check that concurrent creations merge.
type shopCluster struct {
	t       *testing.T
	folder  string
	port    int
	wan     string
	names   []string
	process *process
}

func newShopCluster(t *testing.T, wan string) *shopCluster {
	t.Helper()
	f := &shopCluster{t: t, wan: wan, folder: t.TempDir(), names: []string{"fra", "syd", "tok"}}
	f.port = testport.Take(t, len(f.names))
	f.start()
	return f
}

func (f *shopCluster) start() {
	f.process = dev(f.t, f.folder, f.port, "--locations", strings.Join(f.names, ","), "--api-key", apiKey, "--data", "planet", "--wan", f.wan)
}

// root returns a client of a location's system fabric, and shop a client of its fabric "shop".
func (f *shopCluster) root(name string) *client.Client {
	return at(f.t, f.port+slices.Index(f.names, name))
}

func (f *shopCluster) shop(name string) *client.Client { return f.root(name).InFabric("shop") }

// setPartitioned cuts or restores all network links.
func (f *shopCluster) setPartitioned(cut bool) {
	f.t.Helper()
	if !cut {
		must(f.t, f.root("fra").HealAll(f.t.Context()))
		return
	}
	for _, from := range f.names {
		for _, to := range f.names {
			if from != to {
				must(f.t, f.root("fra").CutLink(f.t.Context(), from, to))
			}
		}
	}
}

// cutOff cuts the links of one location.
func (f *shopCluster) cutOff(name string) {
	f.t.Helper()
	for _, other := range f.names {
		if other != name {
			must(f.t, f.root("fra").CutLink(f.t.Context(), name, other))
			must(f.t, f.root("fra").CutLink(f.t.Context(), other, name))
		}
	}
}

type order struct {
	Key string `json:"_key,omitempty"`
	At  string `json:"at,omitempty"`
	Fra int    `json:"fra,omitempty"`
	Syd int    `json:"syd,omitempty"`
}

// write creates the collection "orders" if necessary, and inserts n documents at the named location.
func (f *shopCluster) write(name, prefix string, n int) {
	f.t.Helper()
	c := f.shop(name)
	if _, err := c.CreateCollection(f.t.Context(), client.CollectionSpec{Name: "orders"}); err != nil && client.StatusOf(err) != http.StatusConflict {
		f.t.Fatal(err)
	}
	for i := range n {
		_, err := c.Insert(f.t.Context(), "orders", order{Key: fmt.Sprintf("%s-%d", prefix, i), At: name}, client.WriteOptions{})
		must(f.t, err)
	}
}

// awaitOrders waits until all locations have these orders and no others, and the same digest.
func (f *shopCluster) awaitOrders(want ...string) {
	f.t.Helper()
	f.awaitOrdersAt(f.names, want...)
}

func (f *shopCluster) awaitOrdersAt(names []string, want ...string) {
	f.t.Helper()
	slices.Sort(want)
	until(f.t, "one shop everywhere", func() string {
		var digest client.Digest
		for i, name := range names {
			var got []string
			if err := f.shop(name).QueryAll(f.t.Context(), client.Query{Text: "FOR o IN orders SORT o._key RETURN o._key"}, &got); err != nil {
				return fmt.Sprintf("%s: %v", name, err)
			}
			if !slices.Equal(got, want) {
				return fmt.Sprintf("%v at %s, want %v", got, name, want)
			}
			d, err := f.shop(name).Digest(f.t.Context(), string(digest.At))
			if err != nil || i > 0 && d.Digest != digest.Digest {
				return fmt.Sprintf("digest %v at %s, %v at first: %v", d, name, digest, err)
			}
			if i == 0 {
				digest = d
			}
		}
		return ""
	})
}

func keys(prefix string, n int) []string {
	var out []string
	for i := range n {
		out = append(out, fmt.Sprintf("%s-%d", prefix, i))
	}
	return out
}

// countSalvageFiles counts the files in which locations have saved log entries that may not have been replicated.
func (f *shopCluster) countSalvageFiles() int {
	f.t.Helper()
	files, err := filepath.Glob(filepath.Join(f.folder, "planet", "*", "salvage-*"))
	must(f.t, err)
	return len(files)
}

func (f *shopCluster) wantNoSalvageFiles() {
	f.t.Helper()
	if n := f.countSalvageFiles(); n > 0 {
		f.t.Errorf("%d files were salvaged", n)
	}
}

// TestOneNameCreatedEverywhereAtOnce creates the same fabric at all locations concurrently. Each location whose creation
// succeeds accepts writes, and all acknowledged writes eventually reach every location.
func TestOneNameCreatedEverywhereAtOnce(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	f := newShopCluster(t, "300")
	var all sync.WaitGroup
	created := make([]bool, len(f.names))
	for i, name := range f.names {
		c := f.root(name)
		all.Go(func() {
			err := c.CreateFabric(context.Background(), "shop")
			created[i] = err == nil
			if err != nil && client.StatusOf(err) != http.StatusConflict {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	all.Wait()
	var want []string
	for i, name := range f.names {
		if created[i] {
			f.write(name, name, 20)
			want = append(want, keys(name, 20)...)
		}
	}
	if len(want) == 0 {
		t.Fatal("nobody made the fabric")
	}
	f.awaitOrders(want...)
	f.wantNoSalvageFiles()
}

// TestOneNameCreatedOnAllSidesOfACut isolates three locations. Each creates the fabric with a different list of locations and
// writes to it, and then the network heals. One variant first kills and restarts all of them.
func TestOneNameCreatedOnAllSidesOfACut(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	for name, killed := range map[string]bool{"healed": false, "killed and healed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newShopCluster(t, "none")
			f.setPartitioned(true)
			must(t, f.root("fra").CreateFabric(t.Context(), "shop", "fra", "tok"))
			must(t, f.root("syd").CreateFabric(t.Context(), "shop"))
			must(t, f.root("tok").CreateFabric(t.Context(), "shop", "tok"))
			for _, at := range f.names {
				f.write(at, at, 5)
			}
			for i, at := range []string{"fra", "syd"} {
				_, err := f.shop(at).Insert(t.Context(), "orders", []order{{Key: "both", At: at, Fra: 1}, {Key: "both", At: at, Syd: 2}}[i], client.WriteOptions{})
				must(t, err)
			}
			syd := f.shop("syd")
			_, err := syd.Count(t.Context(), "orders")
			must(t, err)
			session := syd.Session()
			if killed {
				f.process.kill()
				f.start()
				f.setPartitioned(true)
				f.write("tok", "later", 1)
			}
			f.setPartitioned(false)
			want := slices.Concat(keys("fra", 5), keys("syd", 5), keys("tok", 5), []string{"both"})
			if killed {
				want = append(want, "later-0")
			}
			f.awaitOrders(want...)
			var both order
			fra := f.shop("fra")
			fra.SetSession(session) // a session token that syd issued during the partition is valid at fra
			_, err = fra.Get(t.Context(), "orders", "both", &both)
			must(t, err)
			if both.Fra != 1 || both.Syd != 2 || both.At != "syd" {
				t.Errorf("the order that both inserted is %+v", both)
			}
			conflicts, _, err := fra.Conflicts(t.Context(), "orders", "", 10)
			if err != nil || len(conflicts) != 1 {
				t.Errorf("conflicts: %+v %v", conflicts, err)
			}
			f.write("fra", "after", 1)
			f.awaitOrders(append(want, "after-0")...)
			f.wantNoSalvageFiles()
		})
	}
}

// TestCreationSurvivesADropThatHasNotSeenIt drops, and optionally recreates, a fabric on one side of a network partition. The
// fabric of that name on the other side must survive.
func TestCreationSurvivesADropThatHasNotSeenIt(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	for name, again := range map[string]bool{"dropped": false, "dropped and created again": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newShopCluster(t, "none")
			f.setPartitioned(true)
			for _, at := range []string{"fra", "syd"} {
				must(t, f.root(at).CreateFabric(t.Context(), "shop"))
				f.write(at, at, 5)
			}
			want := keys("fra", 5)
			must(t, f.root("syd").DropFabric(t.Context(), "shop"))
			if again {
				must(t, f.root("syd").CreateFabric(t.Context(), "shop"))
				f.write("syd", "new", 3)
				want = append(want, keys("new", 3)...)
			}
			f.setPartitioned(false)
			f.awaitOrders(want...)
			f.write("syd", "after", 1)
			f.awaitOrders(append(want, "after-0")...)
		})
	}
}

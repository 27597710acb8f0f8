package apptest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestFabricLosesALocationAndNoWrite removes a location from a fabric while it accepts writes, over links so slow that the
// others lag behind. Every acknowledged write must reach them, and must remain after the location is added again.
func TestFabricLosesALocationAndNoWrite(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := newShopCluster(t, "300")
	must(t, p.root("fra").CreateFabric(t.Context(), "shop"))
	p.write("fra", "fra", 1)
	p.awaitOrders("fra-0")
	want := []string{"fra-0"}
	for round := range 2 {
		begun, written := make(chan struct{}), make(chan []string)
		go func() {
			tok, acknowledged := p.shop("tok"), []string(nil)
			for i := 0; ; i++ {
				key := fmt.Sprintf("tok-%d-%d", round, i)
				if _, err := tok.Insert(t.Context(), "orders", order{Key: key}, client.WriteOptions{}); err != nil {
					written <- acknowledged
					return
				}
				if acknowledged = append(acknowledged, key); i == 10 {
					close(begun)
				}
			}
		}()
		<-begun
		must(t, p.root("fra").SetFabricLocations(t.Context(), "shop", []string{"fra", "syd"}))
		want = append(want, <-written...)
		p.awaitOrdersAt([]string{"fra", "syd"}, want...)
		p.wantNoSalvageFiles()
		must(t, p.root("syd").SetFabricLocations(t.Context(), "shop", p.names))
		p.awaitOrders(want...)
	}
}

// TestFabricKeepsALocationThatCannotHandOver checks that removing an unreachable location fails with an error that explains the
// possible loss and suggests force. With force, the location saves its unreplicated writes in a salvage file.
func TestFabricKeepsALocationThatCannotHandOver(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := newShopCluster(t, "none")
	must(t, p.root("fra").CreateFabric(t.Context(), "shop"))
	p.write("fra", "fra", 1)
	p.awaitOrders("fra-0")
	p.cutOff("tok")
	p.write("tok", "tok", 3)
	remaining := []string{"fra", "syd"}
	err := p.root("fra").SetFabricLocations(t.Context(), "shop", remaining)
	if client.StatusOf(err) != http.StatusForbidden || !strings.Contains(err.Error(), "since it was last heard") || !strings.Contains(err.Error(), "force") {
		t.Fatalf("removing an unreachable location: %v", err)
	}
	p.write("tok", "more", 2)
	p.setPartitioned(false)
	want := slices.Concat([]string{"fra-0"}, keys("tok", 3), keys("more", 2))
	p.awaitOrders(want...)

	p.cutOff("tok")
	p.write("tok", "lost", 3)
	must(t, p.root("fra").ForceFabricLocations(t.Context(), "shop", remaining))
	until(t, "syd without tok", func() string {
		list, err := p.root("syd").DescribeFabrics(t.Context())
		if i := slices.IndexFunc(list, func(f client.FabricInfo) bool { return f.Name == "shop" }); err != nil || i < 0 || !slices.Equal(list[i].Locations, remaining) {
			return fmt.Sprint(list, err)
		}
		return ""
	})
	p.setPartitioned(false)
	p.awaitOrdersAt(remaining, want...)
	until(t, "shop gone from tok", func() string {
		if _, err := p.shop("tok").Count(t.Context(), "orders"); client.StatusOf(err) != http.StatusNotFound {
			return fmt.Sprint(err)
		}
		return ""
	})
	if p.countSalvageFiles() == 0 {
		t.Error("the unreplicated writes of tok were not salvaged")
	}
}

// TestFabricOfAnEarlierVersionLosesALocation removes a location from a fabric that a released version created, and adds it again.
func TestFabricOfAnEarlierVersionLosesALocation(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		for _, list := range [][]string{{"fra"}, {"fra", "syd"}, {"fra"}, {"fra", "syd"}} {
			must(t, fra.SetFabricLocations(t.Context(), "shop", list))
			until(t, fmt.Sprint("shop at ", list), func() string {
				fabrics, err := fra.DescribeFabrics(t.Context())
				if i := slices.IndexFunc(fabrics, func(f client.FabricInfo) bool { return f.Name == "shop" }); err != nil || i < 0 || !slices.Equal(fabrics[i].Locations, list) {
					return fmt.Sprint(fabrics, err)
				}
				return ""
			})
			if n, err := fra.InFabric("shop").Count(t.Context(), "things"); err != nil || n != 1 {
				t.Fatalf("at %v the fabric has %d things, %v", list, n, err)
			}
		}
	})
}

// TestLocalCollectionsAreNotDeletedUnasked checks that a location with data in a local (unreplicated) collection can neither be
// removed from the fabric nor leave it, and that the error names the collection. With force, the location saves the documents
// in a salvage file.
func TestLocalCollectionsAreNotDeletedUnasked(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := newShopCluster(t, "none")
	must(t, p.root("fra").CreateFabric(t.Context(), "shop"))
	p.write("fra", "fra", 1)
	p.awaitOrders("fra-0")
	tok, remaining := p.shop("tok"), []string{"fra", "syd"}
	for _, name := range []string{"receipts", "empty"} {
		_, err := tok.CreateCollection(t.Context(), client.CollectionSpec{Name: name, Local: true})
		must(t, err)
	}
	for i := range 3 {
		_, err := tok.Insert(t.Context(), "receipts", order{Key: fmt.Sprint("r", i), At: "tok"}, client.WriteOptions{})
		must(t, err)
	}
	const want = `tok has 1 local collection of fabric "shop" (receipts, 3 documents) that no other location has`
	for what, err := range map[string]error{
		"off the list at fra": p.root("fra").SetFabricLocations(t.Context(), "shop", remaining),
		"off the list at tok": p.root("tok").SetFabricLocations(t.Context(), "shop", remaining),
		"leaving the fabric":  tok.Leave(t.Context()),
		"leaving the planet":  p.root("tok").InFabric(client.SystemFabric).Leave(t.Context()),
	} {
		if client.StatusOf(err) != http.StatusForbidden || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "force") {
			t.Errorf("%s: %v", what, err)
		}
	}
	p.write("tok", "tok", 1)
	must(t, p.root("fra").ForceFabricLocations(t.Context(), "shop", remaining))
	p.awaitOrdersAt(remaining, "fra-0", "tok-0")
	until(t, "the receipts in a file", func() string {
		files, err := filepath.Glob(filepath.Join(p.folder, "planet", "tok", "salvage-*.jsonl"))
		if err != nil || len(files) != 1 {
			return fmt.Sprint(files, err)
		}
		text, err := os.ReadFile(files[0])
		must(t, err)
		if n := strings.Count(string(text), `"collection":"receipts"`); n != 3 || strings.Count(string(text), "\n") != 3 || !strings.Contains(string(text), `"at":"tok"`) {
			return string(text)
		}
		return ""
	})
}

package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// TestEvictedLocationSalvagesAllItAcknowledged evicts a location that keeps writing during a network partition. Every write
// that it acknowledged must be either replicated or saved in a salvage file.
func TestEvictedLocationSalvagesAllItAcknowledged(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		p.Delay("fra", "syd", time.Millisecond)
		fra := p.Node("fra")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		fraShop := p.Fabric("fra", "shop")
		makeCollection(t, fraShop, "c")
		syd := p.Fabric("syd", "shop")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		p.Cut("fra", "syd")
		big := value.Object(value.Member{Name: "text", Value: value.String(strings.Repeat("long to salvage ", 1<<16))})
		for i := range 8 {
			if _, err := syd.Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", fmt.Sprint("big-", i), big)}}); err != nil {
				t.Fatal(err)
			}
		}
		begun, written := make(chan struct{}), make(chan []string)
		go func() {
			var acknowledged []string
			for i := 0; ; i++ {
				<-time.After(time.Millisecond) // lets time pass
				key := fmt.Sprintf("syd-%d.", i)
				write := fabric.NewWrite(fabric.Insert, "c", key, value.Object())
				if _, err := syd.Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
					written <- acknowledged
					return
				}
				if acknowledged = append(acknowledged, key); i == 100 {
					close(begun)
				}
			}
		}()
		<-begun
		if err := fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra"}, true); err != nil {
			t.Fatal(err)
		}
		p.Network.HealAll()
		acknowledged := <-written
		p.Await("the fabric gone from syd", func() bool { _, err := p.Node("syd").Fabric("demo", "shop"); return err != nil })
		files, err := filepath.Glob(filepath.Join(p.Folder, "syd", "salvage-*"))
		if err != nil || len(files) != 1 {
			t.Errorf("salvaged: %v, %v; want one file", files, err)
		}
		salvaged := map[string]bool{} // every JSON string in the files
		for _, name := range files {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for part := range strings.SplitSeq(string(text), `"`) {
				salvaged[part] = true
			}
		}
		for i, key := range acknowledged {
			if !salvaged[key] && !has(t, fraShop, "c", key) {
				t.Fatalf("%s, number %d of %d that were acknowledged, is lost", key, i, len(acknowledged))
			}
		}
	})
}

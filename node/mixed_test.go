package node_test

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// TestFabricThatLostItsNameIsSalvaged starts with a fabric that the released version created, and adds a rival of the same
// name, as another location could during a rolling upgrade. The rival wins the name, and the older fabric's writes are saved to
// a salvage file.
func TestFabricThatLostItsNameIsSalvaged(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		unpackSample(t, dir)
		d := testplanet.NewDev(t, "fra,syd", filepath.Join(dir, "data"))
		d.Fabric("fra", "shop")
		rival, err := value.Parse([]byte(`{"tenant":"demo","name":"shop","id":"demo:shop:g1","anchor":"tok","locations":{"tok":true},"founders":{"9":"tok"}}`), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		write := fabric.NewWrite(fabric.Insert, "_fabrics", "demo:shop:g1", rival)
		if _, err := d.Fabric("fra", "_system").Commit(testplanet.Ctx(t), fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
			t.Fatal(err)
		}
		for _, n := range []*node.Node{d.Node("fra"), d.Node("syd")} {
			testplanet.Await(t, "the older fabric gone", func() bool { _, err := n.Fabric("demo", "shop"); return err != nil })
		}
		files, err := filepath.Glob(filepath.Join(dir, "data", "*", "salvage-*"))
		if err != nil || len(files) == 0 {
			t.Fatalf("nothing was salvaged, %v", err)
		}
		text, err := os.ReadFile(files[0])
		if err != nil || !strings.Contains(string(text), `"things"`) {
			t.Errorf("salvaged: %s, %v", text, err)
		}
	})
}

// unpackSample puts the store of the released version into a folder.
func unpackSample(t *testing.T, dir string) {
	t.Helper()
	file, err := os.Open(filepath.Join("..", "apptest", "testdata", "sample", "601b33a.tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	for entries := tar.NewReader(plain); ; {
		entry, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		var text []byte
		name := filepath.Join(dir, filepath.FromSlash(entry.Name))
		if err == nil && entry.FileInfo().IsDir() {
			err = os.MkdirAll(name, 0o700)
		} else if err == nil {
			if text, err = io.ReadAll(entries); err == nil {
				err = os.WriteFile(name, text, 0o600)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

package settest

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

type lostFabricLog struct {
	io.Writer
	named atomic.Bool
}

func (l *lostFabricLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "no set has a copy") && strings.Contains(string(line), "demo:two") {
		l.named.Store(true)
	}
	return l.Writer.Write(line)
}

func TestPlanetOfSetsIsRestored(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := backupPlanet{testplanet.New(t, "fra/a1", "fra/b1", "syd/a1", "syd/b1")}
		for fabric, sets := range map[string]string{"one": "ab", "two": "ba"} { // elections before the start would wait for each other
			p.create(fabric, sets[:1])
			p.wantRows(fabric, "c", 1)
			p.Move(fabric, "syd/"+sets[1:])
		}
		older := p.backUp("syd/a1")
		p.Call("fra/a1", "one", `POST /document/c {}`)
		p.Call("fra/a1", "two", `POST /document/c {}`)
		newer := p.backUp("fra/a1")
		p.Stop("")
		p.restore("fra", node.Restorer{Backup: newer})
		p.restore("syd", node.Restorer{Backup: older})
		p.Start("")
		p.wantOneServer("one", 2)
		p.wantOneServer("two", 2)

		// One set goes back to a time before it has given a fabric away and got another.
		p.Move("one", "syd/a")
		p.Move("two", "syd/b")
		warnings := &lostFabricLog{Writer: t.Output()}
		p.Find("syd/b1")[0].Config.Logger = slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		p.restore("syd", node.Restorer{Backup: older, Set: "b"})
		p.Start("")
		p.wantOneServer("one", 4)
		p.wantOneServer("two", 4)
		if !warnings.named.Load() {
			t.Fatal("the log does not name the fabric that the backup lacks")
		}
	})
}

func unpackReleasedStore(p *testplanet.Planet, name string) {
	file, err := os.Open(filepath.Join("..", "..", "apptest", "testdata", "sample", name+".tar.gz"))
	p.Must(err)
	defer file.Close()
	plain, err := gzip.NewReader(file)
	p.Must(err)
	for entries := tar.NewReader(plain); ; {
		entry, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if p.Must(err); !entry.FileInfo().IsDir() {
			data, err := io.ReadAll(entries)
			path := filepath.Join(p.Folder, entry.Name)
			p.Must(errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)))
		}
	}
}

func TestReleasedStoreMovesAFabricToASecondSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		unpackReleasedStore(p, "7cbb6a5")
		d := testplanet.NewDev(t, "fra,syd", filepath.Join(p.Folder, "data"), func(c *node.DevConfig) {
			c.Sets, c.APIKey, c.Fixture = 2, "demo.root.secret", p.Fixture
		})
		p.Move("shop", "fra/b")
		c, err := client.New(client.Config{URL: d.Node("fra").URL(), APIKey: d.APIKey(), Fabric: "shop"})
		p.Must(err)
		defer c.CloseIdle()
		if rows, err := c.Count(p.Ctx(), "things"); rows != 1 || p.SetOf("fra", "shop") != "b" {
			t.Fatal(rows, err)
		}
	})
}

package node_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// corruptNewestFile inverts four bytes, three quarters into the newest file that matches pattern.
func corruptNewestFile(t *testing.T, pattern string) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) == 0 {
		t.Fatalf("no file %s: %v", pattern, err)
	}
	data, err := os.ReadFile(slices.Max(names))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 4 {
		data[len(data)*3/4+i] ^= 0xff
	}
	if err := os.WriteFile(slices.Max(names), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// fillShop writes documents with incompressible texts, and returns the texts.
func fillShop(p *testplanet.Planet, documents int) (texts []string) {
	shop := p.Fabric("fra", "shop")
	makeCollection(p.T, shop, "c")
	var writes []fabric.Write
	for i := range documents {
		texts = append(texts, rand.Text())
		writes = append(writes, insert("c", fmt.Sprintf("k%04d", i), fmt.Sprintf(`{"text": %q}`, texts[i])))
	}
	write(p.T, shop, writes...)
	return texts
}

// damageText flips a bit in the first of texts that it finds in the SSTables of a data folder, and returns the table's name. It
// needs several candidates, because compression occasionally rewrites part of a random text.
func damageText(t *testing.T, folder string, texts []string) string {
	t.Helper()
	tables, _ := filepath.Glob(filepath.Join(folder, "*.sst"))
	for _, text := range texts {
		for _, table := range tables {
			data, err := os.ReadFile(table)
			if at := bytes.Index(data, []byte(text[8:20])); err == nil && at >= 0 {
				data[at] ^= 1
				if err := os.WriteFile(table, data, 0o600); err != nil {
					t.Fatal(err)
				}
				return filepath.Base(table)
			}
		}
	}
	t.Fatalf("no table of %v has one of %q", tables, texts)
	return ""
}

func TestDamagedLogStopsTheStart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		fillShop(p, 200)
		p.Stop("fra")
		corruptNewestFile(t, filepath.Join(p.Machine("fra").Config.Data, "*.log"))
		err := p.TryStart("fra")
		if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), "--discard-damaged-log") {
			t.Fatalf("starting with a damaged log: %v", err)
		}
		if err := os.MkdirAll(filepath.Join(p.Machine("fra").Config.Data, "SELVEDGE-ENGINE"), 0o700); err != nil { // as after the first call of a function
			t.Fatal(err)
		}
		r := node.Restorer{Backup: p.Machine("fra").Config.Data, Data: filepath.Join(t.TempDir(), "data")}
		if _, err := r.Run(p.Ctx()); !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("restore with a damaged log: %v", err)
		}
		r.DiscardDamagedLog = true
		if discarded, err := r.Run(p.Ctx()); err != nil || len(discarded) != 1 {
			t.Fatalf("restore discarded %v: %v", discarded, err)
		}
		copyTree(t, r.Data, p.Machine("fra").Config.Data)
		p.Start("fra")
		makeCollection(t, p.Fabric("fra", "_system"), "after")
	})
}

func TestDamagedTableIsReportedAndNotBackedUp(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		texts := fillShop(p, 1000)
		p.Restart("fra") // recovery flushes the log to a table
		p.Stop("fra")
		table := damageText(t, p.Machine("fra").Config.Data, texts[500:510])
		data := filepath.Join(t.TempDir(), "data")
		if err := node.Restore(p.Ctx(), p.Machine("fra").Config.Data, data, true, node.EncryptionConfig{}); !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("restore of a damaged folder: %v", err)
		}
		if left, _ := os.ReadDir(data); len(left) > 0 {
			t.Errorf("the refused restore left %v", left)
		}

		p.Start("fra")

		n := p.Node("fra")
		p.Await("an event, though no request reads the document", func() bool { return told(n, "corruption", table) })
		folder := filepath.Join(t.TempDir(), "backup")
		if err := n.Backup(p.Ctx(), folder); err == nil || !strings.Contains(err.Error(), table) {
			t.Fatalf("backup of a damaged store: %v", err)
		} else if reply := string(api.AsError(err).AppendJSON(nil)); !strings.Contains(reply, "selvedge verify") {
			t.Errorf("the reply is %s", reply)
		}
		if _, err := os.Stat(folder); err == nil {
			t.Error("the damaged backup was left behind")
		}
		if reasons := n.Health().Reasons; len(reasons) != 1 || !strings.Contains(reasons[0], "damaged") {
			t.Errorf("health says %q", reasons)
		}
		if _, text := sendRequest(t, n, rootAuth, "GET", "/metrics", ""); !strings.Contains(text, "\nselvedge_store_damaged_files 1\n") {
			t.Error("the metrics do not count the damaged file")
		}
	})
}

// tearLog makes a data folder look as if the process had crashed during its last write.
func tearLog(t *testing.T, folder string) {
	t.Helper()
	if err := os.Remove(filepath.Join(folder, pebble.CleanFile)); err != nil {
		t.Fatal(err)
	}
	logs, _ := filepath.Glob(filepath.Join(folder, "*.log"))
	info, err := os.Stat(slices.Max(logs))
	if err == nil {
		err = os.Truncate(slices.Max(logs), info.Size()-14) // the trailer of a closed log has 11 bytes
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestDiscardedTailIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		fillShop(p, 5)
		p.Stop("fra")
		tearLog(t, p.Machine("fra").Config.Data)
		p.Start("fra")
		n := p.Node("fra")
		if !told(n, "disk", "has discarded the last") {
			t.Errorf("no event reports the discarded record: %v", n.Notable(nil, 100))
		}
		if _, text := sendRequest(t, n, rootAuth, "GET", "/metrics", ""); !strings.Contains(text, "\nselvedge_store_discarded_bytes ") || strings.Contains(text, "\nselvedge_store_discarded_bytes 0\n") {
			t.Error("the metrics do not count the discarded bytes")
		}
	})
}

func TestMetricsWithSeveralTenants(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		n := p.Node("fra")
		if code, got := requestJSON(t, p, "fra", "POST", "/_api/tenant", `{"email":"kim@acme.example","passwd":"hay"}`, rootAuth); code != http.StatusCreated {
			t.Fatalf("%d %v", code, got)
		}
		kim := "bearer " + login(t, p, "fra", "kim_acme.example", "hay")
		for _, creation := range [][2]string{{rootAuth, "shop"}, {rootAuth, "secret"}, {kim, "shop"}} {
			if code, text := sendRequest(t, n, creation[0], "POST", "/_api/database", `{"name":"`+creation[1]+`"}`); code >= http.StatusMultipleChoices {
				t.Fatalf("%d %s", code, text)
			}
		}
		series := func(credential string) (out []string) {
			code, text := sendRequest(t, n, credential, "GET", "/metrics", "")
			if code != http.StatusOK {
				t.Fatalf("%d %.300s", code, text)
			}
			for line := range strings.Lines(text) {
				if labels, found := strings.CutPrefix(line, `selvedge_fabric_events_total{event="commits",`); found {
					out = append(out, labels[:strings.Index(labels, "}")])
				}
			}
			slices.Sort(out)
			return out
		}
		want := []string{`fabric="_system"`, `fabric="_system",tenant="kim_acme.example"`, `fabric="secret"`, `fabric="shop"`, `fabric="shop",tenant="kim_acme.example"`}
		if got := series(rootAuth); !slices.Equal(got, want) {
			t.Errorf("the operator sees %v, want %v", got, want)
		}
		if got, want := series(kim), []string{`fabric="_system"`, `fabric="shop"`}; !slices.Equal(got, want) {
			t.Errorf("a tenant sees %v, want %v", got, want)
		}
	})
}

package node_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

const marker = "the-marker-that-nobody-may-read"

func newEncrypted(t *testing.T, e node.EncryptionConfig) *testplanet.Planet {
	t.Helper()
	p := testplanet.New(t)
	p.Configure = func(c *node.Config) { c.Encryption = e }
	p.Add("fra", "syd")
	p.AwaitContact()
	return p
}

// writeMarkers writes the marker in every kind of data that a user can write.
func writeMarkers(t *testing.T, p *testplanet.Planet) {
	t.Helper()
	for _, c := range [][3]string{
		{"POST", "collection", `{"name": "people"}`},
		{"POST", "index?collection=people", `{"type": "persistent", "fields": ["city"]}`},
		{"POST", "index?collection=people", `{"type": "fulltext", "fields": ["about"]}`},
		{"POST", "document/people", `{"_key": "MARK", "city": "MARK", "about": "MARK", "list": ["MARK"]}`},
		{"POST", "kv/sessions", ``},
		{"PUT", "kv/sessions/value", `[{"_key": "MARK", "value": "MARK"}]`},
		{"POST", "collection", `{"name": "climate", "timeseries": {"series": ["machine"], "time": "at", "values": ["celsius"]}}`},
		{"POST", "document/climate", `[{"machine": "MARK", "at": "2030-01-31T12:00:00Z", "celsius": 20.5}]`},
	} {
		body := strings.NewReader(strings.ReplaceAll(c[2], "MARK", marker))
		r, err := http.NewRequestWithContext(t.Context(), c[0], p.Node("fra").URL()+"/_api/"+c[1], body)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "apikey "+key)
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(res.Body)
		if err := res.Body.Close(); err != nil || res.StatusCode >= 300 {
			t.Fatalf("%s %s: %d %s", c[0], c[1], res.StatusCode, text)
		}
	}
	p.Await("the marks at syd", func() bool { return has(t, p.Fabric("syd", "_system"), "people", marker) })
}

// filesWithMarker lists the files below a folder that hold the marker, or a long part of it.
func filesWithMarker(t *testing.T, dir string) (out []string) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(name)
		if files++; bytes.Contains(text, []byte(marker[:16])) || strings.Contains(name, marker[:16]) {
			out = append(out, name)
		}
		return err
	})
	if err != nil || files < 10 {
		t.Errorf("%d files below %s: %v", files, dir, err)
	}
	return out
}

// TestEncryptionLeavesNoPlaintext checks that with encryption no file contains the marker in plaintext, whatever kind of data it was written to.
func TestEncryptionLeavesNoPlaintext(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		secret := node.EncryptionConfig{Key: node.NewEncryptionKey()}
		for _, e := range []node.EncryptionConfig{{}, secret} {
			p := newEncrypted(t, e)
			writeMarkers(t, p)
			backup := filepath.Join(p.Folder, "backup")
			if err := p.Node("fra").Backup(p.Ctx(), backup); err != nil {
				t.Fatal(err)
			}
			p.Stop("")
			found := filesWithMarker(t, p.Folder)
			if e == (node.EncryptionConfig{}) {
				if len(found) == 0 {
					t.Error("no plain file has the marker: the test sees nothing")
				}
				continue
			}
			if len(found) > 0 {
				t.Errorf("the marker is in %v", found)
			}
			restored := filepath.Join(p.Folder, "b", "fra")
			for _, wrong := range []node.EncryptionConfig{{}, {Key: node.NewEncryptionKey()}} {
				p.Machine("fra").Config.Encryption = wrong
				if err := p.TryStart("fra"); !errors.Is(err, node.ErrConfiguration) {
					t.Errorf("start with a wrong key: %v", err)
				}
				if err := node.Restore(p.Ctx(), backup, restored, true, wrong); !errors.Is(err, node.ErrConfiguration) {
					t.Errorf("restore with a wrong key: %v", err)
				}
			}
			if err := node.Restore(p.Ctx(), backup, restored, true, e); err != nil {
				t.Error(err)
			}
			if s, err := node.SurveyEncryption(restored); err != nil || s.Key == "" || s.Files.Files == 0 || s.Plain.Files > 0 {
				t.Errorf("the restored folder: %+v, %v", s, err)
			}
		}
	})
}

// TestDropDestroysTheKey checks that dropping a fabric destroys its data key, and keeps those of other fabrics.
func TestDropDestroysTheKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newEncrypted(t, node.EncryptionConfig{Key: node.NewEncryptionKey()})
		countFabricKeys := func() int {
			text, err := os.ReadFile(filepath.Join(p.Folder, "fra", "SELVEDGE-KEYS"))
			if err != nil {
				t.Fatal(err)
			}
			return bytes.Count(text, []byte("fabric "))
		}
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		p.Restart("") // recovery flushes the logs to tables
		before := countFabricKeys()
		if err := p.Node("fra").DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		p.Await("one key less", func() bool { return countFabricKeys() == before-1 })
		makeCollection(t, p.Fabric("fra", "_system"), "after")
	})
}

// A location that stopped in the middle of dropping a fabric destroys the leftover data key at its next start.
func TestLeftoverDataKeyIsDestroyedAtStart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newEncrypted(t, node.EncryptionConfig{Key: node.NewEncryptionKey()})
		if err := p.Node("fra").Strand(77777); err != nil { // writes data of a fabric that is not registered
			t.Fatal(err)
		}
		p.Restart("") // recovery flushes the logs to tables, with a data key for each fabric
		p.Await("the key is gone", func() bool {
			text, err := os.ReadFile(filepath.Join(p.Folder, "fra", "SELVEDGE-KEYS"))
			return err == nil && bytes.Contains(text, []byte("fabric ")) && !bytes.Contains(text, []byte("fabric 77777"))
		})
	})
}

func TestReadEncryptedNeedsKey(t *testing.T) {
	t.Parallel()
	dir, secret := t.TempDir(), node.NewEncryptionKey()
	keys, err := encrypted.ParseKeys(secret)
	if err != nil {
		t.Fatal(err)
	}
	sealed, plain := filepath.Join(dir, "sealed"), filepath.Join(dir, "plain")
	files := encrypted.New(disk.Real(), encrypted.NewRing(disk.Real(), dir, keys))
	if err := errors.Join(disk.WriteAtomic(files, sealed, []byte(marker)), os.WriteFile(plain, []byte(marker), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ file, key, want string }{{sealed, secret, marker}, {sealed, "", ""}, {plain, secret, marker}, {plain, "", marker}} {
		var out strings.Builder
		err := node.ReadEncrypted(c.file, node.EncryptionConfig{Key: c.key}, &out)
		if out.String() != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s with key %q: %.40q, %v", c.file, c.key, &out, err)
		}
	}
}

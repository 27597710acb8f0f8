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

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// devOn starts a dev planet of one location with what the operator says.
func devOn(t *testing.T, dir, apiKey string, password *string) (*testplanet.Dev, error) {
	return testplanet.TryDev(t, "fra", dir, func(c *node.DevConfig) { c.APIKey, c.RootPassword = apiKey, password })
}

// status asks a location for its fabrics with a key, or without credentials.
func status(t *testing.T, url, apiKey string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/_fabric/_system/_api/user", nil)
	if err != nil {
		t.Fatal(err)
	}
	if apiKey != "" {
		r.Header.Set("Authorization", "apikey "+apiKey)
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

func TestDevGoesOnWithItsKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, given := range []string{"demo.operator.secret", ""} {
			dir := t.TempDir()
			none := ""
			first := ""
			for i, start := range []struct {
				key      string
				password *string
			}{{given, nil}, {"", nil}, {"", &none}, {given, nil}} {
				d, err := devOn(t, dir, start.key, start.password)
				if err != nil {
					t.Fatalf("start %d: %v", i, err)
				}
				if i == 0 {
					first = d.APIKey()
				} else if d.APIKey() != first || d.NewRootPassword() != "" {
					t.Errorf("start %d has key %q and password %q, the first had key %q", i, d.APIKey(), d.NewRootPassword(), first)
				}
				if given != "" && first != given {
					t.Errorf("key %q, given %q", first, given)
				}
				url := d.Nodes()[0].URL()
				tenant, _, _ := strings.Cut(first, ".")
				code, text := status(t, url, d.APIKey())
				if code != 200 || !strings.Contains(text, `"tenant":"`+tenant+`"`) || strings.Count(text, `"tenant":`) != 1 {
					t.Errorf("start %d: %d %s", i, code, text)
				}
				if code, _ := status(t, url, ""); (code == 200) != (start.password != nil) {
					t.Errorf("start %d: %d without credentials", i, code)
				}
				d.Stop()
			}
		}
	})
}

func TestDevRefusesAKeyOfAnotherTenant(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		d, err := devOn(t, dir, key, nil)
		if err != nil {
			t.Fatal(err)
		}
		d.Stop()
		if _, err := devOn(t, dir, "other.root.zz", nil); !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), `"demo"`) {
			t.Errorf("got %v", err)
		}
		// The refused key is not remembered, and a new one of the same tenant replaces the old.
		for _, apiKey := range []string{"", "demo.root.fresh", ""} {
			d, err := devOn(t, dir, apiKey, nil)
			if err != nil {
				t.Fatal(err)
			}
			if code, text := status(t, d.Nodes()[0].URL(), d.APIKey()); code != 200 || apiKey != "" && d.APIKey() != apiKey {
				t.Errorf("with %q: key %s, %d %s", apiKey, d.APIKey(), code, text)
			}
			d.Stop()
		}
	})
}

// TestDataIsPrivate looks at what other users of the machine can open, and for the key in what the store wrote.
func TestDataIsPrivate(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "planet")
		wide := filepath.Join(dir, "fra") // of an earlier version
		if err := os.MkdirAll(wide, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		d, err := devOn(t, dir, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		backup := filepath.Join(dir, "backup")
		if err := d.Nodes()[0].Backup(testplanet.Ctx(t), backup); err != nil {
			t.Fatal(err)
		}
		apiKey := d.APIKey()
		d.Stop()
		secret := apiKey[strings.LastIndexByte(apiKey, '.')+1:]
		err = filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := e.Info()
			if err != nil {
				return err
			}
			if (e.IsDir() || strings.Contains(name, "key")) && info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s has mode %o", name, info.Mode().Perm())
			}
			if e.IsDir() || e.Name() == "dev-root-key" {
				return nil
			}
			if text, err := os.ReadFile(name); err != nil || bytes.Contains(text, []byte(secret)) {
				t.Errorf("%s has the API key in clear (%v)", name, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		restored := filepath.Join(t.TempDir(), "restored")
		if err := node.Restore(testplanet.Ctx(t), backup, restored, true, node.EncryptionConfig{}); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(restored); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("restored folder: %v, %v", info, err)
		}
	})
}

func TestRootKeyOfALaterStart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		c := &p.Define("fra").Config
		c.RootKey = ""
		if err := p.TryStart("fra"); !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), "root-key") {
			t.Errorf("a planet without a root: %v", err)
		}
		for _, given := range []struct{ key, works string }{{key, key}, {"", key}, {"demo.root.other", "demo.root.other"}, {"", "demo.root.other"}} {
			c.RootKey = given.key
			p.Start("fra")
			if code, text := status(t, p.URL("fra"), given.works); code != 200 {
				t.Errorf("started with %q: %d %s", given.key, code, text)
			}
			p.Stop("fra")
		}
		c.RootKey = "other.root.secret"
		if err := p.TryStart("fra"); !errors.Is(err, node.ErrConfiguration) {
			t.Errorf("a key of another tenant: %v", err)
		}
	})
}

func TestRootSignsInOnlyWithAConfiguredPassword(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		c := &p.Define("fra").Config
		for _, start := range []struct {
			configured, tried string
			want              int
		}{{"", "", 401}, {"long enough", "long enough", 200}, {"", "long enough", 200}} {
			c.RootPassword = start.configured
			p.Start("fra")
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, p.URL("fra")+"/_fabric/_system/_api/user", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.SetBasicAuth("root", start.tried)
			reply, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(reply.Body.Close(), p.TryStop("fra")); err != nil || reply.StatusCode != start.want {
				t.Errorf("%+v: %s, %v", start, reply.Status, err)
			}
		}
	})
}

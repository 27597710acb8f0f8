package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// openTerminal opens a pseudo-terminal. The test types and reads at person, the master side; the command uses terminal.
func openTerminal(t *testing.T) (person, terminal *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = person.Close() })
	if err := unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if terminal, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	return person, terminal
}

// At a terminal, drop and truncate ask for confirmation. Scripts have no terminal and get no prompt.
func TestDropsAreConfirmed(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{{"collection", "drop", "places"}, {"collection", "truncate", "places"}, {"fabric", "drop", "shop"}} {
		for _, c := range []struct {
			typed, flag, wantOutput string
			code                    int
		}{
			{"n\n", "", "not confirmed", exitFailed}, {"\n", "", "not confirmed", exitFailed}, {"\x04", "", "not confirmed", exitFailed},
			{"y\n", "", "[y/N] ", exitDone}, {"YES\n", "", "[y/N] ", exitDone}, {"n\n", "--yes", " is ", exitDone},
		} {
			f := newFakeLocation(t)
			f.command(t, "collection", "create", "places").want(t, exitDone)
			person, terminal := openTerminal(t)
			if _, err := person.WriteString(c.typed); err != nil {
				t.Fatal(err)
			}
			args := strings.Fields(strings.Join(command, " ") + " " + c.flag)
			var out bytes.Buffer
			code := run(t.Context(), args, terminal, &out, terminal, []string{"SELVEDGE_URL=" + f.URL})
			_ = terminal.Close()
			seen, _ := io.ReadAll(person) // it ends with an error when the other side is closed
			if code != c.code || !strings.Contains(string(seen), c.wantOutput) || strings.Contains(string(seen), "[y/N]") != (c.flag == "") {
				t.Errorf("%v, typed %q: exit code %d\n%s", args, c.typed, code, seen)
			}
			if dropped := len(f.dropped) > 0; dropped != (c.code == exitDone) {
				t.Errorf("%v, typed %q: dropped %v", args, c.typed, f.dropped)
			}
		}
		f := newFakeLocation(t)
		f.command(t, "collection", "create", "places").want(t, exitDone)
		if f.command(t, command...).want(t, exitDone); len(f.dropped) != 1 {
			t.Errorf("%v in a script: %v", command, f.dropped)
		}
	}
}

// After an accidental drop, an application may create the collection again while the restore is reading the backup.
func TestRestoreAsksBeforeDroppingACollectionThatAppeared(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l, folder := atFra(testplanet.New(t, "fra")), filepath.Join(t.TempDir(), "backup")
		l.command(t, "collection", "create", "c").want(t, exitDone)
		l.command(t, "backup", folder).want(t, exitDone)
		l.command(t, "collection", "drop", "c").want(t, exitDone)
		target, _ := url.Parse(l.url)
		proxy := httputil.NewSingleHostReverseProxy(target)
		recreate := sync.OnceFunc(func() {
			l.command(t, "collection", "create", "c")
			l.command(t, "query", `INSERT {_key: "written-since"} INTO c`)
		})
		proxy.ModifyResponse = func(r *http.Response) error {
			if r.StatusCode == http.StatusNotFound && strings.Contains(r.Request.URL.Path, "/collection/c") {
				recreate()
			}
			return nil
		}
		server := testnet.NewServer(t, proxy)
		defer server.Close()
		person, terminal := openTerminal(t)
		defer terminal.Close()
		if _, err := person.WriteString("n\n"); err != nil {
			t.Fatal(err)
		}
		code := run(t.Context(), []string{"restore", folder, "--collection", "c", "--replace"}, terminal, io.Discard, terminal,
			[]string{"SELVEDGE_URL=" + server.URL, "SELVEDGE_API_KEY=" + l.key})
		if state := l.dumpCollection(t, "c"); code != exitFailed || !strings.Contains(state, "written-since") {
			t.Errorf("exit code %d, and the collection is\n%s", code, state)
		}
	})
}

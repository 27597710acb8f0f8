package apptest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// insertOnce inserts a document without retries.
func insertOnce(t *testing.T, port int, key string) error {
	c, err := client.New(client.Config{URL: url(port), APIKey: apiKey, Retries: -1})
	must(t, err)
	t.Cleanup(c.CloseIdle)
	_, err = c.Insert(t.Context(), "c", map[string]any{"_key": key}, writeOptions())
	return err
}

// awaitDocument waits until a location has a document.
func awaitDocument(t *testing.T, port int, key string) {
	t.Helper()
	until(t, key+" at "+url(port), func() string {
		if _, found, err := at(t, port).Exists(t.Context(), "c", key); !found || err != nil {
			return fmt.Sprintf("%v, %v", found, err)
		}
		return ""
	})
}

// TestFullDisk starts one of three locations on a full disk. It must serve reads and replicate its earlier writes. Once space
// is free, it must accept writes and catch up without a restart.
func TestFullDisk(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	fullMarker := filepath.Join(t.TempDir(), "full") // the disk reports that it is full while this file exists
	m := newMesh(t, []string{"SELVEDGE_TEST_DISK=full=" + fullMarker})
	for i := range 3 {
		m.launch(i)
	}
	for _, p := range m.processes {
		p.waitReady()
	}
	m.createCollection("c")
	m.processes[0].stop()
	m.processes[2].stop()
	const full = 1
	must(t, insertOnce(t, m.port+full, "own"))
	m.processes[full].stop()

	must(t, os.WriteFile(fullMarker, nil, 0o600))
	m.launch(full)
	m.env = nil // the others have disks of their own
	m.launch(0)
	m.launch(2)
	for _, p := range m.processes {
		p.waitReady()
	}
	awaitDocument(t, m.port, "own")
	awaitDocument(t, m.port+full, "own")
	must(t, insertOnce(t, m.port, "missed"))
	err := insertOnce(t, m.port+full, "refused")
	if err == nil || !strings.Contains(err.Error(), "the disk is full: free room") {
		t.Errorf("a write where the disk is full: %v", err)
	}
	must(t, at(t, m.port+full).Ready(t.Context()))
	code, status := command(t, m.folder, nil, "status", "--url", url(m.port+full), "--api-key", apiKey)
	if code != 0 || !strings.Contains(status, m.names[full]+" takes no writes: the disk is full") {
		t.Errorf("status ended with %d and says:\n%s", code, status)
	}
	text := m.processes[full].text()
	if strings.Count(text, "the disk is full") != 1 || strings.Count(text, "\n") > 20 {
		t.Errorf("the log:\n%s", text)
	}

	answer, err := http.Get(url(m.port+full) + "/health/ready")
	must(t, err)
	health, err := io.ReadAll(answer.Body)
	must(t, errors.Join(err, answer.Body.Close()))
	if !strings.Contains(text, "SELVEDGE_TEST_DISK") || !strings.Contains(string(health), `"testDisk":"full"`) {
		t.Errorf("the simulated disk is not named in the log, or in %s", health)
	}

	must(t, os.Remove(fullMarker))
	until(t, "a write where there is room again", func() string {
		if err := insertOnce(t, m.port+full, "again"); err != nil {
			return err.Error()
		}
		return ""
	})
	m.converge("c", 3)
	for _, p := range m.processes {
		p.stop()
	}
}

// writeStandaloneConfig writes the configuration of a single location.
func writeStandaloneConfig(t *testing.T, data string) (folder string, port int) {
	t.Helper()
	folder, port = t.TempDir(), testport.Take(t, 2)
	text := fmt.Sprintf("location: {name: fra}\ndata: %s\nroot-key: %s\nhttp: {listen: \"127.0.0.1:%d\"}\n"+
		"mesh: {create: true, listen: \"127.0.0.1:%d\", key: one-secret-for-all-locations}\n", data, apiKey, port, port+1)
	must(t, os.WriteFile(filepath.Join(folder, "fra.yaml"), []byte(text), 0o600))
	return folder, port
}

// TestNoDataFolder checks that the process exits with one error line if it cannot create its data folder.
func TestNoDataFolder(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	fullMarker := filepath.Join(t.TempDir(), "full")
	must(t, os.WriteFile(fullMarker, nil, 0o600))
	for _, c := range []struct{ data, disk, says string }{
		{"new", "full=" + fullMarker, "disk is full"},
		{"fra.yaml", "", "a part of the path is a file; name a folder"},
	} {
		folder, _ := writeStandaloneConfig(t, c.data)
		code, text := command(t, folder, []string{"SELVEDGE_TEST_DISK=" + c.disk}, "serve", "--config", "fra.yaml")
		if code != 1 || strings.Count(text, "\n") != 1 || !strings.Contains(text, c.says) {
			t.Errorf("data %s: the process ended with %d:\n%s", c.data, code, text)
		}
	}
}

// TestSignalWhileTheDiskHangs checks that SIGTERM stops a process that is blocked on its disk. A named pipe without a writer simulates the hang.
func TestSignalWhileTheDiskHangs(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	folder, port := writeStandaloneConfig(t, "fra")
	must(t, os.Mkdir(filepath.Join(folder, "fra"), 0o700))
	must(t, syscall.Mkfifo(filepath.Join(folder, "fra", "SELVEDGE-FORMAT"), 0o600))
	p := start(t, folder, nil, "serve", "--config", "fra.yaml")
	until(t, "the liveness endpoint", func() string {
		answer, err := http.Get(url(port) + "/health/live")
		if err != nil {
			return err.Error()
		}
		_ = answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return answer.Status
		}
		return ""
	})
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	select {
	case <-p.exited:
	case <-time.After(patience):
		t.Fatal("the process has not exited")
	}
	if code := p.cmd.ProcessState.ExitCode(); code != 1 || !strings.Contains(p.text(), "the disk does not answer") {
		t.Errorf("the process ended with %d", code)
	}
}

package apptest

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const (
	firstRelease = "601b33a"
	// previousRelease is the last release. packaging/check.sh names it too.
	previousRelease = "7f90b10dc"
)

// buildRelease builds a release from the repository's history. It uses the same flags as
// packaging/check.sh, so both builds share Go's build cache.
func buildRelease(commit string) (binary string, err error) {
	if out, err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		return "", fmt.Errorf("the history lacks commit %s, the release to upgrade from: use a clone, and git fetch --unshallow (%w: %s)", commit, err, out)
	}
	source := filepath.Join(buildFolder, commit)
	archive, binary := filepath.Join(source, "source.tar"), filepath.Join(source, "selvedge")
	if err := os.MkdirAll(source, 0o700); err != nil {
		return "", err
	}
	for _, step := range []struct {
		folder  string
		command []string
	}{
		{"..", []string{"git", "archive", "--output", archive, commit}},
		{source, []string{"tar", "-xf", archive}},
		// go run keeps the linked program in the build cache, which go build does not. It copies the program here instead of running it.
		{source, []string{"go", "run", "-exec", "cp", "-trimpath", "-ldflags", "-s -w -X main.version=" + commit, "./cmd/selvedge", binary}},
	} {
		c := exec.Command(step.command[0], step.command[1:]...)
		c.Dir, c.Env = step.folder, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := c.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", c, err, out)
		}
	}
	return binary, nil
}

// rollingWriter writes continuously at one location. Each transaction inserts a document and increments a counter that all locations share.
type rollingWriter struct {
	name         string
	client       *client.Client
	acknowledged atomic.Int64 // the documents NAME-0 up to this one, exclusive, are committed
}

const rollingWrite = `INSERT {_key: @key} INTO documents
FOR c IN counters UPDATE c WITH {n: c.n + 1} IN counters`

// run writes until ctx ends. It retries a failed write until its document exists, so that the counter equals the number of documents.
func (w *rollingWriter) run(ctx context.Context) {
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-pace.C:
		}
		key := w.key(w.acknowledged.Load())
		err := w.client.QueryAll(ctx, client.Query{Text: rollingWrite, Bind: map[string]any{"key": key}}, new([]any))
		committed := err == nil
		if !committed {
			_, committed, _ = w.client.Exists(ctx, "documents", key) // after an error the write is repeated
		}
		if committed {
			w.acknowledged.Add(1)
		}
	}
}

func (w *rollingWriter) key(n int64) string { return fmt.Sprintf("%s-%d", w.name, n) }

// awaitReplicated waits until each writer has made further commits, and the locations of all writers have them.
func awaitReplicated(t *testing.T, writers []*rollingWriter, when string) {
	t.Helper()
	const more = 20
	keys := make([]string, len(writers))
	for i, w := range writers {
		keys[i] = w.key(w.acknowledged.Load() + more)
	}
	until(t, "replication "+when, func() string {
		for _, reader := range writers {
			for _, key := range keys {
				if _, found, err := reader.client.Exists(t.Context(), "documents", key); !found {
					return fmt.Sprintf("no %s at %s, %v", key, reader.name, err)
				}
			}
		}
		return ""
	})
}

// lostWrites describes a write that a location lacks or has applied twice, or returns "".
func lostWrites(t *testing.T, reader *rollingWriter, writers []*rollingWriter) string {
	t.Helper()
	keys := map[string]bool{}
	err := reader.client.ExportEach(t.Context(), "documents", func(document json.RawMessage) error {
		var meta client.Meta
		err := json.Unmarshal(document, &meta)
		keys[meta.Key] = true
		return err
	})
	if err != nil {
		return fmt.Sprintf("export at %s: %v", reader.name, err)
	}
	for _, w := range writers {
		for n := range w.acknowledged.Load() {
			if !keys[w.key(n)] {
				return fmt.Sprintf("%s lacks %s, which was acknowledged", reader.name, w.key(n))
			}
		}
	}
	var counter struct{ N int }
	if _, err := reader.client.Get(t.Context(), "counters", "all", &counter); err != nil || counter.N != len(keys) {
		return fmt.Sprintf("the counter at %s is %d for %d documents, %v", reader.name, counter.N, len(keys), err)
	}
	return ""
}

// releaseBuilds holds a function for each commit that builds it once, since parallel tests share its folder.
var releaseBuilds sync.Map

func releaseBinary(t *testing.T, commit string) string {
	t.Helper()
	build, _ := releaseBuilds.LoadOrStore(commit, sync.OnceValues(func() (string, error) { return buildRelease(commit) }))
	binary, err := build.(func() (string, error))()
	must(t, err)
	return binary
}

// startRelease starts the cluster of the documentation with the binary of an earlier release.
func startRelease(t *testing.T, commit string) *planetOfProcesses {
	t.Helper()
	binary := releaseBinary(t, commit)
	m := newMesh(t, nil)
	m.launchBinary(binary)
	return m
}

// launchBinary starts all locations with one version of the program.
func (m *planetOfProcesses) launchBinary(binary string) {
	for i, file := range m.files {
		m.processes[i] = startBinary(m.t, binary, m.folder, m.env, "serve", "--config", file)
	}
	for _, p := range m.processes {
		p.waitReady()
	}
}

// startWriters starts a release, and gives it a fabric and a writer for each location.
func startWriters(t *testing.T, release string) (*planetOfProcesses, []*rollingWriter) {
	t.Helper()
	m := startRelease(t, release)
	must(t, at(t, m.port).CreateFabric(t.Context(), "shop", m.names...))
	var writers []*rollingWriter
	for i, name := range m.names {
		// The writer does its own retries, because the client would pause for the 5 s that a starting location asks for.
		c, err := client.New(client.Config{URL: url(m.port + i), APIKey: apiKey, Fabric: "shop", Retries: -1})
		must(t, err)
		t.Cleanup(c.CloseIdle)
		writers = append(writers, &rollingWriter{name: name, client: c})
	}
	first := writers[0].client
	for _, spec := range []client.CollectionSpec{{Name: "documents"}, {Name: "counters", CRDT: map[string]client.CRDT{"n": {Type: "counter"}}}} {
		_, err := first.CreateCollection(t.Context(), spec)
		must(t, err)
	}
	_, err := first.Insert(t.Context(), "counters", map[string]any{"_key": "all", "n": 0}, writeOptions())
	must(t, err)
	for _, w := range writers {
		until(t, "the counter at "+w.name, func() string { return lostWrites(t, w, nil) })
	}
	return m, writers
}

// longToken returns a session token of version 1 with 60 locations of a fabric that no request uses.
func longToken() string {
	const rows, someTime = 60, 1_780_000_000_000 << 16
	raw := append(binary.BigEndian.AppendUint64([]byte{1, 1}, 7), rows)
	for origin := range byte(rows) {
		raw = binary.AppendUvarint(append(raw, origin+1), someTime)
	}
	return base64.RawURLEncoding.EncodeToString(raw)
}

// nextToken makes a request with a session token, and returns the token of the reply.
func nextToken(t *testing.T, port int, token string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url(port)+"/_api/collection", nil)
	must(t, err)
	request.Header.Set("Authorization", "apikey "+apiKey)
	request.Header.Set("Selvedge-Session", token)
	reply, err := http.DefaultClient.Do(request)
	must(t, err)
	must(t, reply.Body.Close())
	next := reply.Header.Get("Selvedge-Session")
	if reply.StatusCode != http.StatusOK || next == "" {
		t.Fatalf("the token %s is answered with %s and the token %q", token, reply.Status, next)
	}
	return next
}

// awaitLog waits until a process has printed a text.
func awaitLog(t *testing.T, p *process, text string) {
	t.Helper()
	if !eventually(func() bool { return strings.Contains(p.text(), text) }) {
		t.Fatalf("no %q in:\n%s", text, p.text())
	}
}

// upgradeInTurn also takes the first location back to the last release, which works only until all are upgraded.
func upgradeInTurn(t *testing.T, m *planetOfProcesses, writers []*rollingWriter) {
	last, older := len(m.names)-1, releaseBinary(t, previousRelease)
	restart := func(i int, binary string) {
		m.processes[i].stop()
		awaitReplicated(t, slices.Delete(slices.Clone(writers), i, i+1), "without "+m.names[i])
		m.processes[i] = startBinary(t, binary, m.folder, m.env, "serve", "--config", m.files[i])
		m.processes[i].waitReady()
		awaitReplicated(t, writers, "after the restart of "+m.names[i])
		nextToken(t, m.port, nextToken(t, m.port+i, longToken())) // the anchor must accept the tokens of the other version
	}
	restart(last, built)
	restart(last, older)
	for i := range slices.Backward(m.names) { // upgrade the anchor (the membership coordinator) last
		restart(i, built)
	}
	awaitLog(t, m.processes[last], "earlier ones are refused from now on")
	m.processes[last].stop()
	refusing := startBinary(t, older, m.folder, m.env, "serve", "--config", m.files[last])
	awaitLog(t, refusing, "start the release that last ran here")
	<-refusing.exited
	m.launch(last)
	m.processes[last].waitReady()
	awaitReplicated(t, writers, "after the refused downgrade")
}

// upgradeAtOnce begins like a rolling upgrade, which is refused. So each location has writes that the others lack when all are stopped.
func upgradeAtOnce(t *testing.T, m *planetOfProcesses, writers []*rollingWriter) {
	const advice = "upgrade it to 0.4.0 first, or stop all locations"
	last := len(m.names) - 1
	m.processes[last].stop()
	m.launch(last)
	m.processes[last].waitReady()
	awaitLog(t, m.processes[last], advice)
	awaitAnswer(t, m.port+last, "/health/ready", advice)
	for _, p := range m.processes {
		p.stop()
	}
	m.launchBinary(built)
	awaitReplicated(t, writers, "after the upgrade")
}

// TestUpgradeWhileWriting follows docs/operate/upgrade.md on clusters of the first and the last release.
func TestUpgradeWhileWriting(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	for _, release := range []string{firstRelease, previousRelease} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			upgradeWhileWriting(t, release)
		})
	}
}

func upgradeWhileWriting(t *testing.T, release string) {
	m, writers := startWriters(t, release)
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	for _, w := range writers {
		writing.Go(func() { w.run(ctx) })
	}
	awaitReplicated(t, writers, "before the upgrade")
	before, wrong := m.incarnations()
	if wrong != "" {
		t.Fatal(wrong)
	}
	if release == previousRelease {
		upgradeInTurn(t, m, writers)
	} else {
		upgradeAtOnce(t, m, writers)
	}
	until(t, "packed tokens", func() string {
		if token := nextToken(t, m.port, longToken()); len(token) > len(longToken())/2 {
			return token
		}
		return ""
	})
	stop()
	writing.Wait()

	until(t, "all locations hold all writes", func() string {
		first, err := writers[0].client.Digest(t.Context(), "")
		if err != nil {
			return err.Error()
		}
		for _, w := range writers {
			if wrong := lostWrites(t, w, writers); wrong != "" {
				return wrong
			}
			if d, err := w.client.Digest(t.Context(), string(first.At)); err != nil || d.Digest != first.Digest {
				return fmt.Sprintf("digest %s at %s and %s at %s, %v", first.Digest, writers[0].name, d.Digest, w.name, err)
			}
		}
		return ""
	})
	m.sameDigests() // compares the system fabric
	if after, wrong := m.incarnations(); after != before {
		t.Errorf("incarnations were %s and are %s: a location had to join again %s", before, after, wrong)
	}
}

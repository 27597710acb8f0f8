package apptest

import (
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/apptest/released"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// CONTRIBUTING.md says how a release is recorded.
var (
	recordRelease = flag.String("record", "", "write the recordings of the release with this name instead of checking")
	recordSource  = flag.String("source", "..", "checkout whose clients are read")
)

const recordings = "testdata/released"

// checkReleases checks that one public interface of this source tree is compatible with its recording from each release. With
// -record it writes the recording instead.
func checkReleases(t *testing.T, file string, observe func(release string) (released.Facts, error)) {
	t.Helper()
	if *recordRelease != "" {
		facts, err := observe(*recordRelease)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(recordings, *recordRelease, file), []byte(facts.String()), 0o600))
		return
	}
	breaks, err := released.Check(os.DirFS(recordings), file, observe)
	must(t, err)
	for _, broken := range breaks {
		t.Error(broken)
	}
}

// releasedLocation starts a single location, and returns a function that sends it a request as root. Requests about
// machines and replica sets go to a second location, which has three.
func releasedLocation(t *testing.T) func(released.Request) released.Reply {
	t.Helper()
	port := testport.Take(t, 1)
	dev(t, t.TempDir(), port, "--locations", "fra", "--api-key", apiKey, "--root-password", "sample", "--wan", "none")
	machines := sync.OnceValue(func() *machinePlanet { return newMachinePlanet(t, []string{"SELVEDGE_MACHINE_TIMEOUT=2s"}, "fra") })
	return func(r released.Request) (reply released.Reply) {
		if strings.HasPrefix(r.Path, "/_api/machines") || strings.HasPrefix(r.Path, "/_api/sets") {
			return sendAsRoot(t, machines().port, r)
		}
		eventually(func() bool {
			reply = sendAsRoot(t, port, r)
			return !r.Poll || reply.Status != http.StatusAccepted
		})
		return reply
	}
}

func sendAsRoot(t *testing.T, port int, r released.Request) released.Reply {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), r.Method, url(port)+r.Path, strings.NewReader(r.Body))
	must(t, err)
	request.Header.Set("Authorization", "apikey "+apiKey)
	for name, text := range r.Headers {
		request.Header.Set(name, text)
	}
	reply, err := http.DefaultClient.Do(request)
	must(t, err)
	body, err := io.ReadAll(reply.Body)
	must(t, errors.Join(err, reply.Body.Close()))
	return released.Reply{Status: reply.StatusCode, Header: reply.Header.Get, Body: body}
}

func TestReleasedReplies(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	checkReleases(t, "replies.txt", func(release string) (released.Facts, error) {
		script, err := os.ReadFile(filepath.Join(recordings, release, "requests.txt"))
		must(t, err)
		return released.Replay(string(script), releasedLocation(t))
	})
}

func TestReleasedOpenAPI(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	document := releasedLocation(t)(released.Request{Method: http.MethodGet, Path: "/openapi.json"}).Body
	checkReleases(t, "openapi.txt", func(string) (released.Facts, error) { return released.OpenAPI(document) })
}

func TestReleasedGoClient(t *testing.T) {
	t.Parallel()
	checkReleases(t, "goclient.txt", func(string) (released.Facts, error) {
		return released.GoAPI(os.DirFS(filepath.Join(*recordSource, "client")))
	})
}

func TestReleasedJavaScriptClient(t *testing.T) {
	t.Parallel()
	checkReleases(t, "jsclient.txt", func(string) (released.Facts, error) {
		return released.TypeScriptAPI(os.DirFS(filepath.Join(*recordSource, "client", "js", "src")), "index", "react", "offline")
	})
}

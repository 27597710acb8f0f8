package apptest

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// sampleFolder is used to record a sample store when a version with a new format is released:
//
//	SELVEDGE_BINARY=BINARY go test ./apptest -run TestSampleStops -sample "$PWD/new"
//	tar -C new --exclude "dev-ca*" -czf apptest/testdata/sample/COMMIT.tar.gz data
var sampleFolder = flag.String("sample", "", "folder where TestSampleStops leaves its store")

// samples names the stores that released versions wrote, by commit. Each holds the data that testdata/sample/requests.jsonl writes.
var samples = []string{"601b33a", "7cbb6a5"}

// eachSample runs a check on the store of every released version, and on one
// that this version fills, as both must answer alike.
func eachSample(t *testing.T, check func(t *testing.T, fra *client.Client)) {
	t.Helper()
	for _, name := range samples {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			folder := t.TempDir()
			unpack(t, filepath.Join("testdata", "sample", name+".tar.gz"), folder)
			_, fra := openSample(t, folder, testport.Take(t, 2))
			check(t, fra)
		})
	}
	t.Run("today", func(t *testing.T) {
		t.Parallel()
		port := testport.Take(t, 2)
		_, fra := openSample(t, t.TempDir(), port)
		fillSample(t, port)
		check(t, fra)
	})
}

// openSample starts the locations fra and syd on a data folder.
func openSample(t *testing.T, folder string, port int) (*process, *client.Client) {
	t.Helper()
	p := dev(t, folder, port, "--locations", "fra,syd", "--api-key", apiKey, "--root-password", "sample", "--wan", "none", "--data", "data")
	return p, at(t, port)
}

// fillSample sends the requests of the sample to the location at a port.
func fillSample(t *testing.T, port int) {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", "sample", "requests.jsonl"))
	must(t, err)
	defer func() { _ = file.Close() }()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var r struct {
			Method, Path, Key string
			Body              json.RawMessage
			MayFail           bool // a later version may refuse this request
		}
		must(t, json.Unmarshal(lines.Bytes(), &r))
		request, err := http.NewRequestWithContext(t.Context(), r.Method, url(port)+r.Path, bytes.NewReader(r.Body))
		must(t, err)
		request.Header.Set("Authorization", "apikey "+apiKey)
		if r.Key != "" {
			request.Header.Set("Idempotency-Key", r.Key)
		}
		reply, err := http.DefaultClient.Do(request)
		must(t, err)
		text, err := io.ReadAll(reply.Body)
		must(t, errors.Join(err, reply.Body.Close()))
		if failed := reply.StatusCode >= http.StatusBadRequest || reply.Header.Get("X-C8-Error-Codes") != ""; failed && !r.MayFail {
			t.Fatalf("%s %s: %d %s", r.Method, r.Path, reply.StatusCode, text)
		}
	}
	must(t, lines.Err())
}

// unpack puts the files of an archive into a folder.
func unpack(t *testing.T, archive, folder string) {
	t.Helper()
	file, err := os.Open(archive)
	must(t, err)
	defer func() { _ = file.Close() }()
	plain, err := gzip.NewReader(file)
	must(t, err)
	root, err := os.OpenRoot(folder)
	must(t, err)
	defer func() { _ = root.Close() }()
	for files := tar.NewReader(plain); ; {
		entry, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		must(t, err)
		if entry.FileInfo().IsDir() {
			must(t, root.MkdirAll(strings.TrimSuffix(entry.Name, "/"), 0o700))
			continue
		}
		content, err := io.ReadAll(files)
		must(t, err)
		must(t, root.WriteFile(entry.Name, content, 0o600))
	}
}

// sampleCounts is how many documents the collections of the sample have.
var sampleCounts = map[string]int64{
	"ids": 20, "accounts": 3, "small": 20, "articles": 5, "places": 7, "roads": 3, "sessions": 2, "cache": 2,
}

func checkCounts(t *testing.T, c *client.Client) {
	t.Helper()
	for name, want := range sampleCounts {
		if n, err := c.Count(t.Context(), name); err != nil || n != want {
			t.Errorf("%s has %d documents, want %d, %v", name, n, want, err)
		}
	}
}

// All data that a released version stored is present after the upgrade, and can be written to.
func TestUpgradeKeepsAll(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		checkCounts(t, fra)
		again, err := fra.Insert(t.Context(), "small", json.RawMessage(`{"_key":"once","n":100}`), client.WriteOptions{IdempotencyKey: "sample-once"})
		var kept json.RawMessage
		stored, getErr := fra.Get(t.Context(), "small", "once", &kept)
		must(t, getErr)
		// The sample's idempotency key expires after ten minutes. The insert then runs again and conflicts.
		if forgotten := client.StatusOf(err) == http.StatusConflict; !forgotten && (err != nil || stored.Rev != again.Rev) {
			t.Errorf("the revision is %s, a repeated insert answers %s, %v", stored.Rev, again.Rev, err)
		}
		_, err = fra.Insert(t.Context(), "small", json.RawMessage(`{"_key":"k07","n":7}`), client.WriteOptions{})
		must(t, err)
		points := rowsOf(t, fra, `FOR m IN machines FILTER m.machine == "press" COLLECT WITH COUNT INTO n RETURN n`)
		if points != `[90]` {
			t.Errorf("the press has %s points", points)
		}
		shop := fra.InFabric("shop")
		if n, err := shop.Count(t.Context(), "things"); err != nil || n != 1 {
			t.Errorf("the fabric shop has %d things, %v", n, err)
		}
	})
}

// A digest of what a released version stored is the same at all locations, also while indexes are rebuilt.
func TestUpgradeKeepsDigests(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		until(t, "equal digests", func() string {
			mesh, err := fra.Mesh(t.Context())
			must(t, err)
			one, err := fra.Digest(t.Context(), "")
			must(t, err)
			for _, l := range mesh.Locations {
				there, err := fra.At(l.URL)
				must(t, err)
				if d, err := there.Digest(t.Context(), string(one.At)); err != nil || d.Digest != one.Digest {
					return fmt.Sprintf("%s at fra, %s at %s, %v", one.Digest, d.Digest, l.Name, err)
				}
			}
			return ""
		})
	})
}

// rowsOf runs a query and gives all of its rows as JSON.
func rowsOf(t *testing.T, c *client.Client, text string) string {
	t.Helper()
	var rows []json.RawMessage
	must(t, c.QueryAll(t.Context(), client.Query{Text: text}, &rows))
	joined, err := json.Marshal(rows)
	must(t, err)
	return string(joined)
}

// A store keeps the sample data across a clean stop. With -sample, the test leaves the store behind as a new sample.
func TestSampleStops(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	folder, port := t.TempDir(), testport.Take(t, 2)
	if *sampleFolder != "" {
		folder = *sampleFolder
	}
	first, _ := openSample(t, folder, port)
	fillSample(t, port)
	until(t, "the sample", func() string {
		for name, want := range sampleCounts {
			if n, err := at(t, port+1).Count(t.Context(), name); (err != nil || n != want) && name != "accounts" {
				return fmt.Sprintf("%s has %d documents at syd, %v", name, n, err)
			}
		}
		return ""
	})
	first.stop()
	if *sampleFolder == "" {
		_, again := openSample(t, folder, port)
		checkCounts(t, again)
	}
}

package http_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// zipOf makes an archive with one file.
func zipOf(name, content string, method uint16) string {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	file, _ := archive.CreateHeader(&zip.FileHeader{Name: name, Method: method})
	_, _ = io.WriteString(file, content)
	_ = archive.Close()
	return out.String()
}

func TestImportUnpacksUncompressedJSONLines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		lines := strings.Repeat("{\"n\":1}\n", 50)
		var stored bytes.Buffer
		packer, _ := gzip.NewWriterLevel(&stored, gzip.NoCompression)
		_, _ = io.WriteString(packer, lines)
		_ = packer.Close()
		for name, body := range map[string]string{"zip": zipOf("a.jsonl", lines, zip.Store), "gzip": stored.String()} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
			wantMembers(t, w.good(201, "POST", base+"/import?collection="+name, body), map[string]string{"created": "50", "errors": "0"})
		}
	})
}

// Exported documents are imported as plain JSON: repeating the import returns 201 with an error count, not an error status.
func TestImportTreatsExportedDocumentsAsPlainJSON(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for i, body := range []string{
			`{"_id":"old/k", "_key":"k", "_rev":"_x", "price": "$5", "at": {"$date": "2024-05-01T00:00:00Z"}}` + "\r\n",
			"[\n  {\n    \"_id\": \"old/k\",\n    \"_key\": \"k\"\n  }\n]",
			`{"_id":"old/k","_key":"k","type":"Feature","features":["a"]}`,
		} {
			name := fmt.Sprint("c", i)
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
			wantMembers(t, w.good(201, "POST", base+"/import?collection="+name, body), map[string]string{"created": "1"})
			wantMembers(t, w.good(201, "POST", base+"/import?collection="+name, body), map[string]string{"errors": "1"})
		}
	})
}

func TestImportCountsWhatItUnpacksToDisk(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{ImportBytes: 10_000})
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		body := gzipped(zipOf("a.csv", "a\n"+strings.Repeat("x", 6000), zip.Store))
		other, err := w.server.Spools().Lease("demo", 10_000)
		if err != nil || other.Grow(5000) != nil {
			t.Fatal("no lease:", err)
		}
		wantMembers(t, w.bad(413, 413, "POST", base+"/import?collection=c", body), map[string]string{"errorMessage": "limits.import"})
		other.Release()
		w.good(201, "POST", base+"/import?collection=c", body)
		w.good(201, "POST", base+"/import?collection=c", body)
		w.server.Spools().Reserve = math.MaxInt64 / 2
		wantMembers(t, w.bad(413, 413, "POST", base+"/import?collection=c", body), map[string]string{"errorMessage": "disk space"})
	})
}

func TestImportWithIdempotencyKeyWritesNoRowTwice(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{Items: 10})
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		for i, body := range []string{strings.Repeat("{}\n", 11), "n\n" + strings.Repeat("1\n", 11)} {
			reply := w.bad(400, 10, "POST", base+"/import?collection=c", body, "Idempotency-Key", fmt.Sprint("long", i))
			wantMembers(t, reply, map[string]string{"errorMessage": "primaryKey"})
		}
		w.expectCount("c", "0")
		for range 2 {
			w.good(201, "POST", base+"/import?collection=c&onError=stop", "n\n"+strings.Repeat("1\n", 10), "Idempotency-Key", "short")
			w.good(201, "POST", base+"/import?collection=c&primaryKey=n", "n\n"+strings.Join(strings.Split("abcdefghijk", ""), "\n"), "Idempotency-Key", "keyed")
			w.expectCount("c", "21")
		}
		w.bad(409, 1210, "POST", base+"/import?collection=c&onError=stop", "_key\na\nz\n", "Idempotency-Key", "stopped")
	})
}

func TestMemoryIntensiveImportsWaitForDecoderSlots(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		body := zipOf("a.csv", "n\n1\n", zip.Deflate)
		acquire := func(tenant string) {
			if err := w.server.AcquireDecoder(t.Context(), tenant); err != nil {
				t.Fatal(err)
			}
		}
		expectRefusal := func() {
			status, reply := w.upload("collection=c", strings.NewReader(body))
			if wantMembers(t, reply, map[string]string{"errorMessage": "at a time"}); status != 503 {
				t.Errorf("the status is %d", status)
			}
		}
		acquire("demo")
		acquire("demo")
		expectRefusal() // the tenant's limit of decoder slots
		acquire("other")
		w.server.ReleaseDecoder("demo", false)
		acquire("other")
		expectRefusal() // the location's limit
		_, plain := w.upload("collection=c", strings.NewReader(gzipped("n\n1\n")))
		wantMembers(t, plain, map[string]string{"created": "1"})
		time.AfterFunc(time.Second, func() { w.server.ReleaseDecoder("other", false) })
		for _, parameters := range []string{"", "&member=none", ""} { // a failure frees its slot, too
			if status, reply := w.upload("collection=c"+parameters, strings.NewReader(body)); status == 503 {
				t.Errorf("with a free slot: %s", reply)
			}
		}
		w.expectCount("c", "3")
	})
}

func TestImportStopsUnpackingAtItsDeadline(t *testing.T) {
	t.Parallel() // in real time, because its deadline must pass while the file is unpacked
	w := newWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	// The file of a few kilobytes expands to 8 GiB, and its checksums are verified before the first row.
	body := gzipped(strings.Repeat(gzipped(strings.Repeat("\n", 1<<20)), 8<<10))
	w.bad(504, 30004, "POST", base+"/import?collection=c", body, "Selvedge-Deadline", "50ms")
}

// A CSV export has columns for fields that appear only in late rows, and quotes strings that look like other types.
func TestCSVExportIncludesLateFieldsAndQuotesStrings(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(201, "POST", base+"/import?collection=c", strings.Repeat("{}\n", 1100)+`{"_key":"zz","code":"12E4","empty":"","n":1.50,"sum":"=1+1","yes":"true"}`)
		for parameters, sum := range map[string]string{"": "=1+1", "&escapeFormulas=true": "'=1+1"} {
			got := w.call("GET", base+"/export/c?format=csv"+parameters, "").body
			if !strings.HasPrefix(got, "_key,code,empty,n,sum,yes\n") || !strings.HasSuffix(got, `zz,"12E4","",1.50,`+sum+`,"true"`+"\n") {
				t.Errorf("%.40q ... %q", got, got[max(0, len(got)-60):])
			}
		}
	})
}

package http_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

const photo = base + "/files/c/a/photo"

func newFileWorld(t *testing.T, limits api.Limits) *world {
	w := limitedWorld(t, limits)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	w.good(202, "POST", base+"/document/c", `[{"_key":"a","owner":"ann"},{"_key":"b","owner":"bob"}]`)
	return w
}

func seededBytes(size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return string(data)
}

func etagOf(content string) string { return fmt.Sprintf(`"%x"`, sha256.Sum256([]byte(content))) }

func (w *world) wantFile(status int, path, content string, header ...string) http.Header {
	w.t.Helper()
	got := w.sendUnchecked("GET", path, "", header...)
	if got.Code != status || got.Body.String() != content || status != 304 && got.Header().Get("Content-Length") != fmt.Sprint(len(content)) {
		w.t.Fatalf("GET %s %q: %d with %d bytes %.200q, %v; want %d with %d", path, header, got.Code, got.Body.Len(), got.Body, got.Header(), status, len(content))
	}
	return got.Header()
}

// putStream uploads with a declared length, which may be -1.
func (w *world) putStream(status int, path string, length int64, body io.Reader, header ...string) {
	w.t.Helper()
	hr, got := httptest.NewRequest("PUT", "http://localhost"+w.inFabric(path), body), httptest.NewRecorder()
	hr.ContentLength = length
	hr.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	if w.server.ServeHTTP(got, hr); got.Code != status {
		w.t.Fatalf("PUT %s %q: %d %s, want %d", path, header, got.Code, got.Body, status)
	}
}

// onFileRead is an empty body that runs a function when it is read.
type onFileRead func()

func (f onFileRead) Read([]byte) (int, error) { f(); return 0, io.EOF }

func (w *world) refusesUnread(status int, path string, header ...string) {
	w.t.Helper()
	w.putStream(status, path, PieceBytes+1, onFileRead(func() { w.t.Errorf("PUT %s %q has read the body", path, header) }), header...)
}

func checkFileTransfers(w *world, path string) {
	content := seededBytes(PieceBytes + files.ChunkBytes + 7)
	for _, data := range []string{"", "\xff\xfea", content[:PieceBytes]} {
		w.putStream(201, path, -1, strings.NewReader(data))
		w.wantFile(200, path, data)
	}
	first := w.good(201, "PUT", path, content, "Idempotency-Key", path)
	w.putStream(400, path, -1, io.MultiReader(strings.NewReader(content[1:]), iotest.ErrReader(io.ErrUnexpectedEOF)))
	w.wantFile(200, field(w.t, w.good(201, "POST", path+"/link", ""), "url").Str(), content, "Authorization", "")
	w.wantFile(206, path, content[5:len(content)-2], "Range", fmt.Sprint("bytes=5-", len(content)-3))
	w.wantFile(304, path, "", ifNoneMatch, etagOf(content))
	if got := w.call("HEAD", path, "").header; got.Get("Content-Length") != fmt.Sprint(len(content)) || got.Get("Etag") != etagOf(content) {
		w.t.Error(got)
	}
	w.good(200, "DELETE", path, "")
	if repeat := w.good(201, "PUT", path, content, "Idempotency-Key", path); repeat.String() != first.String() {
		w.t.Errorf("the repeat gets %s, want %s", repeat, first)
	}
	w.putStream(422, path, -1, strings.NewReader("x"+content[1:]), "Idempotency-Key", path)
	w.bad(404, 30220, "GET", path, "")
}

func TestFileTransfers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{BodyBytes: 1 << 20})
		w.good(200, "POST", base+"/collection", `{"name":"c","isLocal":true}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"a"}`)
		checkFileTransfers(w, photo)
	})
}

func TestFilesAtAFollower(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.moveFabric(followerB, false)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"a"}`)
		checkFileTransfers(w.world, photo)
		checkBlobs(w.world)
	})
}

func TestFilesAtAnOutsider(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"placed","placement":{"by":"_key"},"files":{"types":["application/*"]}}`)
		w.good(200, "POST", base+"/collection", `{"name":"c","placement":{"shardBy":"owner","shards":2},"files":{"maxSize":1}}`)
		w.good(202, "POST", base+"/document/placed", `{"_key":"eu:a"}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"a","owner":"ann"}`)
		w.use(w.outsider)
		checkFileTransfers(w.world, base+"/files/placed/eu:a/photo")
		w.refusesUnread(404, base+"/files/placed/eu:none/photo")
		w.refusesUnread(415, base+"/files/placed/eu:a/photo", "Content-Type", "text/plain")
		w.refusesUnread(413, photo)
		w.good(201, "PUT", photo, "1")
		w.wantFile(200, field(t, w.good(201, "POST", photo+"/link", ""), "url").Str(), "1", "Authorization", "")
	})
}

func TestFileRangesAndPreconditions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		w.bad(412, 30223, "PUT", photo, "x", ifMatch, "*")
		rev := field(t, w.good(201, "PUT", photo, "abcde", ifNoneMatch, "*"), "_rev").Str()
		w.good(200, "GET", base+"/document/c/a", "", ifMatch, rev)
		for ranges, want := range map[string]string{"1-2": "bc", "3-": "de", "-1": "e", "-9": "abcde", "4-99999999999999999999": "e"} {
			w.wantFile(206, photo, want, "Range", "bytes="+ranges, "If-Range", etagOf("abcde"))
		}
		w.wantFile(200, photo, "abcde", "Range", "bytes=0-1,3-4")
		w.wantFile(200, photo, "abcde", "Range", "bytes=0-1", "If-Range", etagOf("x"))
		w.bad(416, 30225, "GET", photo, "", "Range", "bytes=5-")
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			w.bad(412, 30223, method, photo, "", ifMatch, etagOf("x"))
		}
		w.good(200, "DELETE", photo, "", ifMatch, etagOf("abcde"))
		w.bad(404, 30220, "DELETE", photo, "")
	})
}

func TestFileUploadResumes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const chunk, path = files.ChunkBytes, photo + "?upload=one"
		content := seededBytes(3 * chunk)
		piece := func(status, from, end int, want string) {
			t.Helper()
			if got := w.call("PUT", path, content[from:end], "Content-Range", fmt.Sprintf("bytes %d-%d/%d", from, end-1, len(content))); got.status != status || !strings.Contains(got.body, want) {
				t.Fatalf("%d to %d: %d %s, want %d with %s", from, end, got.status, got.body, status, want)
			}
		}
		piece(202, 0, chunk+9, fmt.Sprint(`"offset":`, chunk))
		piece(409, 2*chunk, 3*chunk, fmt.Sprint(`"offset":`, chunk))
		piece(202, 9, 2*chunk, fmt.Sprint(`"offset":`, 2*chunk))
		if own, other := w.call("GET", path, ""), w.call("GET", path, "", w.caller("bob", `{"fabric":["write"]}`)...); own.body != fmt.Sprintf(`{"offset":%d}`, 2*chunk) || other.body != `{"offset":0}` {
			t.Error(own.body, other.body)
		}
		w.bad(404, 30220, "GET", photo, "")
		piece(201, 2*chunk, 3*chunk, etagOf(content))
		piece(201, 2*chunk, 3*chunk, etagOf(content))
		w.wantFile(200, photo, content)
		w.good(201, "PUT", photo, "newer")
		piece(412, 2*chunk, 3*chunk, "has finished before")
		w.wantFile(200, photo, "newer")
		w.good(200, "DELETE", photo, "")
		piece(412, 0, 3*chunk, "has finished before")
		w.bad(404, 30220, "GET", photo, "")
		w.bad(400, 10, "PUT", photo, "ab", "Content-Range", "bytes 0-1/2")
		for _, body := range []string{"a", "abc"} {
			w.putStream(400, photo+"?upload=two", -1, strings.NewReader(body), "Content-Range", "bytes 0-1/2")
		}
		detached := w.good(201, "PUT", base+"/files/c/new/photo?attach=false", "later").Without("name").Without("_key")
		w.good(202, "POST", base+"/document/c", `{"_key":"new","_files":{"photo":`+detached.String()+`}}`)
		w.wantFile(200, base+"/files/c/new/photo", "later")
	})
}

func TestFileChecksPrecedeAndFollowTheBody(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const rights, properties = `{"collections":{"c":["read","write"]},`, base + "/collection/c/properties"
		bob := w.caller("bob", rights+`"rows":{"c":"d.owner == @user"}}`)
		blind := w.caller("blind", rights+`"fields":{"c":{"hide":["_files"]}}}`)
		courier := w.caller("courier", rights+`"fields":{"c":{"change":["_files.photo"]}}}`)
		w.good(201, "PUT", photo, "kept", courier...)
		w.good(202, "PUT", base+"/document/c/a", `{"owner":"ann"}`, courier...) // it keeps the files
		w.refusesUnread(403, photo+"2", courier...)
		w.refusesUnread(403, photo, blind...)
		w.refusesUnread(404, photo, bob...)
		w.refusesUnread(404, photo+"?attach=false", bob...)
		w.refusesUnread(412, photo, ifNoneMatch, "*")
		w.refusesUnread(400, photo, "Content-Type", "image/png, text/html")
		for _, method := range []string{"GET", "DELETE"} {
			w.bad(404, 30220, method, photo, "", blind...)
			w.bad(404, 1202, method, photo, "", bob...)
		}
		for change, status := range map[string]int{`{"readOnly":true}`: 409, `{"files":{"maxSize":9}}`: 413, `{"files":{"types":["image/*"]}}`: 415} {
			w.putStream(status, photo, 5000, io.MultiReader(strings.NewReader(seededBytes(5000)), onFileRead(func() { w.good(200, "PUT", properties, change) })))
			w.refusesUnread(status, photo)
			w.good(200, "PUT", properties, `{"readOnly":false,"files":null}`)
		}
		w.putStream(404, base+"/files/c/b/photo", -1, onFileRead(func() { w.good(202, "PATCH", base+"/document/c/b", `{"owner":"ann","_files":[1]}`) }), bob...)
		w.refusesUnread(400, base+"/files/c/b/photo")
		w.most.Store(&api.TenantLimits{StoredBytes: 1 << 20})
		w.refusesUnread(429, photo)
		w.wantFile(200, photo, "kept")
		w.good(200, "DELETE", photo, "", courier...)
		w.bad(404, 30220, "GET", photo, "")
		w.good(200, "PUT", properties, `{"files":{"maxSize":0}}`)
		w.bad(413, 30221, "PUT", photo, "")
		newFileWorld(t, api.Limits{FileBytes: 1 << 20}).putStream(413, photo, -1, rand.NewChaCha8([32]byte{}))
	})
}

func TestFileLinks(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		ann := w.caller("ann", `{"collections":{"c":["read","write"]},"rows":{"c":"d.owner == @user"}}`)
		w.good(201, "PUT", photo, "one", "Content-Type", "image/png")
		link := field(t, w.good(201, "POST", photo+"/link", `{"seconds":600}`, ann...), "url").Str()
		if h := w.wantFile(200, link+"&download=true", "one", "Authorization", ""); !strings.HasPrefix(h.Get("Content-Disposition"), "attachment") {
			t.Error(h)
		}
		_, token, _ := strings.Cut(link, "&link=")
		for _, request := range []string{"PUT " + link, "DELETE " + link, "GET " + link + "&upload=1", "GET " + link + "AA", "GET " + base + "/changes?ticket=" + token,
			"GET " + strings.Replace(link, "/c/a/", "/c/b/", 1), "GET " + strings.Replace(link, "?version=", "?x=", 1), "POST " + strings.Replace(link, "?", "/link?", 1)} {
			method, path, _ := strings.Cut(request, " ")
			if got := w.call(method, path, "", "Authorization", ""); got.status != 401 {
				t.Errorf("%s: %d %s", request, got.status, got.body)
			}
		}
		w.good(201, "PUT", photo, "two")
		w.bad(404, 30220, "GET", link, "")
		w.good(202, "PATCH", base+"/document/c/a", `{"owner":"bob"}`)
		w.bad(404, 1202, "GET", link, "")

		ticket := "bearer " + field(t, w.good(201, "POST", base+"/ticket", `{"seconds":600}`), "ticket").Str()
		if end, _ := field(t, w.good(201, "POST", photo+"/link", "", "Authorization", ticket), "expiresAt").Int64(); end > w.server.Service().Now()/1000+601 {
			t.Error("the link outlives the ticket of its maker")
		}
	})
}

func TestFilesNeverRunAndNamesStayText(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const name = `送り状 "a"; b/c\%41+'.html`
		path := base + "/files/c/a/" + url.PathEscape(name)
		for sent, want := range map[string]string{"IMAGE/PNG": "inline image/png", "text/html": "attachment text/html", "image/svg+xml": "attachment image/svg+xml",
			"video/x+xml": "attachment video/x+xml", "Text/JavaScript;charset=utf-8": "attachment application/octet-stream"} {
			w.sendUnchecked("PUT", path, sent, "Content-Type", sent)
			link := field(t, value.Lazy(w.sendUnchecked("POST", path+"/link", "").Body.Bytes()), "url").Str()
			h := w.wantFile(200, link, sent)
			disposition, parameters, err := mime.ParseMediaType(h.Get("Content-Disposition"))
			if err != nil || parameters["filename"] != name || disposition+" "+h.Get("Content-Type") != want ||
				!strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") || h.Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s: %v, %v", sent, h, err)
			}
		}
		for _, bad := range []string{"a%0D%0Ab", "%FF", "%2E%2E", strings.Repeat("n", 256)} {
			w.refusesUnread(400, base+"/files/c/a/"+bad)
		}
	})
}

func checkBlobs(w *world) {
	const blobs = base + "/kv/blobs"
	set := func(status int, meta, content string, header ...string) string {
		w.t.Helper()
		got := w.sendUnchecked("PUT", blobs+"/value", BlobFormOf(meta, content), append(header, "Content-Type", FormType+"; boundary=X")...)
		if got.Code != status {
			w.t.Fatalf("%s: %d %s, want %d", meta, got.Code, got.Body, status)
		}
		return got.Body.String()
	}
	w.good(200, "POST", blobs+"?expiration=true", `{"blobs":true}`)
	content := seededBytes(files.ChunkBytes + 1)
	set(202, `{"_key":"a"}`, "")
	set(202, `{"_key":"a","expireAt":-1}`, content)
	for _, r := range [][3]string{{"GET", "/value/a"}, {"POST", "/values"}, {"POST", "/values", `["a","none"]`}} {
		got := w.sendUnchecked(r[0], blobs+r[1], r[2], "Accept", FormType)
		meta, mediaType, stored, err := ParseBlobForm(got.Header().Get("Content-Type"), got.Body.Bytes())
		if err != nil || stored != content || mediaType != "image/png" || !strings.Contains(meta, `"expireAt":-1`) {
			w.t.Errorf("%s: %d %.300q, %v", r, got.Code, got.Body, err)
		}
	}
	w.wantFile(200, base+"/files/blobs/a/value", content)
	w.good(200, "GET", blobs+"/value/a", "")
	if first, repeat := set(202, `{}`, "x", "Idempotency-Key", "blob"), set(202, `{}`, "x", "Idempotency-Key", "blob"); first != repeat {
		w.t.Error(first, repeat)
	}
	ann := w.caller("ann", `{"collections":{"blobs":["read","write"]},"rows":{"blobs":"d._key == @user"}}`)
	set(202, `{"_key":"ann"}`, "x", ann...)
	set(403, `{"_key":"bob"}`, "x", ann...)
	w.bad(404, 101000, "GET", blobs+"/value/a", "", append(ann, "Accept", FormType)...)
	set(400, `[]`, "x")
	set(413, `{}`, strings.Repeat("x", MaxBlobBytes+1))
	w.bad(400, 10, "PUT", blobs+"/value", `{"_key":"a","value":1}`)
}

func TestKeyValueBlobs(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		checkBlobs(newWorld(t))
	})
}

package site

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"
)

func (l *location) visit(path string, header ...string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	l.site().Serve(w, r, Address{Path: path})
	return w
}

func TestOptionsRouteAndReplicate(t *testing.T) {
	t.Parallel()
	at := openReplicas(t)
	l, set := at[0], files{"index.html": []byte("app"), "about.html": []byte("about"), "api/file": nil}
	l.deploy(set)
	l.must(l.store.Put(t.Context(), l.fabric, set, Options{Fallback: "index.html", Handlers: map[string]string{"/api": "a", "/api/v2": "b"}}))
	for at[1].receive(l) {
	}
	const stored = `"options":{"fallback":"index.html","handlers":{"/api":"a","/api/v2":"b"}}}`
	if text, _ := json.Marshal(at[1].site().head); !strings.HasSuffix(string(text), stored) {
		t.Errorf("the head is %s", text)
	}
	for path, want := range map[string]string{"/about": "about", "/orders/7": "app", "/missing.js": ""} {
		if got := at[1].visit(path).Body.String(); got != want {
			t.Errorf("%s: %q", path, got)
		}
	}
	if got := l.visit("/users/a.b", "Accept", "text/html"); got.Body.String() != "app" || got.Header().Get("Vary") != "Accept" {
		t.Errorf("a route with a dot: %v", got)
	}
	for path, want := range map[string]string{"/api": "a", "/api/v2/x": "b", "/api/v22": "a", "/apis": "", "/api/file": ""} {
		if got := l.site().Handler(Address{Path: path}, true); got != want {
			t.Errorf("%s: the handler %q", path, got)
		}
	}
	if l.deploy(set); !l.site().Options().IsZero() {
		t.Error("the options outlast a deploy without them")
	}
	for _, bad := range []Options{{Fallback: "none"}, {Handlers: map[string]string{"/api/*": "a"}}, {Handlers: map[string]string{"/api/": "a"}},
		{Handlers: map[string]string{"/": ""}}, {Fallback: "index.html", Handlers: map[string]string{"/": "a"}}} {
		if l.store.Put(t.Context(), l.fabric, set, bad) == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}

func TestCompression(t *testing.T) {
	t.Parallel()
	l, script := openReplicas(t)[0], bytes.Repeat([]byte("alert(1);"), 20_000)
	l.deploy(files{"app.js": script})
	for accepted, want := range map[string]string{"": "", "GZIP": "gzip", "gzip, br": "br", "br; q=0, *": "gzip", "gzip;q=0.5, identity": "", "zstd": ""} {
		got := l.visit("/app.js", "Accept-Encoding", accepted)
		var body io.Reader = got.Body
		switch want {
		case "br":
			body = brotli.NewReader(body)
		case "gzip":
			body, _ = gzip.NewReader(body)
		}
		h := got.Header()
		if text, _ := io.ReadAll(body); !bytes.Equal(text, script) || h.Get("Content-Encoding") != want || strings.HasPrefix(h.Get("Etag"), "W/") != (want != "") {
			t.Errorf("%q: %v", accepted, h)
		}
		if again := l.visit("/app.js", "Accept-Encoding", accepted, "If-None-Match", h.Get("Etag")); again.Code != 304 || again.Header().Get("Vary") != "Accept-Encoding" {
			t.Errorf("%q again: %d %v", accepted, again.Code, again.Header())
		}
	}
	if got := l.visit("/app.js", "Accept-Encoding", "br", "Range", "bytes=0-4"); got.Body.String() != "alert" {
		t.Errorf("a range: %v", got.Header())
	}
	l.store.compressed.entries[variant{fileOf(script), "br"}] = []byte("cached")
	if l.visit("/app.js", "Accept-Encoding", "br").Body.String() != "cached" {
		t.Error("the file was compressed again")
	}
}

func FuzzChooseEncoding(f *testing.F) {
	f.Add("gzip;q=NaN, br;q=0.1")
	f.Fuzz(func(t *testing.T, accepted string) {
		if got := chooseEncoding(accepted); !strings.Contains(strings.ToLower(accepted), got) && !strings.Contains(accepted, "*") {
			t.Errorf("%q gives %s", accepted, got)
		}
	})
}

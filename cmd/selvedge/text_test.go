package main

import (
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"unicode/utf16"
)

func utf16LE(text string) string {
	out := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		out = binary.LittleEndian.AppendUint16(out, unit)
	}
	return string(out)
}

// A text reaches the location with its letters intact, or it is refused.
func TestTextsInOtherEncodings(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var bodies strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = io.Copy(&bodies, r.Body)
		w.WriteHeader(http.StatusBadRequest)
	}))
	defer server.Close()
	send := func(command, text string) (result, string) {
		command = strings.NewReplacer("FILE", write(t, "in.js", text), "TEXT", text).Replace(command)
		r := runWith(t, text, []string{"SELVEDGE_URL=" + server.URL}, strings.Fields(command)...)
		mu.Lock()
		defer mu.Unlock()
		defer bodies.Reset()
		return r, bodies.String()
	}
	const clean = `{"city":"Nîmes"}`
	ansi := strings.Replace(clean, "î", "\xee", 1)
	for _, command := range []string{"query --file FILE", "query", "put c/k @FILE", "put c/k", "fn deploy FILE", "pipeline deploy FILE", "fn secret set s", "stream publish s"} {
		_, want := send(command, clean)
		if !strings.Contains(want, "Nîmes") {
			t.Errorf("%s sends %q", command, want)
		}
		for _, text := range []string{"\ufeff" + clean, utf16LE(clean)} {
			if r, got := send(command, text); got != want {
				t.Errorf("%s sends %q for %q, want %q: %s", command, got, text, want, r.err)
			}
		}
		if r, got := send(command, ansi); got != "" || r.code == exitDone || !strings.Contains(r.err, "is not UTF-8 (byte 11, in line 1); save it as UTF-8") {
			t.Errorf("%s sends %q for Windows-1252: %s", command, got, r.err)
		}
	}
	for _, c := range [][3]string{
		{"query TEXT", ansi, "argument 2 is not UTF-8"},
		{"query 1 --bind a=TEXT", ansi, "argument 4 is not UTF-8"},
		{"query", utf16LE(clean)[2:], "UTF-16 without a byte order mark"},
		{"query", utf16LE(clean) + "\x00\xd8", "damaged UTF-16"},
	} {
		if r, got := send(c[0], c[1]); got != "" || !strings.Contains(r.err, c[2]) {
			t.Errorf("%s sends %q for %q: %s", c[0], got, c[1], r.err)
		}
	}
}

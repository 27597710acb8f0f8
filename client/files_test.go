package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// fileServer stores one file. fault runs before each request, and returns whether to break the reply off.
type fileServer struct {
	mu       sync.Mutex
	data     []byte
	sum      string
	requests int
	fault    func(s *fileServer) bool
}

func (s *fileServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	breaks, reply := s.fault(s), httptest.NewRecorder()
	body, _ := io.ReadAll(r.Body)
	var from, total int
	_, _ = fmt.Sscanf(r.Header.Get("Content-Range"), "bytes %d-%d/%d", &from, new(int), &total)
	switch {
	case r.Method == http.MethodGet:
		reply.Header().Set("ETag", `"`+s.sum+`"`)
		http.ServeContent(reply, r, "", time.Time{}, bytes.NewReader(s.data))
	case from > len(s.data):
		http.Error(reply, `{"errorNum":30224,"errorCode":"upload-offset"}`, http.StatusConflict)
	case from+len(body) == total:
		s.data = append(s.data[:from], body...)
		s.sum = fmt.Sprintf("%x", sha256.Sum256(s.data))
		fmt.Fprintf(reply, `{"id":"file","sha256":%q}`, s.sum)
	default:
		s.data = append(s.data[:from], body...)
		fmt.Fprintf(reply, `{"offset":%d}`, len(s.data))
	}
	maps.Copy(w.Header(), reply.Header())
	w.Header().Set("Content-Length", fmt.Sprint(reply.Body.Len()))
	if w.WriteHeader(reply.Code); breaks {
		reply.Body.Truncate(reply.Body.Len() / 2)
	}
	_, _ = reply.Body.WriteTo(w)
}

func serveFile(t *testing.T, fault func(*fileServer) bool) File {
	server := httptest.NewServer(&fileServer{fault: fault})
	t.Cleanup(server.Close)
	c, err := New(Config{URL: server.URL, Pause: func(context.Context, time.Duration) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	return c.File("c", "k", "n")
}

func downloadAll(t *testing.T, f File, o DownloadOptions) ([]byte, error) {
	r, err := f.Open(t.Context(), o)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func TestFileTransfersResume(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{0, 30, pieceBytes, pieceBytes + 1} {
		data, done := make([]byte, size), int64(-1)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		f := serveFile(t, func(s *fileServer) bool { return s.requests%3 != 0 })
		if _, err := f.Put(t.Context(), bytes.NewBuffer(data), UploadOptions{Progress: func(n int64) { done = n }}); err != nil || done != size {
			t.Fatalf("%d of %d bytes: %v", done, size, err)
		}
		for _, o := range []DownloadOptions{{Length: size}, {Offset: size / 3, Length: size / 2}} {
			if got, err := downloadAll(t, f, o); err != nil || !bytes.Equal(got, data[o.Offset:][:o.Length]) {
				t.Errorf("%+v: %d bytes, %v", o, len(got), err)
			}
		}
	}
}

func TestLostUploadBeginsAgain(t *testing.T) {
	t.Parallel()
	data := make([]byte, pieceBytes+1)
	for content, want := range map[io.Reader]error{bytes.NewReader(data): nil, bytes.NewBuffer(data): errUploadLost} {
		f := serveFile(t, func(s *fileServer) bool {
			if s.requests == 2 {
				s.data = nil
			}
			return false
		})
		if _, err := f.Put(t.Context(), content, UploadOptions{Size: pieceBytes + 1}); !errors.Is(err, want) {
			t.Errorf("%T: %v, want %v", content, err, want)
		}
	}
}

func TestDownloadNoticesOtherBytes(t *testing.T) {
	t.Parallel()
	for want, change := range map[error]func(*fileServer){
		ErrFileChanged: func(s *fileServer) { s.data, s.sum = nil, "other" },
		ErrFileDamaged: func(s *fileServer) { s.data[3]++ },
	} {
		f := serveFile(t, func(s *fileServer) bool {
			if s.requests == 3 {
				change(s)
			}
			return s.requests == 2
		})
		if _, err := f.Put(t.Context(), strings.NewReader("text"), UploadOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := downloadAll(t, f, DownloadOptions{}); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
}

// Exports use the hashes as the names of files.
func FuzzFilesOf(f *testing.F) {
	for _, sum := range []string{strings.Repeat("0", 64), "0/../" + strings.Repeat("0", 59)} {
		f.Add(`{"_files":{"a":{"id":"file-` + strings.Repeat("a", 32) + `","size":1,"type":"a/b","sha256":"` + sum + `"},"b":[]}}`)
	}
	f.Fuzz(func(t *testing.T, document string) {
		for _, file := range FilesOf([]byte(document)) {
			if len(file.SHA256) != 64 || strings.ContainsAny(file.SHA256, `./\`) {
				t.Error(file)
			}
		}
	})
}

package remote

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/s3test"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// caller stores what a source emits, as a pipeline would.
type caller struct {
	t       *testing.T
	source  *Source
	at      Position
	entries map[ObjectID][]byte
	got     []string // payloads, and "KEY: ERROR"
}

func newCaller(t *testing.T) *caller {
	c := &caller{t: t, entries: map[ObjectID][]byte{}}
	t.Cleanup(func() { c.source.Close() })
	return c
}

// open replaces the source by one that continues from what is stored. It lists a bucket nearly without a pause.
func (c *caller) open(options string) {
	c.t.Helper()
	if c.source != nil {
		c.source.Close()
	}
	program, err := pipeline.Read("@App:name('p') CREATE SOURCE r WITH (" + options + ") (v LONG); INSERT INTO out SELECT v FROM r;")
	if err != nil {
		c.t.Fatal(err)
	}
	s := program.Streams[0]
	cfg := &Config{Remote: s.Remote(), Stream: s, Clock: env.RealClock(), Objects: Objects{}, Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return env.Real().Net.Dial(ctx, "tcp", address)
	}}
	cfg.Interval = 5 * time.Millisecond
	for id, stored := range c.entries {
		if err := cfg.Objects.Add(id[:], stored); err != nil {
			c.t.Fatal(err)
		}
	}
	c.source = OpenSource(c.t.Context(), cfg, c.at)
}

func (c *caller) store(m *Message) bool {
	if m.Err != nil {
		c.got = append(c.got, m.Key+": "+m.Err.Error())
	} else if m.Payload != nil {
		c.got = append(c.got, string(m.Payload))
	}
	if c.at = *m.Position; m.Object != nil {
		if c.entries[m.Object.ID] = m.Object.Stored(); m.Object.Stored() == nil {
			delete(c.entries, m.Object.ID)
		}
	}
	return true
}

func (c *caller) await(done func() bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
	defer cancel()
	for !done() {
		if _, err := c.source.Wait(ctx, 10*time.Millisecond); err != nil {
			c.t.Fatalf("after %.500q: %v", c.got, err)
		}
		c.source.Take(c.store)
	}
	c.source.Take(c.store)
}

// expect checks that the new messages contain some texts, once the source has read all that a new listing has.
func (c *caller) expect(b *s3test.Bucket, want ...string) {
	c.t.Helper()
	listings := b.Listings() + 1 // the last request of a closed source may still be on its way
	if c.await(func() bool { return b.Listings() >= listings+2 }); !slices.EqualFunc(c.got, want, strings.Contains) {
		c.t.Fatalf("got %q, want %q", c.got, want)
	}
	c.got = nil
}

func row(v int) string { return fmt.Sprintf(`{"v":%d}`, v) }

func TestUnreadableObjectIsReportedOnceAndTriedAgain(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusForbidden, http.StatusNotFound, http.StatusInternalServerError} {
		b, c := s3test.Start(t), newCaller(t)
		b.Put("a", s3test.Object{Content: row(1), Status: status})
		b.Put("b", s3test.Object{Content: row(2)})
		c.open(b.Options())
		c.expect(b, "a: the object cannot be downloaded", row(2))
		c.open(b.Options())
		c.expect(b)
		b.Put("a", s3test.Object{Content: row(1)})
		c.expect(b, row(1))
	}
}

func TestBrokenDownloadRepeatsNoRow(t *testing.T) {
	t.Parallel()
	b, c := s3test.Start(t), newCaller(t)
	content := strings.Repeat(row(1)+strings.Repeat(" ", 100<<10)+"\n", 40)
	b.Put("a", s3test.Object{Content: content, CutAt: len(content) - 10})
	c.open(b.Options())
	isFault := func(got string) bool { return strings.HasPrefix(got, "a: ") }
	c.await(func() bool { return slices.ContainsFunc(c.got, isFault) })
	rows := len(slices.DeleteFunc(c.got, isFault)) // a later attempt may get further, and fail again
	if c.got = nil; rows == 0 {
		t.Error("no row precedes the failure")
	}
	c.source.Close()
	b.Put("a", s3test.Object{Content: content})
	c.open(b.Options())
	c.expect(b, slices.Repeat([]string{row(1)}, 40-rows)...)
}

func TestManyRefusedObjectsTakeTurns(t *testing.T) {
	t.Parallel()
	b, c := s3test.Start(t), newCaller(t)
	for i := range maxRetries + 1 {
		b.Put(fmt.Sprint(i), s3test.Object{Content: row(i), Modified: int64(i), Status: http.StatusForbidden})
	}
	c.open(b.Options())
	c.await(func() bool { return len(c.got) > maxRetries })
	b.Put(fmt.Sprint(maxRetries), s3test.Object{Content: row(maxRetries), Modified: maxRetries})
	c.await(func() bool { return slices.Contains(c.got, row(maxRetries)) })
}

func TestOutageOfTheStoreSetsNoObjectAside(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/plant/" || r.FormValue("max-keys") != "" { // only the first listing works
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = fmt.Fprint(w, "<ListBucketResult><Contents><Key>a</Key><ETag>1</ETag><Size>1</Size></Contents></ListBucketResult>")
	}))
	defer server.Close()
	c := newCaller(t)
	c.open("type = 's3', bucket.name = 'plant', endpoint.url = '" + server.URL + "'")
	if _, err := c.source.Wait(t.Context(), time.Hour); err == nil || !strings.Contains(err.Error(), "listing the bucket") {
		t.Errorf("the source has a message, or ends with %v", err)
	}
}

// TestObjectWithAnEarlyTimeIsRead has more objects than a page of a listing.
func TestObjectWithAnEarlyTimeIsRead(t *testing.T) {
	t.Parallel()
	b, c, objects := s3test.Start(t), newCaller(t), testsize.Of(1100, 100_000)
	b.Put("first", s3test.Object{Content: row(-1)})
	c.open(b.Options())
	c.expect(b, row(-1))
	c.source.Close()
	for i := range objects {
		b.Put(fmt.Sprint(i), s3test.Object{Content: row(i), Modified: int64(10 + i)})
	}
	c.open(b.Options())
	c.await(func() bool { return len(c.got) > 0 }) // the listing is over
	b.Delete("first")
	b.Put("slow", s3test.Object{Content: row(-2), Modified: 1})
	c.await(func() bool { return len(c.got) > objects })
	if c.got = slices.DeleteFunc(c.got, func(got string) bool { return got == row(-2) }); len(c.got) != objects || len(c.entries) != objects+1 {
		t.Fatalf("%d other rows and %d entries, want %d and %d", len(c.got), len(c.entries), objects, objects+1)
	}
	for i, got := range c.got {
		if got != row(i) {
			t.Fatalf("row %d is %s", i, got)
		}
	}
}

func TestBucketAtAnotherEndpointIsReadFromItsStart(t *testing.T) {
	t.Parallel()
	c := newCaller(t)
	for _, b := range []*s3test.Bucket{s3test.Start(t), s3test.Start(t)} {
		b.Put("a", s3test.Object{Content: row(1)})
		c.open(b.Options())
		c.expect(b, row(1))
	}
}

func TestObjectThatVanishesHalfReadIsReported(t *testing.T) {
	t.Parallel()
	b, c := s3test.Start(t), newCaller(t)
	b.Put("a", s3test.Object{Content: row(1)})
	c.open(b.Options())
	c.expect(b, row(1))
	c.entries[objectID("gone", "1")] = (&ObjectChange{phase: begun, rows: 1}).Stored()
	c.open(b.Options())
	c.expect(b, "deleted or replaced")
}

func TestSilentEventStreamIsOpenedAgain(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = fmt.Fprintf(w, "retry: 1\nid: %sx\ndata: after '%[1]s'\n\ndata: cut", r.Header.Get("Last-Event-ID"))
		_ = http.NewResponseController(w).Flush() // the source may have left
		<-r.Context().Done()
	}))
	t.Cleanup(server.Close)
	c := newCaller(t)
	c.open("type = 'sse', idle.timeout = '1 sec', receiver.url = '" + server.URL + "'")
	if c.await(func() bool { return len(c.got) >= 2 }); c.got[0] != "after ''" || c.got[1] != "after 'x'" {
		t.Errorf("got %q", c.got)
	}
}

func FuzzObjectEntry(f *testing.F) {
	f.Add([]byte("0123456789abcdef"), []byte("b\xac\x02"))
	f.Fuzz(func(t *testing.T, key, stored []byte) {
		if o := (Objects{}); o.Add(key, stored) == nil && o[ObjectID(key)].rows < 0 {
			t.Errorf("the entry is %+v", o)
		}
	})
}

package site

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

type files = map[string][]byte

// location is one replica of a fabric, with the Store of its site, the static files that it serves. A site is stored as
// documents: chunks of file contents, a manifest that maps paths to hashes, and a head that names the current manifest.
type location struct {
	testing.TB
	fabric *fabric.Fabric
	store  Store
}

func (l *location) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func open(t testing.TB) *location {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	l := &location{TB: t, fabric: f}
	l.must(err)
	t.Cleanup(func() { _ = f.Close() })
	return l
}

func openReplicas(t *testing.T) [2]*location {
	a, b := open(t), open(t)
	a.must(a.fabric.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}))
	a.must(a.fabric.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "b", Address: "b:1"}))
	s, err := a.fabric.OpenSnapshot(t.Context())
	a.must(err)
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		a.must(err)
		a.must(b.fabric.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), 2))
	}
	a.must(s.Close())
	return [2]*location{a, b}
}

// receive applies the next entry of another location, and reports whether there was one.
func (l *location) receive(from *location) bool {
	origin, _ := from.fabric.Membership()
	after := l.fabric.Seen().At(origin)
	data, _, err := from.fabric.ReadLog(origin, after, 1<<20)
	if l.must(err); len(data) == 0 {
		return false
	}
	past, err := l.fabric.Past(origin, after)
	l.must(err)
	batch, err := codec.DecodeBatch(data, past)
	l.must(err)
	refused, err := l.fabric.ApplyRemote(batch.Entries[:1])
	if l.must(err); len(refused) > 0 {
		l.Fatal(refused)
	}
	l.must(l.fabric.Await(l.Context(), l.fabric.Core().VisibleVector()))
	return true
}

func (l *location) deploy(set files) { l.must(l.store.Put(l.Context(), l.fabric, set, Options{})) }

func (l *location) site() *Site {
	s, err := l.store.Current(l.Context(), l.fabric)
	l.must(err)
	return s
}

// wantOneOf fails unless the site's files equal one of the sets, and returns them.
func (l *location) wantOneOf(sets ...files) files {
	l.Helper()
	got, err := l.site().ReadAll(l.Context())
	l.must(err)
	if !slices.ContainsFunc(sets, func(set files) bool { return maps.EqualFunc(got, set, bytes.Equal) }) {
		l.Fatalf("unexpected site %.20q", got)
	}
	return got
}

func (l *location) countDocuments() int64 {
	v := l.fabric.View()
	defer func() { _ = v.Close() }()
	n, err := v.Count(reserved.Site)
	l.must(err)
	return n
}

func numberedFiles(n int, text string) files {
	set := files{}
	for i := range n {
		set[fmt.Sprint("f/", i)] = fmt.Append(nil, text, i)
	}
	return set
}

func TestConcurrentDeploysNeverMix(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		random, at, deployed := rand.New(rand.NewPCG(seed, 0)), openReplicas(t), []files{{}}
		for range 40 {
			i := random.IntN(2)
			if random.IntN(3) == 0 {
				set := numberedFiles(random.IntN(4), fmt.Sprint(random.IntN(3)))
				deployed = append(deployed, set)
				at[i].deploy(set)
				at[i].wantOneOf(set)
			} else {
				at[i].receive(at[1-i])
				at[i].wantOneOf(deployed...)
			}
		}
		for i := range at {
			for at[i].receive(at[1-i]) {
				at[i].wantOneOf(deployed...)
			}
		}
		at[0].wantOneOf(at[1].wantOneOf(deployed...))
		if at[0].deploy(nil); at[0].countDocuments() != 2 {
			t.Errorf("seed %d: %d documents after the removal, want a head and a manifest", seed, at[0].countDocuments())
		}
	}
}

// cancelAfterDocuments is a context that reports cancellation once the site's collection has more than a given number of documents.
type cancelAfterDocuments struct {
	context.Context
	at    *location
	after int64
}

func (c cancelAfterDocuments) Err() error {
	if c.at.countDocuments() > c.after {
		return context.Canceled
	}
	return nil
}

func TestInterruptedDeployKeepsTheOldSite(t *testing.T) {
	t.Parallel()
	at, old, large := openReplicas(t), numberedFiles(2, "old"), numberedFiles(maxCommitWrites+1, "new")
	l := at[0]
	l.deploy(old)
	download := l.site()
	if l.store.Put(cancelAfterDocuments{t.Context(), l, maxCommitWrites}, l.fabric, large, Options{}) == nil {
		t.Fatal("the deploy was not interrupted")
	}
	l.wantOneOf(old)
	l.deploy(large)
	_, err := download.ReadAll(t.Context())
	l.must(err)
	for at[1].receive(l) {
		at[1].wantOneOf(nil, old, large)
	}
	at[1].wantOneOf(large)
	before := l.fabric.Seen()
	if l.deploy(large); !before.Dominates(l.fabric.Seen()) {
		t.Error("a deploy without a change has written")
	}
}

func TestDeploysAtOneLocationAreSerialized(t *testing.T) {
	t.Parallel()
	l, sets := open(t), []files{numberedFiles(3, "a"), numberedFiles(3, "b"), numberedFiles(3, "c"), numberedFiles(3, "d")}
	var running sync.WaitGroup
	for _, set := range sets {
		running.Go(func() {
			if err := l.store.Put(t.Context(), l.fabric, set, Options{}); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	if l.wantOneOf(sets...); l.countDocuments() != 9 {
		t.Errorf("%d documents, want a head and two versions", l.countDocuments())
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", ".", "/a", "a/", "../a", "x//b", `x\b`, "x\n", "\xff", "a/b", strings.Repeat("x", MaxPathBytes+1)} {
		if _, err := Describe(files{"a": nil, name: nil}); err == nil {
			t.Errorf("%q was accepted", name)
		}
	}
}

func TestStoredFormat(t *testing.T) {
	t.Parallel()
	l := open(t)
	l.must(reserved.Ensure(t.Context(), l.fabric, reserved.Site))
	store := func(key, text string) {
		doc, err := value.Parse([]byte(text), value.DefaultLimits)
		l.must(err)
		_, err = l.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Site, key, doc)}})
		l.must(err)
	}
	store("c:0000000100000002:ff:0", `{"data":"aGk="}`)
	store("c:0000000100000002:ee:0", `{"data":"eyJhIjp7InNoYTI1NiI6ImZmIiwic2l6ZSI6Mn19"}`)
	store("h:0000000100000002", `{"version":1,"number":1,"origin":2,"manifest":{"sha256":"ee","size":30},"bytes":2}`)
	l.wantOneOf(files{"a": []byte("hi")})
	store("h:0000000200000002", `{"version":2}`)
	if _, err := l.store.Current(t.Context(), l.fabric); err == nil || errcode.From(err).Code != errcode.UpgradeNeeded {
		t.Errorf("a newer format: %v", err)
	}
	for _, damaged := range []string{`{}`, `{"version":"x"}`, `{"version":1,"bytes":"x"}`} {
		store("h:0000000200000002", damaged)
		if _, err := l.store.Current(t.Context(), l.fabric); err == nil || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("the head %s: %v", damaged, err)
		}
	}
}

func TestServe(t *testing.T) {
	t.Parallel()
	l, film := open(t), strings.Repeat("a", chunkBytes)+"bcd"
	l.deploy(files{"index.html": []byte("home"), "a b/index.html": []byte("sub"), "404.html": []byte("lost"), "app.MJS": {}, "film": []byte(film)})
	for _, c := range []struct {
		method, path, send string
		status             int
		body, header       string
	}{
		{"GET", "/", "", 200, "home", "Content-Type: text/html; charset=utf-8"},
		{"HEAD", "/", "", 200, "", "Content-Length: 4"},
		{"GET", "?x=1", "", 302, "", "Location: ./f/?x=1"},
		{"GET", "/a%20b", "", 302, "", "Location: ./a%20b/"},
		{"GET", "/a%20b/", "", 200, "sub", ""},
		{"GET", "/app.MJS", "", 200, "", "Content-Type: text/javascript; charset=utf-8"},
		{"GET", "/film", "", 200, film, "Content-Type: application/octet-stream"},
		{"GET", "/film", "Range: bytes=-5", 206, "aabcd", ""},
		{"GET", "/", "Range: bytes=0-0,2-2", 200, "home", ""},
		{"GET", "/", "Range: bytes=9-", 416, "invalid range: failed to overlap\n", ""},
		{"GET", "/", `If-None-Match: "` + fileOf([]byte("home")).SHA256 + `"`, 304, "", ""},
		{"GET", "/../index.html", "Range: bytes=0-0", 404, "lost", ""},
	} {
		r, w := httptest.NewRequest(c.method, Prefix+"t/f"+c.path, nil), httptest.NewRecorder()
		name, text, _ := strings.Cut(c.send, ": ")
		r.Header.Set(name, text)
		a, _ := ParsePath(r.URL.Path)
		a.SetHeaders(w.Header())
		l.site().Serve(w, r, a)
		name, text, _ = strings.Cut(c.header, ": ")
		if w.Code != c.status || w.Body.String() != c.body || w.Header().Get(name) != text || w.Header().Get("Content-Security-Policy") != sandboxPolicy {
			t.Errorf("%s %s %s: %d %.40q %v", c.method, c.path, c.send, w.Code, w.Body, w.Header())
		}
	}
}

// BenchmarkDeploy deploys and reads 5,000 small files and one of 32 MiB.
func BenchmarkDeploy(b *testing.B) {
	set := numberedFiles(5000, strings.Repeat("x", 2000))
	set["film"] = make([]byte, 32<<20)
	for b.Loop() {
		l := open(b)
		l.deploy(set)
		l.wantOneOf(set)
	}
}

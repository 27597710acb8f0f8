package files

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// world has the locations of a fabric with the collection c. They replicate only when a test says so. The first is the anchor.
type world struct {
	*testing.T
	env.Clock
	skippedMs atomic.Int64
	all       []*location
}

const historyBytes = 1 << 20

type location struct {
	*world
	f         *fabric.Fabric
	reclaimer Reclaimer
	reports   map[*location]fabric.Progress
}

func (w *world) WallMs() int64 { return w.Clock.WallMs() + w.skippedMs.Load() }

func withWorld(t *testing.T, locations int, test func(w *world, first, last *location)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, Clock: env.Real().Clock}
		first := w.open()
		w.check(first.f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "1"}))
		first.create(fabric.CollectionSpec{Name: "c", Expires: true})
		for origin := clock.Origin(2); len(w.all) < locations; origin++ {
			w.check(first.f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: origin, Name: origin.String()}))
			s, err := first.f.OpenSnapshot(t.Context())
			w.check(err)
			for l, i, last := w.open(), 0, false; !last; i++ {
				var data []byte
				data, last, err = s.Chunk(i)
				w.check(err)
				w.check(l.f.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), origin))
			}
			w.check(s.Close())
		}
		w.exchange()
		test(w, first, w.all[locations-1])
	})
}

func (w *world) open() *location {
	machine, limits := env.Real(), fabric.DefaultLimits()
	machine.Clock, machine.Rand, limits.DocumentBytes = w, env.Seeded(uint64(len(w.all))), 16<<10 // less than a chunk
	limits.History.Bytes = historyBytes
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: machine, Options: fabric.Options{Number: 1, Limits: limits}})
	w.check(err)
	w.Cleanup(func() { _ = f.Close() })
	l := &location{world: w, f: f, reclaimer: Reclaimer{Fabric: f}, reports: map[*location]fabric.Progress{}}
	w.all = append(w.all, l)
	return l
}

func (w *world) check(err error) {
	if w.Helper(); err != nil {
		w.Fatal(err)
	}
}

func (w *world) wantCode(err error, want fabric.Code) {
	if w.Helper(); fabric.CodeOf(err) != want {
		w.Fatalf("got %v, want %s", err, want)
	}
}

// skip lets time pass, and upkeep run.
func (w *world) skip(d time.Duration) {
	w.skippedMs.Add(d.Milliseconds())
	w.check(env.Sleep(w.Context(), w, 6*time.Second))
	synctest.Wait()
}

func (w *world) exchange() {
	for range 2 {
		for _, to := range w.all {
			for _, from := range w.all {
				to.pull(from, -1)
			}
		}
	}
}

// reclaim gives connected locations the passes that the deletion of a blob takes, in under two hours.
func (w *world) reclaim() {
	for range 11 {
		w.exchange()
		w.skip(shortLease)
		for _, l := range w.all {
			w.check(l.reclaimer.Pass(w.Context()))
		}
	}
	w.exchange()
}

// pull applies the entries that another location has, or the oldest of them if limit is not negative.
func (l *location) pull(from *location, limit int) {
	synctest.Wait()
	report := from.f.Progress()
	var entries []codec.Entry
	for _, row := range report.Vector {
		if at := l.f.Seen().At(row.Origin); at < row.Time {
			data, _, err := from.f.ReadLog(row.Origin, at, 1<<30)
			l.check(err)
			past, err := l.f.Past(row.Origin, at)
			l.check(err)
			batch, err := codec.DecodeBatch(data, past)
			l.check(err)
			entries = append(entries, batch.Entries...)
		}
	}
	slices.SortFunc(entries, func(a, b codec.Entry) int { return a.Stamp.Compare(b.Stamp) })
	if limit >= 0 && limit < len(entries) {
		entries = entries[:limit]
	} else {
		l.reports[from] = report
	}
	if refused, err := l.f.ApplyRemote(entries); err != nil || len(refused) > 0 {
		l.Fatal(refused, err)
	}
	synctest.Wait()
	l.reports[l] = l.f.Progress()
	stable, watermark := l.f.Seen(), clock.MaxTime
	for _, other := range l.all {
		stable, watermark = clock.MinOf(stable, l.reports[other].Vector), min(watermark, l.reports[other].Vouched)
	}
	l.f.SetStable(stable)
	l.f.SetWatermark(watermark)
}

func (l *location) create(spec fabric.CollectionSpec) {
	spec.Type = fabric.DocumentCollection
	_, err := l.f.CreateCollection(l.Context(), spec, nil)
	l.check(err)
}

func (w *world) parse(format string, args ...any) value.Value {
	v, err := value.Parse(fmt.Appendf(nil, format, args...), value.DefaultLimits)
	w.check(err)
	return v
}

func (l *location) write(op fabric.WriteOp, o Owner, doc value.Value) error {
	l.skippedMs.Add(1) // the later write wins
	_, err := l.f.Commit(l.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(op, o.Collection, o.Key, doc)}})
	return err
}

func (l *location) document(o Owner) value.Value {
	doc, found, err := l.f.Get(l.Context(), o.Collection, o.Key)
	if l.check(err); !found {
		return value.Null()
	}
	return value.Lazy(doc.Text)
}

func content(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(data)
	return data
}

func (l *location) begin(u Upload, data []byte) *Writer {
	l.Helper()
	w, err := NewWriter(l.Context(), l.f, u)
	l.check(err)
	_, err = w.Write(data[w.Offset():])
	l.check(err)
	return w
}

func (l *location) upload(o Owner, size int) Descriptor {
	l.Helper()
	d, err := l.begin(Upload{Owner: o, Type: "image/png", AttachNow: true}, content(size)).Finish()
	l.check(err)
	return d
}

func (l *location) put(o Owner, name string, size int) Descriptor {
	l.Helper()
	d := l.upload(o, size)
	l.check(l.write(fabric.UpsertPatch, o, Attach(name, d)))
	return d
}

func (l *location) wantReadable(o Owner, d Descriptor) {
	l.Helper()
	r, err := Open(l.Context(), l.f, o, d)
	l.check(err)
	var got bytes.Buffer
	_, err = io.Copy(&got, r)
	if l.check(err); !bytes.Equal(got.Bytes(), content(int(d.Size))) || fmt.Sprintf("%x", sha256.Sum256(got.Bytes())) != d.SHA256 {
		l.Fatalf("%+v has other bytes", d)
	}
}

// files checks that all files of a document are whole and readable, and returns them.
func (l *location) files(o Owner) (found []Descriptor) {
	l.Helper()
	list, _ := l.document(o).Get(Member)
	for _, m := range list.Members() {
		d, _ := Parse(m.Value)
		l.wantReadable(o, d)
		found = append(found, d)
	}
	return found
}

func (l *location) wantFiles(o Owner, want ...Descriptor) {
	if l.Helper(); !slices.Equal(l.files(o), want) {
		l.Fatalf("got %s, want %+v", l.document(o), want)
	}
}

// wantStored checks that the location has the blobs of these files and no others.
func (l *location) wantStored(files ...Descriptor) {
	l.Helper()
	v := l.f.View()
	defer func() { _ = v.Close() }()
	var documents, size int64
	for _, name := range []string{blob.Records, blob.Chunks, blob.LocalRecords, blob.LocalChunks} {
		n, _ := v.Count(name)
		documents += n
	}
	for _, d := range files {
		documents, size = documents-1-d.Chunks(), size+d.Size
	}
	if documents != 0 || StoredBytes(v) != size {
		l.Fatalf("%d records and chunks too many, and %d bytes instead of %d", documents, StoredBytes(v), size)
	}
}

func (l *location) conflicts() []fabric.ConflictRecord {
	list, _, err := l.f.Conflicts(l.Context(), "", "", 1000)
	l.check(err)
	return list
}

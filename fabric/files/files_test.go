package files

import (
	"bytes"
	"io"
	"strconv"
	"testing"
	"testing/iotest"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

var one, two = Owner{"c", "1"}, Owner{"c", "2"}

func TestReadAndSeek(t *testing.T) {
	t.Parallel()
	withWorld(t, 1, func(w *world, a, _ *location) {
		for _, size := range []int{0, 1, ChunkBytes, 2*ChunkBytes + 1} {
			d := a.put(one, "a", size)
			a.wantFiles(one, d)
			r, err := Open(w.Context(), a.f, one, d)
			w.check(err)
			w.check(iotest.TestReader(r, content(size)))
			_, err = Open(w.Context(), a.f, two, d)
			w.wantCode(err, fabric.NotFound)
		}
		r, err := Open(w.Context(), a.f, one, a.files(one)[0])
		w.check(err)
		a.put(one, "a", 5)
		w.reclaim()
		_, err = io.ReadAll(r)
		w.wantCode(err, fabric.NotFound)
	})
}

func TestResume(t *testing.T) {
	t.Parallel()
	withWorld(t, 2, func(w *world, a, b *location) {
		u, data := Upload{Owner: one, Resume: "x"}, content(3*ChunkBytes)
		wantOffset := func(l *location, want int64) {
			w.Helper()
			if got, err := Offset(w.Context(), l.f, u); got != want || err != nil {
				w.Fatalf("offset %d, %v; want %d", got, err, want)
			}
		}
		wantOffset(a, 0)
		a.begin(u, data[:ChunkBytes+9]).Abort()
		w.reclaim()
		wantOffset(a, ChunkBytes)
		wantOffset(b, 0)

		loser := a.begin(u, make([]byte, 2*ChunkBytes))
		w.check(a.begin(u, data[:2*ChunkBytes]).Flush())
		w.wantCode(loser.Flush(), fabric.Conflict)
		d, err := a.begin(u, data).Finish()
		w.check(err)
		wantOffset(a, 2*ChunkBytes)
		if again, err := a.begin(u, data).Finish(); again != d || err != nil {
			w.Fatalf("the repeated last piece gives %+v, %v", again, err)
		}
		_, err = a.begin(u, make([]byte, len(data))).Finish()
		w.wantCode(err, fabric.Conflict)
		a.wantReadable(one, d)
	})
}

func TestRulesOfWrites(t *testing.T) {
	writers := map[string]func(*location, fabric.WriteOp, Owner, value.Value) error{
		"commit": (*location).write,
		"bulk": func(l *location, op fabric.WriteOp, o Owner, doc value.Value) error {
			r, err := l.f.CommitChunk(l.Context(), &fabric.Chunk{Writes: []fabric.Write{fabric.NewWrite(op, o.Collection, o.Key, doc)}, Positions: []int{0}})
			l.check(err)
			return r.Outcomes[0].Err
		},
		"transaction": func(l *location, op fabric.WriteOp, o Owner, doc value.Value) error {
			tx, err := l.f.Begin(fabric.TxOptions{})
			l.check(err)
			_, refusal := tx.Write(fabric.NewWrite(op, o.Collection, o.Key, doc))
			_, err = tx.Commit(l.Context(), fabric.TxCommit{})
			l.check(err)
			return refusal
		},
	}
	t.Parallel()
	for name, write := range writers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withWorld(t, 1, func(w *world, a, _ *location) {
				x, y := a.upload(one, 1), a.upload(one, 2)
				w.check(write(a, fabric.Insert, one, Attach("x", x)))
				w.check(write(a, fabric.Update, one, Attach("y", y)))
				w.check(write(a, fabric.Replace, one, w.parse(`{"n":1}`)))
				copied := Owner{"c", "copy"}
				w.check(write(a, fabric.Insert, copied, a.document(one)))
				if got := a.document(copied); blob.HasFiles(got) || !blob.ListsFiles(got) {
					w.Fatalf("the copy is %s", got)
				}
				w.check(write(a, fabric.Replace, copied, a.document(one).With("n", value.Int(2))))
				if list := a.conflicts(); len(list) != 2 || list[0].Key+" "+list[0].Reason != "copy not-copied" || !blob.IsNotCopied(list[0].Kept.Value) {
					w.Fatalf("the conflicts of a copy are %+v", list)
				}
				for _, list := range []string{`1`, `{"z":1}`, `{"x":{"size":2}}`, `{"x":{"type":"text/html"}}`, `{"x":{"more":1}}`, `{"":` + x.Value().String() + `}`} {
					w.wantCode(write(a, fabric.Update, one, w.parse(`{"_files":%s}`, list)), fabric.BadDocument)
				}
				a.wantFiles(one, x, y)
				w.check(write(a, fabric.Update, one, Detach("x")))
				a.wantFiles(one, y)
				a.wantCharged(y.Size)
				w.check(write(a, fabric.Update, one, w.parse(`{"_files":null}`)))
				w.check(write(a, fabric.Update, one, Detach("x")))
				a.wantFiles(one)

				for _, own := range []string{`{"_files":[1]}`, `{}`, `{"_files":{"a":null}}`, `{"_files":{"a":null,"b":{"id":"file-1"}}}`} {
					if w.check(write(a, fabric.Upsert, two, w.parse("%s", own))); a.document(two).String() != own {
						w.Fatalf("%s is stored as %s", own, a.document(two))
					}
				}
				w.wantCode(write(a, fabric.Update, two, Attach("x", a.upload(two, 1))), fabric.BadDocument)
			})
		})
	}
}

func TestSchemaIgnoresFiles(t *testing.T) {
	t.Parallel()
	withWorld(t, 1, func(w *world, a, _ *location) {
		rule, err := fabric.ParseSchema(w.parse(`{"rule":{"additionalProperties":false}}`))
		w.check(err)
		a.create(fabric.CollectionSpec{Name: "strict", Extra: map[string]string{schema.ExtraSchema: rule}})
		o := Owner{"strict", "1"}
		w.wantCode(a.write(fabric.Insert, o, w.parse(`{"_files":{"a":1}}`)), fabric.SchemaViolated)
		a.put(o, "a", 1)
		w.check(a.write(fabric.Update, o, Detach("a")))
	})
}

func TestStoreInATransaction(t *testing.T) {
	t.Parallel()
	withWorld(t, 1, func(w *world, a, _ *location) {
		w.check(Ensure(w.Context(), a.f, "c"))
		tx, err := a.f.Begin(fabric.TxOptions{})
		w.check(err)
		_, err = tx.Write(fabric.NewWrite(fabric.Insert, "c", "1", value.Object()))
		w.check(err)
		d, err := Store(w.Context(), a.f, tx, one, "", content(ChunkBytes+1))
		w.check(err)
		_, err = tx.Write(fabric.NewWrite(fabric.Update, "c", "1", Attach("a", d)))
		w.check(err)
		if data, err := ReadAll(tx.View(), one, d); err != nil || !bytes.Equal(data, content(ChunkBytes+1)) {
			w.Fatal("the transaction reads other bytes: ", err)
		}
		a.wantStored()
		_, err = tx.Commit(w.Context(), fabric.TxCommit{})
		w.check(err)
		a.wantFiles(one, d)
	})
}

func TestConcurrentUploads(t *testing.T) {
	t.Parallel()
	withWorld(t, 2, func(w *world, a, b *location) {
		const name = "a.png"
		for round := range 2 { // the first file, and then a replacement, of which the winner keeps the size and the hash
			lost, kept := a.put(one, name, 1+round), b.put(one, name, 1)
			w.reclaim()
			for _, l := range w.all {
				l.wantFiles(one, kept)
				list := l.conflicts()
				if c := list[round]; len(list) != round+1 || c.Path != (value.Path{Member, name}).String() || !value.Identical(c.Lost.Value, lost.Value()) || !value.Identical(c.Kept.Value, kept.Value()) {
					w.Fatalf("the conflicts are %+v", list)
				}
			}
			w.check(b.write(fabric.Update, one, Attach(name, lost)))
			w.exchange()
			a.wantFiles(one, lost)
		}
		x := a.put(one, "x", 3)
		w.check(b.write(fabric.Update, one, Detach(name)))
		w.check(b.write(fabric.Replace, one, value.Object()))
		y := b.put(one, "y", 4)
		w.reclaim()
		a.wantFiles(one, x, y)
		b.wantFiles(one, x, y)
	})
}

func TestReplayAfterAnEviction(t *testing.T) {
	t.Parallel()
	for missing := -1; missing < 5; missing++ { // the entries create two collections, store three chunks, and attach the file
		t.Run(strconv.Itoa(missing), func(t *testing.T) {
			t.Parallel()
			withWorld(t, 2, func(w *world, a, b *location) {
				d := b.put(one, "a", 2*ChunkBytes+1)
				replay, i := a.evictSecond(), 0
				w.check(b.f.EachUnsent(0, func(stamp clock.Stamp, record []byte) (err error) {
					for repeat := 0; repeat < 2 && i != missing && err == nil; repeat++ {
						_, err = replay.ReplayEntry(w.Context(), stamp, record)
					}
					i++
					return err
				}))
				if missing < 0 {
					a.wantFiles(one, d)
				} else if a.wantFiles(one); len(a.conflicts()) != 1 {
					w.Fatalf("the conflicts are %+v", a.conflicts())
				}
			})
		})
	}
}

// evictSecond evicts the other location of two, and returns what commits its unsent writes here.
func (l *location) evictSecond() *fabric.Recommit {
	end := l.f.Seen().At(2)
	l.check(l.f.AppendMember(l.Context(), member.Change{Kind: member.Evict, Origin: 2}))
	l.check(l.f.AppendMember(l.Context(), member.Change{Kind: member.End, Origin: 2, End: end}))
	l.all = l.all[:1]
	return &fabric.Recommit{Fabric: l.f, IsSystemCollection: func(string) bool { return false }}
}

func TestReplayFinishesAnInterruptedUpload(t *testing.T) {
	t.Parallel()
	withWorld(t, 2, func(w *world, a, b *location) {
		b.put(two, "a", 1)
		upload := b.begin(Upload{Owner: one}, content(ChunkBytes+1))
		w.exchange()
		sent := a.f.Seen().At(2)
		d, err := upload.Finish()
		w.check(err)
		w.check(b.write(fabric.Insert, one, Attach("a", d)))
		_, err = b.f.Commit(w.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, "c", "2", value.Null()), fabric.NewWrite(fabric.Insert, "c", "2", value.Object())}})
		w.check(err)
		w.skip(shortLease)
		w.check(a.reclaimer.Pass(w.Context()))
		recommit := a.evictSecond()
		replay := func(stamp clock.Stamp, record []byte) error {
			_, err := recommit.ReplayEntry(w.Context(), stamp, record)
			return err
		}
		w.wantCode(b.f.EachUnsent(sent, replay), fabric.Conflict)
		w.reclaim()
		w.check(b.f.EachUnsent(sent, replay))
		a.wantFiles(one, d)
		a.wantFiles(two)
	})
}

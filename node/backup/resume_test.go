package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestResumeReadsOnlyTheRemainingObjects(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		kvtest.Put(w, w.cfg.DB, "a", "1")
		w.start()
		early := w.write(8, 8, 5*time.Second)[7]
		plan := func(at *time.Time) *Plan {
			p, err := w.cfg.Repository.Plan(w.Context(), Point{Time: at})
			w.must(err)
			return p
		}
		for applied, o := range plan(nil).objects(nil) {
			db := memory.New(memory.Options{})
			resume := func(p *Plan, settings string) error {
				return p.Resume(w.Context(), db, settings, "", func(int64, int64) {})
			}
			if w.bucket.down.Store(&o.Name); resume(plan(nil), "") == nil {
				w.Fatal("the download was not interrupted")
			}
			w.bucket.down.Store(nil)
			if applied > 0 && (!errors.Is(resume(plan(&early.at), ""), ErrOtherRestore) || !errors.Is(resume(plan(nil), "other"), ErrOtherRestore)) {
				w.Fatal("resumed with another time or other settings")
			}
			want, longer := w.write(1, 8, 5*time.Second)[0].state, plan(nil)
			w.bucket.gets.Store(0)
			w.must(resume(longer, ""))
			w.must(resume(longer, "")) // as after a kill during the edits
			if gets := int(w.bucket.gets.Load()); gets != len(longer.objects(nil))-applied || kvtest.Dump(w, db, nil, []byte(cursorKey)) != want {
				w.Fatalf("after %d objects: %d downloads, state %q", applied, gets, kvtest.Dump(w, db, nil, nil))
			}
			if w.write(1, 8, 5*time.Second); !errors.Is(resume(plan(nil), ""), ErrOtherRestore) {
				w.Fatal("a longer log was applied after the edits")
			}
			w.must(FinishRestore(db))
			if err := resume(longer, ""); !errors.Is(err, ErrNotResumable) {
				w.Fatalf("a complete store: %v", err)
			}
		}
	})
}

func TestCursorVersion1(t *testing.T) {
	t.Parallel()
	db := memory.New(memory.Options{})
	kvtest.Put(t, db, "\xffrestore", "1 1 652fabc1d340f4bfb5cd73a85d1f376ed76f8edbed1ab8cf7cd75fc376fca10a")
	p := Plan{beforeMs: 7, segments: []Object{{Name: "a"}, {Name: "b"}}}
	if at, err := p.findCursor(db, "key", ""); err != nil || at.objects != 1 {
		t.Fatal(at, err)
	}
	kvtest.Put(t, db, "\xffrestore", "1 1 652fabc1d340f4bfb5cd73a85d1f376ed76f8edbed1ab8cf7cd75fc376fca10a complete x")
	p.segments = p.segments[:1]
	for edits, want := range map[string]error{"x": nil, "y": ErrOtherRestore} {
		if _, err := p.findCursor(db, "key", edits); !errors.Is(err, want) {
			t.Errorf("with the edits %s: %v", edits, err)
		}
	}
}

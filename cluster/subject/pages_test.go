package subject

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

const (
	anaTimer        = `_timers f:1:7 {"expireAt":4000000000,"value":{"order":"orders/eu:ana:1"}}`
	pointsPerSeries = 2500 // several blocks
)

// fillAna gives the subject rows of every kind. Children sort before their parents, and two orders refer to each other.
func (w *fixture) fillAna(pageRows int) {
	for _, s := range []*testRegion{w.eu, w.us} {
		s.pageRows = pageRows
		s.create(fabric.CollectionSpec{Name: "log", Stream: &fabric.StreamSpec{Retention: 100 * time.Hour}}, "_key", `{}`)
		s.create(fabric.CollectionSpec{Name: "state", Stream: &fabric.StreamSpec{Retention: 100 * time.Hour, Compact: fabric.CompactAll}}, "_key", `{}`)
		s.create(fabric.CollectionSpec{Name: "meters", Series: &series.Declaration{Keys: []string{"in", "of"}, Time: "at", Values: []string{"v"}}}, "in", `{}`)
	}
	w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Timers))
	_, err := w.eu.Fabric.CreateCollection(w.Context(), fabric.RetainedSpec("log-retained", false), nil)
	w.check(err)
	w.check(w.eu.write(ana, anaTimer, `orders eu:ana:1 {"of":"eu:ana","pair":"eu:ana:3"}`, `orders eu:ana:2 {"of":"eu:ana"}`,
		`orders eu:ana:3 {"of":"eu:ana","pair":"eu:ana:1"}`, `log-retained eu=3Aana:lamp {"key":"eu:ana/lamp","value":1}`))
	for _, of := range []string{"eu:ana", "eu:ana:2", "eu:ana2"} {
		columns := fabric.Columns{Keys: []value.Value{value.String("eu"), value.String(of)}, Values: make([][]float64, 1)}
		for i := range pointsPerSeries {
			columns.Times, columns.Values[0] = append(columns.Times, int64(i-1500)), append(columns.Values[0], float64(i)/4)
		}
		_, err := w.eu.Fabric.Commit(w.Context(), fabric.Transaction{Points: []fabric.PointsWrite{{Collection: "meters", Series: []fabric.Columns{columns}}}})
		w.check(err)
	}
	for _, m := range [][3]string{{"log", "eu:ana", "1"}, {"state", "eu:ana:a", "2"}, {"state", "eu:ana:a", `"eu:ana:3"`}, {"state", "eu:ana:b", "4"}, {"state", "eu:ana:b", "null"}} {
		batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Key: []byte(m[1]), Payload: []byte(m[2]), JSON: true})
		_, err := w.eu.Fabric.Commit(w.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: m[0], Batch: batch}}})
		w.check(err)
	}
}

// rows returns the points, messages or documents of a collection that contain a text.
func (s *testRegion) rows(collection, containing string) (rows []string) {
	v := s.Fabric.View()
	defer func() { _ = v.Close() }()
	s.w.check(v.Each(collection, "", false, func(d fabric.Document) bool {
		if row := d.Key + string(d.Text); strings.Contains(row, containing) {
			rows = append(rows, row)
		}
		return true
	}))
	return rows
}

func (s *testRegion) wantRows(collection, containing string, want int) {
	s.w.Helper()
	if got := s.rows(collection, containing); len(got) != want {
		s.w.Fatalf("%s of %s has %d rows with %s, want %d: %.500s", collection, s.name, len(got), containing, want, fmt.Sprint(s.rows(collection, "")))
	}
}

func (w *fixture) beginMove() {
	w.check(w.eu.commit(w.Context(), func(s *State) (*fabric.Transaction, error) { return s.Move("eu:ana", "us:new") }))
}

// sendPages takes the steps of the source until the target has some of the points.
func (w *fixture) sendPages() {
	for hash := LinkTo("eu:ana").Record; len(w.us.rows("meters", "")) == 0; {
		w.eu.Fabric.SetStable(w.eu.Fabric.Seen())
		w.us.Fabric.SetStable(w.us.Fabric.Seen())
		step, err := inspect(w.Context(), &w.eu.Member, func(s *State) (Step, error) { return s.Step(hash) })
		if w.check(err); step.Offer == nil {
			w.Fatal("the move has ended:\n", w.eu.dump(true))
		}
		_, _ = w.eu.runner().execute(w.Context(), hash, step) // a call fails until its page is stable
	}
}

func TestPagesWithARestartAtEveryStep(t *testing.T) {
	t.Parallel()
	for _, pageRows := range []int{1, 4, defaultPageRows} {
		withFixture(t, func(w *fixture) {
			w.fillAna(pageRows)
			rename := strings.NewReplacer("eu:ana", "us:new", "eu=3Aana", "us=3Anew", `"eu"`, `"us"`).Replace
			documents, points := w.eu.dump(false), fmt.Sprint(w.eu.rows("meters", `"eu:ana"`), w.eu.rows("meters", `"eu:ana:2"`))
			w.beginMove()
			w.stepsWithRestarts()
			w.eu.wantDocuments()
			w.us.wantDocuments(rename(documents))
			if fmt.Sprint(w.us.rows("meters", `"us:new"`), w.us.rows("meters", `"us:new:2"`)) != rename(points) {
				w.Fatal("the points differ")
			}
			w.eu.wantRows("meters", "", pointsPerSeries)
			w.us.wantRows("state", "", 1)
			w.us.wantRows("state", `"payload":"us:new:3"`, 1)
			w.eu.wantRows("state", `"payload":null`, 2)
			w.us.wantRows("log", "", 0)
			w.us.wantRows(reserved.Timers, `f:1:7{"expireAt":4000000000,"subject":"us:new","value":{"order":"orders/us:new:1"}}`, 1)
			w.us.wantRows(reserved.Timers, `=in:f:1:7{"expireAt":4000000000,"subject":"us:new"}`, 1)
			w.eu.wantRows(reserved.Timers, `=out:f:1:7{"expireAt":4000000000,"to":"us"}`, 1)
			w.eu.wantRows(reserved.Timers, "", 1)

			purge := fabric.Erasure{Subjects: []string{LinkTo("eu:ana").Record}, Now: true}.Purge()
			if w.check(purge.Run(w.Context(), w.eu.Fabric)); len(purge.Done) != 1 {
				w.Fatal(purge.WaitsFor)
			}
			w.eu.wantRows("log", "eu:ana", 1) // its subscribers may not have read it
			defer w.start()()
			if r := w.erase("eu:ana", true); !r.Complete {
				w.Fatalf("%+v", r)
			}
			w.wantOnlyHashes()
		})
	}
}

func TestPartialCopyIsDiscarded(t *testing.T) {
	t.Parallel()
	for reason, interrupt := range map[string]func(w *fixture){
		"unique-violated": func(w *fixture) { w.check(w.us.write(`people us:bo {"mail":"a","region":"us"}`)) },
		"cancelled": func(w *fixture) {
			_, err := w.eu.Cancel(w.Context(), MoveRequest{Subject: "eu:ana", To: "us"})
			w.check(err)
		},
		"nothing for an hour": func(w *fixture) {
			w.check(w.us.commit(w.Context(), func(s *State) (*fabric.Transaction, error) {
				s.wallMs += abandonAfter.Milliseconds()
				step, err := s.Step(LinkTo("us:new").Record)
				return step.Commit, err
			}))
		},
	} {
		withFixture(t, func(w *fixture) {
			w.fillAna(1)
			documents := w.eu.dump(false)
			w.beginMove()
			w.sendPages()
			const changedTimer = `_timers f:1:7 {"expireAt":4000000001}`
			w.wantCode(w.eu.write(changedTimer), fabric.SubjectMoving)
			w.wantCode(w.us.write(changedTimer), fabric.SubjectMoving)
			w.wantCode(w.us.write(`people us:new {"region":"us"}`), fabric.SubjectMoving)
			interrupt(w)
			w.stepsWithRestarts()

			w.eu.wantRows(reserved.Subjects, reason, 1)
			w.eu.wantDocuments(documents)
			w.eu.wantRows("meters", "", 3*pointsPerSeries)
			w.check(w.eu.write(changedTimer, ana))
			for _, collection := range []string{"meters", "orders", "log-retained", reserved.Timers, reserved.Confirmations} {
				w.us.wantRows(collection, "new", 0)
			}
			if p, err := w.eu.Cancel(w.Context(), MoveRequest{Subject: "eu:ana", To: "us"}); err != nil || !p.Cancelled || !p.Complete {
				w.Fatal(p, err)
			}
		})
	}
}

func TestTargetThatHasLostItsPagesGetsThemAgain(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.eu.pageRows = 1
		w.check(w.eu.write(ana, anaOrder, `orders eu:ana:2 {"of":"eu:ana"}`))
		w.beginMove()
		w.check(w.eu.commit(w.Context(), func(s *State) (*fabric.Transaction, error) {
			return s.ApplyAnswer(&Offer{From: LinkTo("eu:ana"), To: "us:new"}, &Answer{More: true, After: "0orders/1\n:1"})
		}))
		defer w.start()()
		w.repliesToLose.Store(2)
		w.check(env.Sleep(w.Context(), w.eu.Clock, 10*time.Second))
		w.us.wantDocuments(`orders us:new:1 {"of":"us:new"}`, `orders us:new:2 {"of":"us:new"}`, `people us:new {"mail":"a","region":"us"}`)
		if p, err := w.eu.Cancel(w.Context(), MoveRequest{Subject: "eu:ana", To: "us"}); err != nil || p.Cancelled || p.MovedTo != "us:new" {
			w.Fatal(p, err)
		}
	})
}

func TestMoveThatAnEarlierVersionHasBegunTakesOnlyDocuments(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.fillAna(1)
		w.check(w.eu.write(`people eu:bo {"region":"eu"}`, `orders eu:bo:1 {"of":"eu:bo"}`, `orders eu:bo:2 {"of":"eu:bo"}`, `people eu:cy {"region":"eu"}`))
		w.check(w.eu.putFile(files.Owner{Collection: "people", Key: "eu:cy"}, "a", nil))
		for _, id := range []string{"ana", "bo", "cy"} {
			w.check(w.eu.commit(w.Context(), func(s *State) (*fabric.Transaction, error) {
				r, err := s.record(region.RecordKey("eu:" + id))
				r.State, r.To = region.Moving, "us:"+id
				return r.transaction(put(activePrefix+r.hash, task{Name: "eu:" + id})), err
			}))
		}
		defer w.start()()
		w.check(env.Sleep(w.Context(), w.eu.Clock, time.Minute))
		w.us.wantDocuments(`orders us:bo:1 {"of":"us:bo"}`, `orders us:bo:2 {"of":"us:bo"}`, `people us:bo {"region":"us"}`)
		w.eu.wantRows(reserved.Subjects, needsPages, 2)
		for _, name := range []string{"eu:ana", "eu:cy"} {
			_, err := w.move(name, "us")
			w.check(err)
		}
	})
}

// A source of 0.4.0 asks whether the target takes pages, and has a method of its own for a move that has only one.
func TestCallsOfThePreviousReleaseAreAnswered(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		defer w.start()()
		for _, c := range [][3]string{
			{"subject.part", `{"region":"us","record":"ab"}`, `"takesPages":true`},
			{"subject.import", `{"from":{"region":"eu","record":"ab"},"to":"us:new"}`, `"imported":true`},
		} {
			if reply, err := w.call(w.Context(), "us", c[0], json.RawMessage(c[1])); err != nil || !strings.Contains(string(reply), c[2]) {
				w.Errorf("%s: %s, %v", c[0], reply, err)
			}
		}
	})
}

func TestSharedRowsPreventAMove(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.fillAna(0)
		defer w.start()()
		point := fabric.NewWrite(fabric.Insert, "meters", "", w.parse(`{"in":"eu:bo","of":"eu:ana","at":1,"v":1}`))
		_, err := w.eu.Fabric.Commit(w.Context(), fabric.Transaction{Writes: []fabric.Write{point}})
		w.check(err)
		w.wantNotMoved("eu:ana", "a series of meters also belongs")
		w.check(w.eu.write(`_timers f:1:8 {"expireAt":4000000000,"value":["eu:ana",{"who":"eu:bo"}]}`))
		w.wantNotMoved("eu:ana", "a timer also belongs")
	})
}

func TestVersion1PageIsReadable(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		defer w.start()()
		const page = `{"from":{"region":"eu","record":"ab"},"to":"us:new","last":"0_timers/1\nf:1:7",` +
			`"documents":[{"kind":"timer","collection":"_timers","generation":1,"key":"f:1:7","text":"eyJzdWJqZWN0IjoidXM6bmV3In0="}]}`
		reply, err := w.call(w.Context(), "us", "subject.page.1", json.RawMessage(page))
		if w.check(err); string(reply) != `{"imported":false,"more":true,"after":"0_timers/1\nf:1:7","copied":{"rows":1,"handover":true}}` {
			w.Fatal(string(reply))
		}
		w.us.wantRows(reserved.Subjects, `"paged":true,"partial":true,"received":{"handover":true,"rows":1},"state":"moving","to":""`, 1)
	})
}

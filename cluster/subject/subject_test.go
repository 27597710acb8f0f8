package subject

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/series"
)

// Documents in the form "COLLECTION KEY JSON". The prefix eu:ana names a data subject: a person whose rows in the region eu are
// moved or erased together.
const (
	ana      = `people eu:ana {"mail":"a","region":"eu"}`
	anaOrder = `orders eu:ana:1 {"of":"eu:ana"}`
	ana2     = `people eu:ana2 {"region":"eu"}`
)

func (w *fixture) wantCode(err error, code fabric.Code) {
	w.Helper()
	if fabric.CodeOf(err) != code {
		w.Fatalf("got %v, want %s", err, code)
	}
}

func (w *fixture) wantNotMoved(name, reason string) {
	w.Helper()
	if _, err := w.move(name, "us"); err == nil || !strings.Contains(err.Error(), reason) {
		w.Fatalf("got %v, want %q", err, reason)
	}
}

// A move gives a subject a new key prefix in the target region, and keeps its values and constraints. An erasure under the
// original name must follow both moves and leave none of the names in any store. Without the argument now, it stays incomplete
// until the log's retention period has passed.
func TestMoveAndErasureOfEveryKindOfDocument(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		for _, s := range []*testRegion{w.eu, w.us} {
			s.create(fabric.CollectionSpec{Name: "edges", Type: fabric.EdgeCollection}, "_from", `{}`)
			s.create(fabric.CollectionSpec{Name: "kv", Model: "KV", Expires: true}, "_key", `{}`)
			s.create(fabric.CollectionSpec{Name: "homed"}, "_key", `{"strong":{"home":"at"}}`)
			s.create(fabric.CollectionSpec{Name: "keyed"}, "of", `{"`+schema.ExtraGeneratesKeys+`":true}`)
			s.create(fabric.CollectionSpec{Name: "types"}, "_key", `{"invariants":{"increasing":["bid"]},"crdt":{"n":{"type":"counter"},
				"credit":{"type":"counter","min":0,"max":50},"tags":{"type":"set"},"top":{"type":"max"},"m":{"type":"multi"}}}`)
		}
		defer w.start()()
		w.check(w.eu.write(ana, anaOrder, `edges eu:ana:e {"_from":"people/eu:ana","_to":"orders/eu:ana:1"}`, `homed eu:ana {"at":"eu1"}`,
			`kv eu:ana:k {"expireAt":4000000000,"value":{"eu:ana:1":["eu:ana"]}}`,
			fmt.Sprintf(`kv eu:ana:old {"expireAt":%d,"value":1}`, time.Now().Unix()+1),
			`types eu:ana {"bid":3,"credit":20,"m":"x","n":5,"tags":["a"],"top":7}`))
		w.check(w.eu.write(`types eu:ana {"credit":12,"n":6}`))
		_, err := w.eu.Fabric.Commit(w.Context(), fabric.Transaction{Writes: []fabric.Write{{Op: fabric.Insert, Collection: "keyed", Document: w.parse(`{"of":"eu:ana"}`)}}})
		w.check(err)
		w.check(env.Sleep(w.Context(), w.eu.Clock, 3*time.Second))
		_, err = w.eu.Fabric.Promises().Seal(w.Context(), "types", "eu:ana", "bid")
		w.check(err)
		before := w.eu.dump(false)
		w.check(w.eu.write(ana2))

		w.repliesToLose.Store(2)
		name, err := w.move("eu:ana", "us")
		w.check(err)
		w.us.wantDocuments(strings.NewReplacer("eu:ana", name, `"eu"`, `"us"`, `"eu1"`, `"us1"`).Replace(before))
		w.eu.wantDocuments(ana2)
		// Queries of other versions read this record.
		lastMove := regexp.MustCompile(`confirmations m:\d+ \{"move":"` + region.RecordKey(name) + `","version":1\}`)
		for _, s := range []*testRegion{w.eu, w.us} {
			if stored := s.dump(true); !lastMove.MatchString(stored) {
				w.Errorf("%s lacks its last move:\n%s", s.name, stored)
			}
		}
		w.wantCode(w.eu.write(ana), fabric.SubjectMoved)
		w.wantCode(w.us.write("types "+name+` {"bid":9}`), fabric.Sealed)
		w.wantCode(w.us.write("types "+name+` {"credit":-1}`), fabric.OutOfBounds)
		w.check(w.us.write("types " + name + ` {"credit":0}`))
		_, err = w.move(name, "eu")
		w.check(err)

		if r := w.erase("eu:ana", false); r.Complete || r.Regions[0].State != Purging {
			w.Fatalf("before the end of the history: %+v", r)
		}
		if r := w.erase("eu:ana", true); !r.Complete || len(r.Regions) != 3 {
			w.Fatalf("%+v", r)
		}
		w.us.wantDocuments()
		w.eu.wantDocuments(ana2)
		w.wantCode(w.eu.write(ana), fabric.SubjectErased)
		w.wantOnlyHashes()
	})
}

func TestRefusedMovesLeaveTheSubjectOpen(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		defer w.start()()
		w.check(w.us.write(`people us:bo {"mail":"a","region":"us"}`))
		w.check(w.eu.write(ana, ana2))
		w.wantNotMoved("eu:nobody", "no document")
		w.wantNotMoved("eu:ana", "unique-violated")
		w.eu.create(fabric.CollectionSpec{Name: "cards"}, "_key", `{}`)
		w.us.create(fabric.CollectionSpec{Name: "cards"}, "_key", `{"`+schema.ExtraSchema+`":{"level":"strict","rule":{"required":["n"]}}}`)
		w.check(w.eu.write(`cards eu:ana {}`))
		w.wantNotMoved("eu:ana", "schema-violated")
		w.eu.create(fabric.CollectionSpec{Name: "edges", Type: fabric.EdgeCollection}, "_from", `{}`)
		w.check(w.eu.write(anaOrder, `edges eu:ana2:e {"_from":"people/eu:ana2","_to":"orders/eu:ana:1"}`))
		w.wantNotMoved("eu:ana", "refers to it in edges")
		w.wantNotMoved("eu:ana2", "an edge of edges")
		w.check(w.eu.write(`orders eu:ana2:1 {"of":"eu:ana2","gift":"eu:ana"}`))
		w.wantNotMoved("eu:ana", "refers to it in orders")

		if r := w.erase("eu:ana", true); !r.Complete || len(r.Regions) != 3 || r.Regions[0].Documents != 3 {
			w.Fatalf("%+v", r)
		}
		w.eu.wantDocuments(`orders eu:ana2:1 {"gift":null,"of":"eu:ana2"}`, ana2)
		w.wantCode(w.eu.write(`edges eu:ana2:e {"_from":"people/eu:ana2","_to":"people/eu:ana"}`), fabric.ReferenceMissing)
		w.wantOnlyHashes()
	})
}

// Another location may still write a subject's rows before it learns of a move or erasure. The move or erasure therefore waits
// until all locations have learned of it, and must then include the late write.
func TestConcurrentWritesAreAwaited(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		defer w.start()()
		commitLateWrite := func(s *testRegion, key string) {
			write := fabric.NewWrite(fabric.Upsert, "people", key, w.parse(`{"late":true,"region":"`+s.name+`"}`))
			_, err := s.Fabric.Commit(w.Context(), fabric.Transaction{Writes: []fabric.Write{write}, IgnoreSubjects: true})
			w.check(err)
			w.unstable.Store(false)
		}
		w.check(w.eu.write(ana, ana2))
		w.unstable.Store(true)
		if p, err := w.eu.Move(w.Context(), MoveRequest{Subject: "eu:ana", To: "us"}); err != nil || p.MovedTo != "" || p.Problem == "" {
			w.Fatal(p, err)
		}
		w.wantCode(w.eu.write(`orders eu:ana2:1 {"of":"eu:ana2","gift":"eu:ana"}`), fabric.SubjectMoving)
		commitLateWrite(w.eu, "eu:ana")
		name, err := w.move("eu:ana", "us")
		w.check(err)
		w.us.wantDocuments("people " + name + ` {"late":true,"region":"us"}`)

		w.unstable.Store(true)
		if r := w.erase(name, true); r.Regions[0].State != Removing {
			w.Fatalf("%+v", r)
		}
		commitLateWrite(w.us, name)
		w.erase(name, true)
		w.us.wantDocuments()
		w.wantOnlyHashes()
	})
}

// stepsWithRestarts reopens both fabrics before every step, until no work is left.
func (w *fixture) stepsWithRestarts() {
	for idle := 0; idle < 3; {
		idle++
		for _, s := range []*testRegion{w.eu, w.us} {
			for _, each := range []*testRegion{w.eu, w.us} {
				w.check(each.Fabric.Close())
				each.open()
				each.Fabric.SetStable(each.Fabric.Seen())
			}
			before := w.eu.dump(true) + w.us.dump(true)
			active, err := inspect(w.Context(), &s.Member, (*State).Active)
			w.check(err)
			for _, hash := range active {
				step, err := inspect(w.Context(), &s.Member, func(s *State) (Step, error) { return s.Step(hash) })
				w.check(err)
				_, _ = s.runner().execute(w.Context(), hash, step) // a call fails until the next restart has made its effect stable
			}
			_, err = s.runner().purgeRound(w.Context())
			if w.check(err); w.eu.dump(true)+w.us.dump(true) != before {
				idle = 0
			}
		}
	}
}

func TestRestartAtEveryStep(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.check(w.eu.write(ana, anaOrder))
		w.check(w.eu.commit(w.Context(), func(s *State) (*fabric.Transaction, error) { return s.Move("eu:ana", "us:new") }))
		w.stepsWithRestarts()
		w.eu.wantDocuments()
		w.us.wantDocuments(`orders us:new:1 {"of":"us:new"}`, `people us:new {"mail":"a","region":"us"}`)
		_, err := w.us.handleClose(w.Context(), Erasure{Link: LinkTo("us:new"), Now: true}) // by its hash, as a restore does
		w.check(err)
		w.stepsWithRestarts()
		w.us.wantDocuments()
		w.wantOnlyHashes()
		if r := w.erase("eu:ana", true); !r.Complete {
			w.Fatalf("%+v", r)
		}
	})
}

func TestRemovalInBatchesKeepsReferences(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.check(w.eu.write(ana, `orders eu:ana:1 {"of":"eu:ana","pair":"eu:ana:2"}`, `orders eu:ana:2 {"of":"eu:ana","pair":"eu:ana:1"}`,
			`orders eu:ana:3 {"of":"eu:ana","pair":"eu:ana:1"}`, `orders eu:ana:4 {"of":"eu:ana","pair":"eu:ana:1"}`))
		for range 4 {
			w.check(w.eu.commit(w.Context(), func(s *State) (*fabric.Transaction, error) {
				writes, err := planRemovals(s.view, "eu:ana", 1)
				return &fabric.Transaction{Writes: writes}, err
			}))
		}
		w.eu.wantDocuments()
	})
}

func TestErasureReachesASourceThatHasLostItsRecord(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		stop := w.start()
		w.check(w.eu.write(ana))
		name, err := w.move("eu:ana", "us")
		w.check(err)
		w.erase(name, true)
		stop()
		w.eu = w.newRegion("eu", 1) // as from a backup before the move
		w.check(w.eu.write(ana))
		defer w.start()()
		if r := w.erase(name, true); !r.Complete {
			w.Fatalf("%+v", r)
		}
		w.eu.wantDocuments()
	})
}

func TestMoveKeepsPendingOutput(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		defer w.start()()
		const pending = reserved.Exports + ` row {"subject":"eu:ana"}`
		w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Exports))
		w.check(w.eu.write(ana, pending))
		if _, err := w.move("eu:ana", "us"); err != nil || !strings.Contains(w.eu.dump(true), pending) {
			w.Fatal(err, w.eu.dump(true))
		}
		w.erase("eu:ana", true)
		w.wantOnlyHashes()
	})
}

func TestVersion1RecordIsReadable(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Subjects))
		w.check(w.eu.write(reserved.Subjects + " " + region.RecordKey("eu:ana") +
			` {"closed":5,"confirmed":[{"at":9,"location":"eu1"}],"removed":true,"round":1,"state":"closed","to":"","version":1,"writes":5}`))
		if r := w.erase("eu:ana", false); !r.Complete || r.Regions[0].Confirmations[0].Location != "eu1" || r.Regions[0].Confirmations[0].AtMs != 9 {
			w.Fatalf("%+v", r)
		}
	})
}

// When the unreplicated writes of an evicted location are committed again (salvaged), those of a subject that has moved away
// are dropped. Salvage fails while the move is in progress.
func TestSalvageDropsClosedSubjectsAndAwaitsMovingOnes(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		ctx, evicted := w.Context(), w.newRegion("eu", 2)
		for _, change := range []member.Change{{Kind: member.Join, Origin: 2, Name: "old"}, {Kind: member.Evict, Origin: 2}, {Kind: member.End, Origin: 2}} {
			w.check(w.eu.Fabric.AppendMember(ctx, change))
		}
		for _, s := range []*testRegion{w.eu, evicted} {
			s.create(fabric.CollectionSpec{Name: "s", Stream: &fabric.StreamSpec{Retention: time.Hour}}, "_key", `{}`)
			s.create(fabric.CollectionSpec{Name: "p", Series: &series.Declaration{Keys: []string{"of"}, Time: "at", Values: []string{"v"}}}, "of", `{}`)
			w.check(s.write(ana))
		}
		sent := evicted.Fabric.Seen().At(2)
		w.check(evicted.write(anaOrder, `people eu:half {"region":"eu"}`))
		w.check(evicted.write(ana2))
		tag := strings.Repeat("b", messages.TagBytes)
		tags := codec.Producer{Name: messages.TagFormat + strings.Repeat("a", messages.TagBytes) + tag}
		mixed := fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: codec.AppendMessagesHead(nil, tags, 2)}}}
		for _, key := range []string{"eu:ana", "eu:ana2"} {
			mixed.Messages[0].Batch = codec.AppendMessage(mixed.Messages[0].Batch, &codec.Message{Key: []byte(key), Payload: []byte("m")})
			mixed.Writes = append(mixed.Writes, fabric.NewWrite(fabric.Insert, "p", "", w.parse(`{"of":"`+key+`","at":946684800000,"v":1}`)))
		}
		_, err := evicted.Fabric.Commit(ctx, mixed)
		w.check(err)
		_, _ = evicted.handleImport(ctx, Offer{To: "eu:new", Documents: []Document{{Collection: "people", Generation: 1, Key: "eu:new", Text: []byte(`{"region":"eu"}`)}}})
		if !strings.Contains(evicted.dump(false), "eu:new") {
			w.Fatal("the evicted location has not imported")
		}

		recommit := fabric.Recommit{Fabric: w.eu.Fabric, IsSystemCollection: reserved.Hidden}
		salvage := func(stamp clock.Stamp, record []byte) error {
			_, err := recommit.ReplayEntry(ctx, stamp, record)
			return err
		}
		w.check(w.eu.commit(ctx, func(s *State) (*fabric.Transaction, error) { return s.Move("eu:ana", "us:new") }))
		w.wantCode(evicted.Fabric.EachUnsent(sent, salvage), fabric.SubjectMoving)
		defer w.start()()
		_, err = w.move("eu:ana", "us")
		w.check(err)
		w.check(evicted.Fabric.EachUnsent(sent, salvage))
		w.eu.wantDocuments(ana2)
		conflicts, _, err := w.eu.Fabric.Conflicts(ctx, "", "", 10)
		if err != nil || len(conflicts) != 1 || conflicts[0].Key != "eu:half" || recommit.Dropped != 3 {
			w.Fatalf("dropped %d; conflicts %+v, %v", recommit.Dropped, conflicts, err)
		}
		v, kept := w.eu.Fabric.View(), ""
		coll, _ := v.Collection("s")
		w.check(errors.Join(v.Batches(coll, 0, func(b fabric.Batch) bool {
			r := codec.ReadMessages(b.Data)
			kept += messages.SliceTags(r.Producer.Name, 0, r.Unread)
			if ids := messages.ReadOriginals(r.Producer.Name, r.Unread).At(0); r.Unread != 1 || len(ids) != 1 || ids[0].Index != 1 {
				w.Errorf("%d messages remain, and the first has the originals %v; want only the second of the old batch", r.Unread, ids)
			}
			return true
		}), v.Close()))
		if kept != messages.TagFormat+tag {
			w.Errorf("the remaining message has the tag %q", kept)
		}
		w.wantNotMoved("eu:ana2", "does not have the collection p")
		if r := w.erase("eu:ana2", true); fmt.Sprint(r.Regions[0].Evicted) != "[old]" {
			w.Fatalf("%+v", r)
		}
	})
}

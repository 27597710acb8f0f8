package settest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// erasureShop is a planet with the fabric shop, whose people are in regions. Their names are the canaries.
type erasureShop struct{ *testplanet.Planet }

func newErasureShop(p *testplanet.Planet, regions ...string) erasureShop {
	p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
	for _, name := range regions {
		p.Call("fra/a1", "shop", `POST /regions {"name": "`+name+`", "locations": ["fra"], "outside": "forward"}`)
	}
	p.Call("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	return erasureShop{p}
}

// await repeats a request until its reply has all texts.
func (s erasureShop) await(request string, texts ...string) (reply value.Value) {
	s.Helper()
	s.Eventually(func() (err error) {
		reply, err = s.Try("fra/a1", "shop", request)
		for _, text := range texts {
			if got := string(value.AppendJSON(nil, reply)); err == nil && !strings.Contains(got, text) {
				err = fmt.Errorf("%s: want %s in %s", request, text, got)
			}
		}
		if err != nil { // each erasure request writes to the audit log
			_ = env.Sleep(s.Context(), env.RealClock(), 100*time.Millisecond)
		}
		return err
	})
	return reply
}

func (s erasureShop) insert(name string) {
	s.Helper()
	s.await(fmt.Sprintf(`POST /document/people?waitForSync=true {"_key": %q, "region": "eu", "mail": "%[1]s@example.org"}`, name))
}

func erasureOf(subject string) string {
	return fmt.Sprintf(`POST /regions/%s/erasures {"subject": %q, "now": true}`, subject[:2], subject)
}

// erase waits for a complete receipt with the texts, and then searches all data folders.
func (s erasureShop) erase(name string, texts ...string) {
	s.Helper()
	s.await(erasureOf("eu:"+name), append(texts, `"complete":true`)...)
	s.Must(s.checkFiles("", name, false))
}

func (s erasureShop) checkFiles(machines, text string, want bool) error {
	return s.Each(machines, func(m *testplanet.Machine) error {
		found, err := canary.Search(m.Config.Data, text)
		if err == nil && len(found) > 0 != want {
			err = fmt.Errorf("%s has %s in %v", m.Name, text, found)
		}
		return err
	})
}

func (s erasureShop) awaitFiles(machines, text string, want bool) {
	s.Helper()
	s.Eventually(func() error { return s.checkFiles(machines, text, want) })
}

func (s erasureShop) writeSalvage(machine, name string) {
	line := fmt.Sprintf(`{"changes": [{"collection": "people", "key": "eu:%s"}, {"collection": "people", "key": "eu:bystander"}]}`+"\n", name)
	s.Must(os.WriteFile(filepath.Join(s.Find(machine)[0].Config.Data, "salvage-demo-shop.eu-g1-1.jsonl"), []byte(line), 0o600))
}

// subscribe stores a filter in a persistent MQTT session of the parent.
func (s erasureShop) subscribe(filter string) {
	conn, err := testnet.Dial(s.Ctx(), "tcp", s.Find("fra/a1")[0].Config.HTTP.Listen)
	s.Must(err)
	defer conn.Close()
	text := func(t string) string { return string([]byte{0, byte(len(t))}) + t }
	exchange := func(kind byte, body string, replyBytes int) {
		_, err := conn.Write(append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...))
		s.Must(err)
		_, err = io.ReadFull(conn, make([]byte, replyBytes))
		s.Must(err)
	}
	exchange(0x10, text("MQTT")+"\x04\xc0\x00\x00"+text("device")+text("shop:apikey")+text(key), 4)
	exchange(0x82, "\x00\x02"+text(filter)+"\x01", 5)
}

// pauseMove moves eu as far as a step. With crash, the set that has reached the step crashes when the move resumes.
func (s erasureShop) pauseMove(set, step string, crash bool) (resume func()) {
	reached, resumed := make(chan struct{}), make(chan struct{})
	hook := func(_, at string) bool {
		if at != step || s.MoveHook.Swap(nil) == nil {
			return false
		}
		close(reached)
		<-resumed
		return crash
	}
	resume = sync.OnceFunc(func() { close(resumed) })
	s.MoveHook.Store(&hook)
	var moving sync.WaitGroup
	s.Cleanup(func() { resume(); moving.Wait() })
	moving.Go(func() { _ = s.Fixture.Owner("fra").MoveToSet(s.Context(), tenant, "shop.eu", set, true) })
	select {
	case <-reached:
	case <-s.Ctx().Done():
		s.Fatal("the move has not reached the step", step)
	}
	return resume
}

func TestReceiptCoversTheCopiesOfMoves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.Add("fra/b1", "fra/c1")
		s.insert("during-move")
		s.insert("after-cancel")
		resume := s.pauseMove("b", "copying", false)
		s.awaitFiles("fra/b", "after-cancel", true)
		s.erase("during-move")

		// The target is down with the copy of a cancelled move, and another move interrupts the purge.
		s.Stop("fra/b")
		s.await("DELETE /sets/b/moves/shop.eu")
		resume()
		s.writeSalvage("fra/a1", "after-cancel")
		s.await(erasureOf("eu:after-cancel"), `"complete":false`, "set b of location fra does not answer")
		s.Move("shop.eu", "fra/c")
		s.await(erasureOf("eu:after-cancel"), `"complete":false`)
		s.Start("fra/b")
		s.erase("after-cancel")
		s.Must(s.checkFiles("fra/a", "bystander", true))
	})
}

func TestReceiptCoversPassiveParentsAndNamesFormerMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.Add("fra/b1", "fra/b2")
		s.Move("shop.eu", "fra/b")
		s.await(`POST /machines/b2/fabrics {"fabric": "shop.eu"}`)
		s.await(`POST /streams/chat?global=true {"placement": {"by": "_key"}}`)
		s.await(`PUT /pipelines/lists {"text": "@App:placement('one') @App:acrossRegions('true') CREATE STREAM chat (mail STRING); ` +
			`INSERT INTO lists SELECT list:collect(mail) AS mails FROM chat WINDOW TUMBLING_LENGTH(3);"}`)
		s.await(`POST /streams/chat/messages [{"key": "eu:in-filter", "value": {"mail": "in-filter-and-pipeline"}}]`)
		s.await("GET /pipelines/lists", `"events":1`)
		s.subscribe("+/eu:in-filter/#")
		s.awaitFiles("", "in-filter", true)
		s.erase("in-filter")

		s.await(`POST /collection {"name": "mails", "acrossRegions": true, "materialized": "FOR p IN people COLLECT m = p.mail RETURN {m}"}`)
		s.insert("in-global-view")
		s.await(`POST /cursor {"query": "FOR m IN mails RETURN m"}`, "in-global-view")
		s.awaitFiles("", "in-global-view", true)
		s.erase("in-global-view")

		s.Move("shop.eu", "fra/a")
		s.await("DELETE /machines/b2")
		s.await(erasureOf("eu:nobody"), `"complete":true`, `"removedMachines":["fra/b/b2"]`)
	})
}

func TestErasuresOfDroppedRegionAreFoundInAnySet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu", "us")
		s.Add("fra/b1", "fra/c1")
		s.Move("shop.eu", "fra/b")
		s.insert("emigrant")
		s.await(erasureOf("eu:closed"))
		hash := field(field(s.await("GET /regions/eu/erasures", `"record"`), "result").Items()[0], "record").Str()
		moved := field(s.await(`POST /regions/eu/moves {"subject": "eu:emigrant", "to": "us"}`, `"complete":true`), "result", "movedTo").Str()
		s.await("GET /document/people/"+moved, "emigrant@")
		s.await("DELETE /regions/eu?force=true")
		s.writeSalvage("fra/b1", "emigrant")
		s.Move("shop", "fra/c")
		s.await("GET /erasures/dropped", hash)
		s.await(erasureOf(moved), `"complete":true`, `"dropped"`)
		s.Must(s.checkFiles("", "emigrant", false))

		s.await("POST /sets/b/drain")
		s.await("DELETE /sets/b")
		removed := s.Find("fra/b1")[0]
		_ = removed.Running.Close(s.Ctx()) // it stops with an error
		removed.Running = nil
		s.await(erasureOf(moved), `"complete":true`, `"removedMachines":["fra/set b"]`)
		s.await(`POST /regions {"name": "eu", "locations": ["fra"], "keepErasures": true}`)
		_, err := s.Try("fra/a1", "shop", "GET /document/people/eu:closed")
		s.WantError(err, " 410 ")

		// A later fabric of the name inherits nothing.
		s.Call("fra/a1", "_system", "DELETE /database/shop")
		newErasureShop(s.Planet, "eu")
		s.await("DELETE /regions/eu?force=true")
		s.await("GET /erasures/dropped", `"region":"eu"`, `"result":[]`)
	})
}

func TestDropDuringHandoverKeepsErasures(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.Add("fra/b1")
		s.await(erasureOf("eu:closed"))
		resume := s.pauseMove("b", "applied", true)
		s.Must(client.Regions{Client: s.Client("fra/a1", "shop")}.Drop(s.Ctx(), "eu", true))
		resume()
		s.await("GET /erasures/dropped", `"record"`)
	})
}

func TestSetAtItsReservePurgesTheCopyThatHasLeft(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, func(*node.Config) {}, "fra/a1")
		s := newErasureShop(p.Planet, "eu")
		s.insert("leaves-the-set")
		s.Add("fra/b1")
		p.setFree("a", 1<<20)
		s.Eventually(func() error {
			if _, err := s.Try("fra/a1", "shop", `POST /document/people {"region": "eu"}`); err == nil {
				return errors.New("set a takes writes")
			}
			return nil
		})
		s.Move("shop.eu", "fra/b")
		s.awaitFiles("fra/a", "leaves-the-set", false)
	})
}

func TestEncryptedSetsKeepNoPlainTextOrDroppedKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Encryption.Key = node.NewEncryptionKey() }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.Add("fra/b1")
		s.insert("secret-in-page")
		resume := s.pauseMove("b", "copying", false)
		s.insert("secret-in-log")
		s.Must(s.checkFiles("", "secret-in", false))
		resume()
		s.Move("shop.eu", "fra/b")
		s.Must(s.checkFiles("", "secret-in", false))

		s.Stop("")
		s.Start("") // recovery writes tables, with a key for each copy
		awaitKeys := func(machines string, want int) {
			s.Helper()
			s.Eventually(func() error {
				return s.Each(machines, func(m *testplanet.Machine) error {
					ring, err := os.ReadFile(filepath.Join(m.Config.Data, "SELVEDGE-KEYS"))
					if got := bytes.Count(ring, []byte("fabric ")); got != want {
						return fmt.Errorf("%s has the keys of %d fabrics, want %d", m.Name, got, want)
					}
					return err
				})
			})
		}
		awaitKeys("fra/b", 3)
		s.Call("fra/a1", "_system", "DELETE /database/shop")
		awaitKeys("", 1)

		p.Configure = nil
		p.Define("fra/c1")
		p.WantError(p.TryStart("fra/c1"), "plain text", "encryption.key-file")
		s.Stop("fra/b")
		s.Call("fra/a1", "_system", `POST /database {"name": "other"}`)
		b := &p.Find("fra/b1")[0].Config.Encryption
		b.Key = "none\n" + b.Key
		s.Start("fra/b")
		p.WantError(p.Fixture.Owner("fra").MoveToSet(p.Ctx(), tenant, "other", "b", true), "plain text")
	})
}

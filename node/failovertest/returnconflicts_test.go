package failovertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// conflictKeys lists the keys of the conflicts that ams has in the region eu, and does not mark them as seen.
func (p returnPlanet) conflictKeys() (keys string) {
	list, _, err := p.Fabric("ams", "shop.eu").Core().Conflicts("", "", 10)
	p.Must(err)
	for _, r := range list {
		keys += r.Key + " "
	}
	return keys
}

func TestKeptConflictsMissNoMove(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const replies = "_functionreplies"
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		p.do("iad", `POST /regions {"name": "us", "locations": ["iad", "syd"], "outside": "forward"}`)
		p.Must(reserved.Ensure(p.Ctx(), p.Fabric("ams", "shop.eu"), replies))
		p.Settle("shop", "shop.eu")
		write := func(at string, v int) {
			p.do(at, fmt.Sprintf(`PATCH /document/people/eu:later {"v": %d}`, v), fmt.Sprintf(`PATCH /document/people/eu:bystander {"v": %d}`, v))
			reply := fabric.Write{Op: fabric.Upsert, Collection: replies, Key: "reply", Document: value.Lazy(fmt.Appendf(nil, `{"result":%d}`, v))}
			_, err := p.Fabric(at, "shop.eu").Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{reply}})
			p.Must(err)
		}
		heal := p.evict("ams")
		p.awaitMembers("shop.eu", 2)
		write("ams", 1)
		write("syd", 2)
		heal()
		p.awaitReturn()
		p.Await("ams has the conflicts", func() bool { return p.conflictKeys() == "eu:later eu:bystander reply " })
		p.Settle("shop", "shop.eu")

		heal = p.evict("ams")
		p.awaitMembers("shop.eu", 2)
		p.await("syd", `POST /regions/eu/moves {"subject": "eu:later", "to": "us"}`, "movedTo")
		p.awaitRows("syd", "FOR d IN people FILTER d.region == 'us' RETURN d.v", "[2]")
		p.Pass(5 * time.Second)
		p.awaitCopy("shop.eu", heal)
		if got := p.conflictKeys(); got != "eu:bystander " {
			t.Errorf("before the purge, the conflicts are %q", got)
		}
		p.awaitReturn()
		p.Pass(10 * time.Second)
		if got := p.conflictKeys(); got != "eu:bystander " {
			t.Errorf("after the purge, the conflicts are %q", got)
		}
		files, err := filepath.Glob(filepath.Join(p.Machine("ams").Config.Data, "salvage-*"))
		p.Must(err)
		var salvaged []byte
		for _, file := range files {
			text, err := os.ReadFile(file)
			p.Must(err)
			salvaged = append(salvaged, text...)
		}
		if strings.Contains(string(salvaged), "eu:later") || !strings.Contains(string(salvaged), "eu:bystander") {
			t.Errorf("the salvage files have %s", salvaged)
		}

		// Listings no longer read the records of data subjects, so the conflict of a later move stays until its purge, as at any member.
		p.await("syd", `POST /regions/eu/moves {"subject": "eu:bystander", "to": "us"}`, "movedTo")
		p.Pass(5 * time.Second)
		if got := p.conflictKeys(); got != "eu:bystander " {
			t.Errorf("after a later move, the conflicts are %q", got)
		}
	})
}

// Only a stream from 0.4.0 is global under the name of a pipeline's log, so the test sets the note of the erasure itself.
func TestRefusedOutputOfAPipelineMissesNoErasure(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.Must(reserved.Ensure(p.Ctx(), p.Fabric("syd", "shop"), reserved.Gatherers))
		p.do("ams", "POST /streams/mails-log?global=true", "POST /streams/mails-faults?global=true", "POST /streams/orders?global=true")
		p.Settle("shop")
		origin, _ := p.Fabric("ams", "shop").Membership()
		heal := p.evict("ams", `POST /streams/mails-log/messages [{"value": "joined"}]`, `POST /streams/mails-faults/messages [{"value": "joined"}]`,
			`POST /streams/orders/messages [{"value": "bystander"}]`)
		p.do("syd", "DELETE /streams/mails-faults?global=true", "DELETE /streams/orders?global=true")
		note := fabric.Properties{Extra: map[string]string{stream.MissedErasureOption + origin.String(): "mails-faults mails-log"}}
		p.Must(p.Fabric("syd", "shop").SchemaUpdate(p.Ctx(), fabric.SetProperties(reserved.Gatherers, note)))
		heal()
		p.awaitReturn()
		if got := returnJSON(p.await("ams", "GET /conflicts", "bystander")); strings.Contains(got, "joined") {
			t.Errorf("the conflicts are %s", got)
		}
		p.Pass(5 * time.Second)
		if got := returnJSON(p.await("syd", "GET /streams/mails-log/messages?after=earliest")); strings.Contains(got, "joined") {
			t.Errorf("the log has %s", got)
		}
		p.wantHealth("ams", "nobody has seen them", false) // a record that is only hidden would stay unseen
	})
}

func TestDamagedReadersDoNotStopTheReplay(t *testing.T) {
	for name, key := range map[string]string{"session": "mqtt/h", "report": "\x01orphans"} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := returnStart(t, nil, "iad", "ams", "syd")
				p.startReaders("ams")
				p.dialDevice("orders/#").leave()
				heal := p.evict("ams", `POST /streams/orders/messages [{"value": {"n": 1}}]`, `POST /document/sales {"_key": "a", "n": 2}`)
				f := p.Fabric("ams", "shop")
				v, damaged := f.View(), key
				p.Must(f.Streams().EachRecordKey(v, key, key+"\xff", func(found string) bool { damaged = found; return false }))
				p.Must(v.Close())
				_, err := f.Commit(p.Ctx(), fabric.Transaction{Records: []fabric.RecordWrite{{Key: damaged, Data: []byte("{")}}})
				p.Must(err)
				heal()
				p.await("syd", "GET /document/sales/a")
				p.await("syd", "GET /streams/orders/messages?after=earliest", `"n":1`)
				p.await("ams", "GET /mesh/events", "could not check all local readers")
			})
		})
	}
}

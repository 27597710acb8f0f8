package settest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const globalMails = `POST /collection {"name": "mails", "acrossRegions": true, "materialized": "FOR p IN people COLLECT m = p.mail RETURN {m}"}`

func TestReceiptNamesFormerMachinesOfOutsiders(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "syd/a1", "syd/a2"), "eu")
		s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "GET /collection", "people") })
		s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "DELETE /machines/a2") })
		if receipt := s.await(erasureOf("eu:first"), `"complete":true`).String(); strings.Contains(receipt, "syd") {
			t.Errorf("the parent has had no data of the region, but the receipt is %s", receipt)
		}
		s.await(globalMails)
		s.insert("in-global-view")
		s.await(`POST /cursor {"query": "FOR m IN mails RETURN m"}`, "in-global-view")
		s.erase("in-global-view", `"removedMachines":["syd/a2"]`)
	})
}

// takeImage copies the data folder of a machine, and returns the function that starts the machine on that copy.
func takeImage(p *testplanet.Planet, machine string) (startOnImage func() error) {
	data, image := p.Find(machine)[0].Config.Data, filepath.Join(p.TempDir(), "image")
	p.Stop(machine)
	p.Must(os.CopyFS(image, os.DirFS(data)))
	p.Start(machine)
	return func() error {
		p.Stop(machine)
		p.Must(os.RemoveAll(data))
		p.Must(os.Rename(image, data))
		return p.TryStart(machine)
	}
}

func TestSetOnAnOlderImageErasesAgain(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "lon/a1"), "eu", "ch", "uk")
		s.Add("fra/b1")
		s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /collection", "people") })
		s.await(`POST /regions {"name": "us", "locations": ["lon"], "outside": "forward"}`) // its anchor
		s.await(`PATCH /regions/us {"locations": ["fra", "lon"]}`)
		for scope, set := range map[string]string{"shop": "fra/a", "shop.eu": "fra/a", "shop.us": "fra/b", "shop.ch": "fra/b", "shop.uk": "fra/b"} {
			s.Move(scope, set)
		}
		s.await(globalMails)
		subjects := []string{"eu:in-passive-parent", "us:at-another-member", "ch:moved-since", "uk:only-copy"}
		for _, subject := range subjects {
			s.await(fmt.Sprintf(`POST /document/people?waitForSync=true {"_key": %q, "region": %q, "mail": "%[1]s@example.org"}`, subject[3:], subject[:2]))
		}
		for _, subject := range subjects {
			s.awaitFiles("fra/b", subject[3:], true)
		}
		startOnImage := takeImage(s.Planet, "fra/b1")
		s.Move("shop.ch", "fra/a")
		for _, subject := range subjects {
			s.await(erasureOf(subject))
		}
		for _, subject := range subjects {
			s.await(erasureOf(subject), `"complete":true`)
		}

		s.Must(startOnImage())
		s.await(erasureOf("uk:only-copy"), `"complete":true`) // its erasure was lost with the disk, as after a restore without a list
		for _, subject := range subjects {
			s.Eventually(func() error {
				if reply, err := s.Try("fra/b1", "shop", "GET /document/people/"+subject); !strings.Contains(fmt.Sprint(err), " 410 ") {
					return fmt.Errorf("%s: got %s, %v", subject, reply, err)
				}
				return nil
			})
			s.awaitFiles("", subject[3:], false)
		}
	})
}

func TestAnchorOnAnOlderImageRefusesReads(t *testing.T) {
	t.Parallel()
	for _, fabric := range []string{"shop", "_system"} {
		t.Run(fabric, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newErasureShop(testplanet.New(t, "fra/a1", "lon/a1"), "eu")
				s.Call("fra/a1", "_system", `POST /database {"name": "plain"}`)
				s.Call("fra/a1", "plain", `POST /collection {"name": "notes"}`)
				s.Call("fra/a1", fabric, `POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
				s.Call("fra/a1", fabric, `POST /collection {"name": "mails"}`)
				s.Call("fra/a1", fabric, `POST /document/mails?waitForSync=true {"_key": "in-image"}`)
				startOnImage := takeImage(s.Planet, "fra/a1")
				const read = "GET /document/mails/in-image"
				s.Eventually(func() error { return replyHas(s.Planet, "fra/a1", fabric, `POST /document/mails {"_key": "later"}`) })
				s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", fabric, "GET /document/mails/later") })
				s.Must(startOnImage())
				awaitRefusal(s.Planet, fabric, read)

				s.Stop("lon")
				s.Stop("fra")
				s.Start("fra/a1")
				failsWith(s.Planet, "fra/a1", fabric, read, oldCopy)
				failsWith(s.Planet, "fra/a1", fabric, `POST /document/mails {}`, oldCopy)
				s.Must(replyHas(s.Planet, "fra/a1", "plain", "GET /collection", "notes"))
			})
		})
	}
}

const oldCopy = "has an old copy"

// awaitRefusal waits until fra/a1 refuses a request because of an old copy.
func awaitRefusal(p *testplanet.Planet, fabric, request string) {
	p.Helper()
	p.Eventually(func() error {
		if reply, err := p.Try("fra/a1", fabric, request); !strings.Contains(fmt.Sprint(err), oldCopy) {
			return fmt.Errorf("%s: got %s, %v", request, reply, err)
		}
		return nil
	})
}

func TestOtherMemberAnswersForARegionOnAnOlderImage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "lon/a1"), "eu")
		s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /collection", "people") })
		s.await(`POST /regions {"name": "us", "locations": ["fra", "lon"], "outside": "forward"}`)
		s.await(`POST /document/people?waitForSync=true {"_key": "in-image", "region": "us"}`)
		s.await(`POST /document/people?waitForSync=true {"_key": "bystander", "region": "us"}`)
		s.awaitFiles("", "in-image", true)
		startOnImage := takeImage(s.Planet, "fra/a1")
		s.await(erasureOf("us:in-image"), `"complete":true`)

		s.Must(startOnImage())
		const read = "GET /document/people/us:in-image"
		s.Eventually(func() error {
			if reply, err := s.Try("fra/a1", "shop", read); !strings.Contains(fmt.Sprint(err), " 410 ") {
				return fmt.Errorf("got %s, %v", reply, err)
			}
			return nil
		})
		s.await("GET /document/people/us:bystander")

		s.Stop("lon")
		s.Stop("fra")
		s.Start("fra/a1")
		failsWith(s.Planet, "fra/a1", "shop", read, oldCopy)
	})
}

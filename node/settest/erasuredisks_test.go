package settest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

const globalMails = `POST /collection {"name": "mails", "acrossRegions": true, "materialized": "FOR p IN people COLLECT m = p.mail RETURN {m}"}`

func TestReceiptNamesFormerMachinesOfOutsiders(t *testing.T) {
	t.Parallel()
	s := newErasureShop(newPlanet(t, "fra/a1", "syd/a1", "syd/a2"), "eu")
	s.eventually(func() error { return s.replyHas("syd/a1", "shop", "GET /collection", "people") })
	s.eventually(func() error { return s.replyHas("syd/a1", "shop", "DELETE /machines/a2") })
	if receipt := s.await(erasureOf("eu:first"), `"complete":true`).String(); strings.Contains(receipt, "syd") {
		t.Errorf("the parent has had no data of the region, but the receipt is %s", receipt)
	}
	s.await(globalMails)
	s.insert("in-global-view")
	s.await(`POST /cursor {"query": "FOR m IN mails RETURN m"}`, "in-global-view")
	s.erase("in-global-view", `"removedMachines":["syd/a2"]`)
}

// takeImage copies the data folder of a machine, and returns the function that starts the machine on that copy.
func (p *planet) takeImage(machine string) (startOnImage func() error) {
	data, image := p.find(machine)[0].config.Data, filepath.Join(p.TempDir(), "image")
	p.stop(machine)
	p.must(os.CopyFS(image, os.DirFS(data)))
	p.start(machine)
	return func() error {
		p.stop(machine)
		p.must(os.RemoveAll(data))
		p.must(os.Rename(image, data))
		return p.tryStart(machine)
	}
}

func TestSetOnAnOlderImageErasesAgain(t *testing.T) {
	t.Parallel()
	s := newErasureShop(newPlanet(t, "fra/a1", "lon/a1"), "eu", "ch", "uk")
	s.add("fra/b1")
	s.eventually(func() error { return s.replyHas("lon/a1", "shop", "GET /collection", "people") })
	s.await(`POST /regions {"name": "us", "locations": ["lon"], "outside": "forward"}`) // its anchor
	s.await(`PATCH /regions/us {"locations": ["fra", "lon"]}`)
	for scope, set := range map[string]string{"shop": "fra/a", "shop.eu": "fra/a", "shop.us": "fra/b", "shop.ch": "fra/b", "shop.uk": "fra/b"} {
		s.move(scope, set)
	}
	s.await(globalMails)
	subjects := []string{"eu:in-passive-parent", "us:at-another-member", "ch:moved-since", "uk:only-copy"}
	for _, subject := range subjects {
		s.await(fmt.Sprintf(`POST /document/people?waitForSync=true {"_key": %q, "region": %q, "mail": "%[1]s@example.org"}`, subject[3:], subject[:2]))
	}
	for _, subject := range subjects {
		s.awaitFiles("fra/b", subject[3:], true)
	}
	startOnImage := s.takeImage("fra/b1")
	s.move("shop.ch", "fra/a")
	for _, subject := range subjects {
		s.await(erasureOf(subject))
	}
	for _, subject := range subjects {
		s.await(erasureOf(subject), `"complete":true`)
	}

	s.must(startOnImage())
	s.await(erasureOf("uk:only-copy"), `"complete":true`) // its erasure was lost with the disk, as after a restore without a list
	for _, subject := range subjects {
		s.eventually(func() error {
			if reply, err := s.try("fra/b1", "shop", "GET /document/people/"+subject); !strings.Contains(fmt.Sprint(err), " 410 ") {
				return fmt.Errorf("%s: got %s, %v", subject, reply, err)
			}
			return nil
		})
		s.awaitFiles("", subject[3:], false)
	}
}

func TestAnchorOnAnOlderImageStops(t *testing.T) {
	t.Parallel()
	s := newErasureShop(newPlanet(t, "fra/a1", "lon/a1"), "eu")
	s.eventually(func() error { return s.replyHas("lon/a1", "shop", "GET /collection", "people") })
	s.await(`POST /regions {"name": "us", "locations": ["fra", "lon"], "outside": "forward"}`)
	s.await(`POST /document/people?waitForSync=true {"_key": "in-image", "region": "us"}`)
	s.awaitFiles("", "in-image", true)
	startOnImage := s.takeImage("fra/a1")
	s.await(erasureOf("us:in-image"), `"complete":true`)

	err := startOnImage()
	if m := s.find("fra/a1")[0]; err == nil {
		select {
		case err = <-m.running.Failed():
		case <-s.ctx().Done():
		}
		_ = m.running.Close(s.ctx()) // it may repeat the error
		m.running = nil
	}
	if !errors.Is(err, node.ErrOldDisk) {
		t.Errorf("the location has ended with %v", err)
	}
}

package node_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// TestNobodyToJoin starts a location that is to join through itself alone.
func TestNobodyToJoin(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var log watched
		p := testplanet.New(t)
		c := &p.Define("syd").Config
		p.JoinThrough("syd", "syd")
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		_, giveUp := p.StartInBackground("syd")
		p.Await("what to do", func() bool { return strings.Contains(log.String(), "set mesh.join") })
		if strings.Contains(log.String(), "through="+c.Mesh.Listen) {
			t.Errorf("it called itself: %s", log.String())
		}
		if giveUp() == nil {
			t.Error("it started")
		}
	})
}

// TestPlacesAreKnownAtOnce asks for cities as soon as a planet serves.
func TestPlacesAreKnownAtOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := testplanet.NewDev(t, "fra,syd", "")
		for _, n := range d.Nodes() {
			for _, l := range n.AllLocations() {
				if l.City == "" || l.Country == "" || l.URL == "" {
					t.Errorf("%s at %s: %+v", l.Name, n.Local().Name, l)
				}
			}
		}
	})
}

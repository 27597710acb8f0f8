package testplanet

import (
	"errors"
	"os"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Cut breaks the connections between the machines with one prefix and those with another, until heal.
func (p *Planet) Cut(a, b string) (heal func()) { return p.Network.Cut(a, b) }

// Delay adds d to each way between the machines with one prefix and those with another, until undo.
func (p *Planet) Delay(a, b string, d time.Duration) (undo func()) { return p.Network.Delay(a, b, d) }

// Crash ends machines as kill -9 does: nobody hears of them again, and their folders stay as they are at this instant.
func (p *Planet) Crash(prefix string) {
	p.Helper()
	defer p.Cut(prefix, "")()
	defer p.Cut(prefix, testnet.Client)()
	synctest.Wait() // nothing writes until time passes again
	for _, m := range p.Find(prefix) {
		p.Must(os.CopyFS(m.Config.Data+".crashed", os.DirFS(m.Config.Data)))
	}
	p.Must(p.Each(prefix, func(m *Machine) error {
		_ = m.stop() // what it still does is discarded
		return errors.Join(os.RemoveAll(m.Config.Data), os.Rename(m.Config.Data+".crashed", m.Config.Data))
	}))
}

// SetClock makes the wall clocks of defined machines jump to an offset from the true time. Timers are not affected.
func (p *Planet) SetClock(prefix string, offset time.Duration) {
	for _, m := range p.Find(prefix) {
		p.offsets.Store(hostOf(&m.Config), offset)
	}
}

type offsetClock struct {
	env.Clock
	planet *Planet
	host   string
}

func (c offsetClock) WallMs() int64 {
	entry, _ := c.planet.offsets.Load(c.host)
	offset, _ := entry.(time.Duration)
	return c.Clock.WallMs() + offset.Milliseconds()
}

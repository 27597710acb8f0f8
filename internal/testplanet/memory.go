package testplanet

import (
	"os"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// AddInMemory is Add with stores in memory, which start faster. They outlast Stop, but Crash and whatever else reads the data
// folders does not work.
func (p *Planet) AddInMemory(names ...string) {
	p.Helper()
	for _, name := range names {
		m := p.Define(name)
		m.Disk = disk.Memory()
		p.SetRoom(name, DiskBytes/2)
		p.Must(os.MkdirAll(m.Config.Data, 0o700)) // temporary files are always real
		p.Start(name)
	}
}

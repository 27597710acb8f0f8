package testplanet

import (
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node"
)

// DiskBytes is the size that a disk reports after SetRoom.
const DiskBytes = 100 << 30

// SetRoom makes the disks of defined machines report so many free bytes, of DiskBytes. They still take all writes.
func (p *Planet) SetRoom(prefix string, free uint64) {
	for _, m := range p.Find(prefix) {
		p.rooms.Store(hostOf(&m.Config), free)
	}
}

func (p *Planet) diskOf(c *node.Config) disk.FS {
	chosen, _ := p.disks.Load(c.Data)
	fs, _ := chosen.(disk.FS)
	if fs == nil {
		fs = disk.NewFull(disk.NewDeaf(disk.Real()), c.Data+".full")
	}
	return reportingDisk{fs, &p.rooms, hostOf(c)}
}

type reportingDisk struct {
	disk.FS
	rooms *sync.Map
	host  string
}

func (d reportingDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	room, _ := d.rooms.Load(d.host)
	if free, isSet := room.(uint64); isSet {
		return vfs.DiskUsage{TotalBytes: DiskBytes, UsedBytes: DiskBytes - free, AvailBytes: free}, nil
	}
	return d.FS.GetDiskUsage(path)
}

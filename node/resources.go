package node

import (
	"cmp"
	"path/filepath"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Resources are the sizes, in bytes, that the default limits have to fit into. Zero values mean no limit.
type Resources struct {
	Container int64                     // the memory limit of the process
	Memory    int64                     // the machine's memory, or Container if that is lower
	Volume    func(folder string) int64 // the capacity of a folder's file system
}

// MachineResources returns the resources available to this process.
func MachineResources() Resources {
	return Resources{Container: env.ContainerMemory(), Memory: int64(env.Memory()), Volume: volumeBytes}
}

// volumeBytes returns the capacity of a folder's file system. If the folder does not exist yet, it uses the nearest ancestor that does.
func volumeBytes(folder string) int64 {
	for ; ; folder = filepath.Dir(folder) {
		if usage, err := disk.Real().GetDiskUsage(folder); err == nil {
			return int64(usage.TotalBytes)
		}
		if filepath.Dir(folder) == folder {
			return 0
		}
	}
}

const minMemtableBytes = 1 << 20

// fitInto lowers the limits that are too large for the resources of a location with this data folder.
func (l *LimitsConfig) fitInto(r Resources, folder string) {
	if memory := cmp.Or(r.Memory, r.Container); memory > 0 {
		l.Cache = min(l.Cache, memory/4)
		l.StateCache = min(l.StateCache, memory/16)
		l.SearchCache = min(l.SearchCache, memory/8)
		l.RecordCache = min(l.RecordCache, memory/32)
		l.Memtable = min(l.Memtable, max(memory/16, minMemtableBytes))
	}
	if r.Container > 0 { // outside a container, a large query can swap
		for _, limit := range []*int64{&l.Query.Memory, &l.Query.CursorMemory, &l.Job.Memory} {
			*limit = min(*limit, r.Container/2)
		}
	}
	if r.Volume == nil {
		return
	}
	if volume := r.Volume(folder); volume > 0 {
		l.Memtable = min(l.Memtable, max(volume/128, minMemtableBytes)) // the write-ahead logs reserve about ten memtables
		l.DiskReserve = min(l.DiskReserve, volume/8)
	}
}

package replicated

import (
	"bytes"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

const (
	dataFolder = "/data"
	logFolder  = "/log"
)

func newDisk() *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	_, _, _ = fs.MkdirAll(dataFolder, 0o700), fs.MkdirAll(logFolder, 0o700), disk.SyncDir(fs, "/")
	return fs
}

// mount returns the machine's disk with fault injection. Once the process is killed, its disk operations fail.
func (p *process) mount() disk.FS {
	fs := disk.NewFault(walFaults{p.disk, p})
	fs.Plan(func(_ int64, op disk.Op) error {
		if step := p.cluster.beforeSync.Load(); step != nil && op.Kind == "sync" && p.opened.Load() && p.ctx.Err() == nil {
			(*step)(p.machine)
		}
		switch {
		case p.killed.Load():
			return syscall.EIO
		case p.diskFull.Load() && op.Kind != "remove":
			return syscall.ENOSPC
		}
		return nil
	})
	return fs
}

// walFaults delays or omits the syncs of write-ahead logs.
type walFaults struct {
	disk.FS
	process *process
}

func (w walFaults) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := w.FS.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return walFile{f, w.process}, nil
}

func (w walFaults) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := w.Remove(from); err != nil { // avoids reuse, because an in-memory sync copies the whole file however little has changed
		return nil, err
	}
	return w.Create(to, c)
}

type walFile struct {
	vfs.File
	process *process
}

func (f walFile) SyncData() error { return f.Sync() }

func (f walFile) Sync() error {
	p := f.process
	// Delay only the syncs in Pebble's flush loop. It holds a mutex during the others, and a goroutine that waits for a mutex stops virtual time.
	if (p.syncsSlowly.Load() || p.syncHangs.Load()) && bytes.Contains(debug.Stack(), []byte("flushLoop")) {
		for pause(p.ctx, 3*tick) && p.syncHangs.Load() {
		}
	}
	switch {
	case p.killed.Load():
		return syscall.EIO
	case p.skipsSyncs.Load():
		return nil
	}
	return f.File.Sync()
}

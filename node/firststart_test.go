package node_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// slowLogs delays the syncs of a store's log, so that a join arrives between two commits of the start.
type slowLogs struct {
	disk.FS
	syncs  atomic.Int64
	isOver atomic.Bool
}

func (d *slowLogs) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := d.FS.Create(name, category)
	if err == nil && strings.HasSuffix(name, ".log") {
		file = slowLog{file, d}
	}
	return file, err
}

type slowLog struct {
	vfs.File
	disk *slowLogs
}

func (f slowLog) SyncData() error {
	if !f.disk.isOver.Load() {
		f.disk.syncs.Add(1)
		<-time.After(100 * time.Millisecond)
	}
	return f.File.SyncData()
}

// A location that joins while the first one is still creating the cluster accepts the root key as soon as it has started.
func TestJoinDuringTheFirstStart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Define("fra")
		p.Define("syd")
		slow := &slowLogs{FS: disk.Real()}
		p.Machine("fra").Disk = slow
		joined := make(chan error, 1)
		go func() {
			err := p.TryStart("syd")
			if err == nil {
				_, err = p.Try("syd", "_system", "GET /collection")
			}
			joined <- err
		}()
		err := p.TryStart("fra")
		slow.isOver.Store(true)
		if err := errors.Join(err, <-joined); err != nil || slow.syncs.Load() == 0 {
			t.Errorf("the root key at the location that joined, after %d slow syncs: %v", slow.syncs.Load(), err)
		}
	})
}

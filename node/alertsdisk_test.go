package node_test

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/value"
)

// slowDisk holds up flushes while tables is locked.
type slowDisk struct {
	disk.FS
	tables waitlock.RWMutex
}

func (d *slowDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		d.tables.RLock()
		defer d.tables.RUnlock()
	}
	return d.FS.Create(name, category)
}

// breakDisk gives a single location a disk that is slow, then full, and then fails.
func (m *monitor) breakDisk() {
	t, machine, fullMarker := m.T, m.Machine("fra"), m.Folder+"/full"
	faulty := disk.NewFault(disk.NewFull(disk.Real(), fullMarker))
	slow := &slowDisk{FS: faulty}
	machine.Disk, machine.Config.Limits.Memtable = slow, 256<<10
	m.Restart("fra")
	makeCollection(t, m.Fabric("fra", "_system"), "c")
	m.await("a healthy disk", isHealthy)
	m.stallWrites(slow)
	m.expect("a disk that is too slow", isHealthy, "SelvedgeWriteStalls")

	m.Stop("fra")
	if err := os.WriteFile(fullMarker, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	m.SetRoom("", 0)
	m.Start("fra")
	m.expect("a full disk", allPositive("selvedge_read_only"), "SelvedgeReadOnly", "SelvedgeDiskLow")
	m.Stop("fra")
	if err := os.Remove(fullMarker); err != nil {
		t.Fatal(err)
	}
	m.SetRoom("", testplanet.DiskBytes)
	m.Start("fra")
	m.await("a disk with room", isHealthy)

	fra := m.Node("fra")
	defer func() { _ = m.TryStop("fra") }() // it reports the failed disk
	faulty.FailFrom(0, syscall.EIO)
	caller{t, fra}.expect(503, "", "POST", "/_api/document/c", `{}`)
	m.expect("a failed disk", func(s scrape) bool { return s.highest("selvedge_read_only") == 1 && s.highest("selvedge_ready") == 0 }, "SelvedgeReadOnly", "SelvedgeNotReady")
	m.overflowAudit(fra.Service())
}

// stallWrites causes one write stall and ends it, because a scrape waits for a stalled commit.
func (m *monitor) stallWrites(slow *slowDisk) {
	f, before := m.Fabric("fra", "_system"), m.Node("fra").WriteStalls()
	var writer sync.WaitGroup
	defer writer.Wait()
	slow.tables.Lock()
	defer slow.tables.Unlock()
	ctx, stop := context.WithCancel(m.Context())
	defer stop()
	writer.Go(func() {
		defer stop()
		doc := value.Object(value.Member{Name: "text", Value: value.String(strings.Repeat("x", 32<<10))})
		for i := 0; ; i++ {
			if _, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "c", fmt.Sprint(i), doc)}}); err != nil {
				return
			}
		}
	})
	// This must not wait for time, which stands still once a second writer waits for the mutex of the stalled one.
	for ctx.Err() == nil && m.Node("fra").WriteStalls() == before {
		runtime.Gosched()
	}
}

// overflowAudit makes more audited requests than the log can queue. They skip HTTP to save time.
func (m *monitor) overflowAudit(service *api.Service) {
	ctx := m.Ctx()
	for service.AuditFigures().Lost == 0 {
		r := api.Request{Operation: operation.Find("backUp"), Envelope: &api.Envelope{Authorization: "apikey " + key}, Call: &api.Call{}}
		if err := service.Do(ctx, &r, func(ctx context.Context, _ *api.Request) error { return ctx.Err() }); err != nil {
			m.Fatal(err)
		}
	}
	m.expect("an audit log that cannot be written", allPositive(`selvedge_audit_entries_total{instance="fra",event="lost"`), "SelvedgeAuditLost")
}

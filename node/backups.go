package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/backup/s3"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// backups sends a location's store to object stores. Its shipper intercepts all writes, and uploads them as a log, along with periodic snapshots.
type backups struct {
	cfg        *Config
	net        env.Net
	log        *slog.Logger
	unrecorded kv.DB // the store below the shipper: writes to it are not backed up
	shipper    *backup.Shipper
	repository *backup.Repository // nil without backup.to
	bucket     *s3.Bucket         // of the repository
}

// openBackups routes the writes of a store through a shipper. It makes no request, so an object store that is down does not delay a start.
func openBackups(cfg *Config, db *store, e env.Env, log *slog.Logger) (_ *backups, err error) {
	b, c := &backups{cfg: cfg, net: e.Net, log: log, unrecorded: db.writer}, cfg.Backup
	if c.To != "" {
		if b.repository, b.bucket, err = c.ObjectStore.open(c.To, cfg.endpoint(), cfg.Encryption, e.Net); err != nil {
			return nil, fmt.Errorf("%w: backup: %w", ErrConfiguration, err)
		}
	}
	encrypted, _ := db.Encryption()
	b.shipper = backup.NewShipper(backup.Config{DB: db.writer, Store: backup.StoreInfo{Format: pebble.FormatVersion, Encrypted: encrypted}, Env: e, Log: log,
		Repository: b.repository, LogInterval: c.LogInterval, SnapshotInterval: c.SnapshotInterval, Retention: c.Retention, BufferBytes: c.Buffer,
		CheckSnapshot: func(state kv.Reader) error { return checkSnapshotHasFabrics(state, db) },
		Session:       db.sessions.current,
		GapStartMs:    registry.New(db).TimeAt(registry.BackupGapKey),
		SaveGapStart: func(timeMs int64) {
			if err := registry.New(db).Put(registry.BackupGapKey, timeMs); err != nil {
				log.Warn("the metric of the backup's lag may be wrong after the next start", "error", err)
			}
		},
		OnSnapshot: func(timeMs int64) {
			if err := registry.New(db).SetLastBackup(timeMs); err != nil {
				log.Warn("the backup is complete, but the metrics will not show it", "error", err)
			}
		}})
	db.writer = b.shipper.DB()
	if err := b.resume(db); err != nil {
		return nil, err
	}
	return b, nil
}

// checkSnapshotHasFabrics refuses a snapshot that has lost a fabric. Dropping a fabric destroys its encryption key, which removes its
// data even from snapshots that are already open.
func checkSnapshotHasFabrics(snapshot, current kv.Reader) error {
	before, err := registry.ReadRegistrations(snapshot)
	if err != nil {
		return err
	}
	now, err := registry.ReadRegistrations(current)
	if err != nil {
		return err
	}
	registered := map[uint32]bool{}
	for _, reg := range now {
		registered[reg.Number] = true
	}
	for _, reg := range before {
		if registered[reg.Number] {
			continue
		}
		prefix := layout.Prefix(reg.Number)
		it, err := snapshot.Scan(prefix, layout.End(prefix))
		if err != nil {
			return err
		}
		hasData := it.Next()
		if err := it.Close(); err != nil || !hasData {
			return cmp.Or(err, fmt.Errorf("the fabric %s was dropped during the snapshot", reg.Name))
		}
	}
	return nil
}

// betweenSnapshots delays work that would make a running snapshot fail. Snapshots end when the location stops.
func (b *backups) betweenSnapshots(work func()) {
	_ = b.shipper.Exclusive(context.Background(), func() error {
		work()
		return nil
	})
}

// snapshot writes a snapshot to s3://BUCKET/PATH. The endpoint is always that of the configuration.
func (b *backups) snapshot(ctx context.Context, address string) error {
	a, err := s3.Parse(address)
	if err != nil {
		return api.Fail(api.BadParameter, "path %v", err)
	}
	to := b.repository
	if to == nil || a != b.bucket.Address {
		var bucket *s3.Bucket
		if to, bucket, err = b.cfg.Backup.ObjectStore.open(address, b.cfg.endpoint(), b.cfg.Encryption, b.net); err != nil {
			return api.Fail(api.Refused, "the location is not set up for an object store: %v", err).
				WithHelp("The location uploads the backup itself. Add the setting to the configuration of `selvedge serve`, and restart it.")
		}
		defer bucket.Close()
	}
	if err := b.shipper.Snapshot(ctx, to); err != nil {
		return api.Fail(api.Refused, "the snapshot has failed: %v", err).
			WithHelp("Check that the bucket exists, and the location's backup.endpoint and credentials. Another attempt reuses what was uploaded.")
	}
	return nil
}

// flushTimeout limits the final upload. It must fit into the shutdown grace period that remains after the fabrics are handed over.
const flushTimeout = 1500 * time.Millisecond

// close ships the last writes and closes the store, which must have no writers left.
func (b *backups) close(ctx context.Context, db *store) error {
	if b == nil {
		return db.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	var handoff *backup.Handoff // where the shipped log ends, so that the next start can continue it
	// A requested snapshot that was cancelled may still be reading the store.
	err := b.shipper.Exclusive(ctx, func() (err error) {
		handoff, err = b.shipper.Close(ctx)
		return err
	})
	if err != nil {
		b.log.Warn("the backup lacks the last writes until the next start", "error", err)
	}
	if b.bucket != nil {
		b.bucket.Close()
	}
	return b.closeStore(db, handoff)
}

var (
	metricBackupLag    = prometheus.NewDesc("selvedge_backup_lag_seconds", "Age of the newest state that the continuous backup can restore. After a restart it counts from the first start that no snapshot has followed; 0 without backup.to.", nil, nil)
	metricBackupBuffer = prometheus.NewDesc("selvedge_backup_buffer_bytes", "Writes that wait in memory for the object store. At backup.buffer the backup gets a gap.", nil, nil)

	metricBackupArchived = prometheus.NewDesc("selvedge_backup_archived_chunks", "Chunks that the last snapshot found archived by the object store, and uploaded again.", nil, nil)
	metricBackupFailures = prometheus.NewDesc("selvedge_backup_failures", "Consecutive scheduled snapshots that failed, or after which expired backups could not be deleted.", nil, nil)
	metricBackupVersions = prometheus.NewDesc("selvedge_backup_keeps_versions", "1 if the bucket is versioned, and no lifecycle rule is known to remove what the retention deletes.", nil, nil)
)

func (b *backups) collect(to chan<- prometheus.Metric) {
	var lag time.Duration
	if b.repository != nil {
		lag = b.shipper.Lag()
	}
	to <- prometheus.MustNewConstMetric(metricBackupLag, prometheus.GaugeValue, lag.Seconds())
	to <- prometheus.MustNewConstMetric(metricBackupBuffer, prometheus.GaugeValue, float64(b.shipper.Buffered()))
	health, keepsVersions := b.shipper.Health(), 0.0
	if health.KeepsVersions {
		keepsVersions = 1
	}
	to <- prometheus.MustNewConstMetric(metricBackupArchived, prometheus.GaugeValue, float64(health.ArchivedChunks))
	to <- prometheus.MustNewConstMetric(metricBackupFailures, prometheus.GaugeValue, float64(health.Failures))
	to <- prometheus.MustNewConstMetric(metricBackupVersions, prometheus.GaugeValue, keepsVersions)
}

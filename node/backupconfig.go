package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

// BackupConfig describes backups in an object store.
type BackupConfig struct {
	To               string // receives the log and the scheduled snapshots; empty for neither
	ObjectStore      ObjectStoreConfig
	LogInterval      time.Duration
	SnapshotInterval time.Duration
	Retention        time.Duration
	Buffer           int64 // bytes of writes that may wait in memory for their upload
	DiscardDiverged  bool  // the restore of a planet continues without the backups that it cannot merge
}

// ObjectStoreConfig gives access to the backups in an object store.
type ObjectStoreConfig struct {
	S3   s3.Config
	Keys EncryptionConfig // if empty, those of the data folder

	network env.Net // nil for the machine's; see Fixture.Connect
}

func backupKeys() []ConfigKey {
	return []ConfigKey{
		{"backup.to", "text", "", "s3://BUCKET/PATH, which receives the [continuous backup](../operate/s3-backup.md). Without it the location makes backups only on request.",
			func(c *Config) any { return &c.Backup.To }},
		{"backup.endpoint", "text", "", "URL of the object store. Without it `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`.",
			func(c *Config) any { return &c.Backup.ObjectStore.S3.Endpoint }},
		{"backup.region", "text", "", "Region of the bucket. Without it `AWS_REGION` or `AWS_DEFAULT_REGION`, or else the object store is asked.",
			func(c *Config) any { return &c.Backup.ObjectStore.S3.Region }},
		{"backup.addressing", "text", "auto", "Where requests name the bucket: `path` (HOST/BUCKET), `virtual` (BUCKET.HOST) or `auto`.",
			func(c *Config) any { return &c.Backup.ObjectStore.S3.Addressing }},
		{"backup.dual-stack", "text", "auto", "For Amazon S3: `false` uses its IPv4 hosts; `true` and `auto` use those that also have IPv6.",
			func(c *Config) any { return &c.Backup.ObjectStore.S3.DualStack }},
		{"backup.access-key", "text", "", "Access key for the object store. Without it `AWS_ACCESS_KEY_ID`, or else the credentials file of AWS.",
			func(c *Config) any { return &c.Backup.ObjectStore.S3.AccessKey }},
		{"backup.secret-key", "text", "", "Secret of `backup.access-key`.",
			func(c *Config) any { return &c.Backup.ObjectStore.S3.SecretKey }},
		{"backup.encryption.key-file", "text", "", "File with the keys that encrypt backups in an object store, the current key first. Without it the keys of `encryption`.",
			func(c *Config) any { return &c.Backup.ObjectStore.Keys.KeyFile }},
		{"backup.encryption.key", "text", "", "The keys themselves, comma-separated, instead of `backup.encryption.key-file`.",
			func(c *Config) any { return &c.Backup.ObjectStore.Keys.Key }},
		{"backup.log-interval", "duration", "5s", "Time between two uploads of the log, at least 100ms.",
			func(c *Config) any { return &c.Backup.LogInterval }},
		{"backup.snapshot-interval", "duration", "24h", "Time between two snapshots, at least 1m.",
			func(c *Config) any { return &c.Backup.SnapshotInterval }},
		{"backup.retention", "duration", "168h", "How far back a restore can go.",
			func(c *Config) any { return &c.Backup.Retention }},
		{"backup.buffer", "size", "256MiB", "Memory for writes that wait for the object store; beyond it the backup gets a gap. The default is at most a sixteenth of the memory.",
			func(c *Config) any { return (*byteSize)(&c.Backup.Buffer) }},
		{"backup.discard-diverged", "bool", "false", "Lets the [restore of a planet](../operate/backup.md#restore-a-whole-planet) continue without the writes of a backup that cannot be merged.",
			func(c *Config) any { return &c.Backup.DiscardDiverged }},
	}
}

const minBackupBuffer = 1 << 20

// setDefaults takes the defaults that depend on the machine.
func (b *BackupConfig) setDefaults(r Resources, environment []string) {
	b.ObjectStore.S3.Environment = s3.Variables(environment)
	if r.Memory > 0 {
		b.Buffer = min(b.Buffer, max(r.Memory/16, minBackupBuffer))
	}
}

// validate checks the backup settings. say records a configuration error if its first argument is true.
func (b *BackupConfig) validate(say sayer) {
	o := b.ObjectStore
	say((o.S3.AccessKey == "") != (o.S3.SecretKey == ""), "backup: access-key and secret-key must be set together")
	say(o.Keys.KeyFile != "" && o.Keys.Key != "", "backup.encryption: give either key-file or key")
	if b.To == "" {
		return
	}
	_, err := s3.Parse(b.To)
	say(err != nil, "backup.to: %v", err)
	say(b.LogInterval < 100*time.Millisecond, "backup.log-interval: %v: want at least 100ms", b.LogInterval)
	say(b.SnapshotInterval < time.Minute, "backup.snapshot-interval: %v: want at least 1m", b.SnapshotInterval)
	say(b.Retention <= 0, "backup.retention: want more than zero")
	say(b.Buffer < minBackupBuffer, "backup.buffer: %d: want at least 1MiB", b.Buffer)
}

// open returns the repository of a location, and its bucket, which the caller closes.
func (o ObjectStoreConfig) open(address, location string, dataKeys EncryptionConfig, network env.Net) (*backup.Repository, *s3.Bucket, error) {
	keys, err := o.Keys.Keys()
	if err != nil {
		return nil, nil, fmt.Errorf("keys of the backup: %s", strings.TrimPrefix(err.Error(), ErrConfiguration.Error()+": "))
	}
	if keys == nil {
		if keys, err = dataKeys.Keys(); err != nil {
			return nil, nil, err
		}
	}
	if keys == nil || keys.Plain() {
		return nil, nil, errors.New("backups in an object store are always encrypted, and the key is missing: " +
			"set backup.encryption.key-file of a location, or --backup-key-file of restore and verify; `selvedge encryption key` makes a new key")
	}
	bucket, err := s3.Open(address, o.S3, network)
	return &backup.Repository{Bucket: bucket, Location: location, Keys: keys}, bucket, err
}

// OpenRepository opens the backups at s3://BUCKET/PATH for reading. The location may be empty if only one has backups there.
// Reads retry transient failures for minutes.
func (o ObjectStoreConfig) OpenRepository(ctx context.Context, address, location string, dataKeys EncryptionConfig) (_ *backup.Repository, release func(), err error) {
	return o.OpenRepositoryNotify(ctx, address, location, dataKeys, nil)
}

// OpenRepositoryNotify is like OpenRepository, and reports retried failures to onRetry, which may be nil.
func (o ObjectStoreConfig) OpenRepositoryNotify(ctx context.Context, address, location string, dataKeys EncryptionConfig,
	onRetry func(cause error, left time.Duration)) (_ *backup.Repository, release func(), err error) {
	if o.network == nil {
		o.network = env.Real().Net
	}
	r, bucket, err := o.open(address, location, dataKeys, o.network)
	if err != nil {
		return nil, nil, err
	}
	bucket.RetryReads(env.RealClock(), onRetry)
	names, err := backup.Locations(ctx, bucket)
	for i, endpoint := range names {
		names[i] = mesh.LocationOf(endpoint)
	}
	slices.Sort(names)
	switch names = slices.Compact(names); {
	case err != nil:
	case len(names) == 0:
		err = fmt.Errorf("%s holds no complete backup: check the path", address)
	case location == "" && len(names) == 1, slices.Contains(names, location):
		r.Location = cmp.Or(location, names[0])
		return r, bucket.Close, nil
	default:
		err = fmt.Errorf("%s holds the backups of %s: choose one with --location", address, strings.Join(names, ", "))
	}
	bucket.Close()
	return nil, nil, err
}

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Data at rest uses envelope encryption: the operator's keys encrypt data keys, which encrypt each file's key. The fabrics share a Pebble
// store, but each has its own data key, which is destroyed when the fabric is dropped.

// EncryptionConfig supplies the keys that encrypt the location's data on disk, in KeyFile or in Key. Without keys the data is plain text.
type EncryptionConfig = datafolder.Encryption

// forget deletes the SSTables of a dropped fabric and then destroys its data key, in the background.
func (n *Node) forget(id string, number uint32) {
	n.go_(func(ctx context.Context) {
		destroy := func() { destroyDataKey(n.db.DB, n.log, id, number) }
		n.backups.betweenSnapshots(destroy)
		// A compaction that was running meanwhile can have made a new key for its output. The number is never used again.
		if inUse, _ := n.db.Encryption(); inUse && env.Sleep(ctx, n.env.Clock, dropCheckInterval) == nil {
			n.backups.betweenSnapshots(destroy)
		}
	})
}

func destroyDataKey(db *pebble.DB, log *slog.Logger, id string, number uint32) {
	prefix := layout.Prefix(number)
	if err := db.Forget(prefix, layout.End(prefix)); err != nil {
		log.Warn("cannot destroy the data key of a dropped fabric", "fabric", id, "error", err)
	}
}

// forgetDropped destroys the data keys of unregistered fabrics, which a shutdown or a disk
// failure after the drop can leave behind.
func forgetDropped(db *pebble.DB, log *slog.Logger) {
	if db.ReadOnly() != nil {
		return
	}
	groups, err := db.KeyedGroups() // read before the registry, because a fabric is registered before it has data
	if err != nil {
		log.Warn("data keys of dropped fabrics may be left until the next start", "error", err)
	}
	if len(groups) == 0 {
		return
	}
	regs, err := registry.New(db).Fabrics()
	if err != nil {
		log.Error("cannot read the local registry of fabrics", "error", err)
		return
	}
	registered := map[string]bool{}
	for _, reg := range regs {
		group, _ := datafolder.KeyGroupOf(layout.Prefix(reg.Number))
		registered[group] = true
	}
	for _, group := range groups {
		var number uint32
		if _, err := fmt.Sscanf(group, datafolder.KeyGroupFormat, &number); err == nil && !registered[group] {
			destroyDataKey(db, log, group, number)
		}
	}
}

// NewEncryptionKey generates a key for EncryptionConfig.
func NewEncryptionKey() string { return encrypted.NewKey() }

// EncryptionSurvey reports how much of a data folder is encrypted.
type EncryptionSurvey = encrypted.Survey

// SurveyEncryption inspects a backup or a data folder, even of a running location. It needs no key.
func SurveyEncryption(data string) (EncryptionSurvey, error) {
	exists, err := disk.Exists(disk.Real(), filepath.Join(data, pebble.FormatFile))
	if err == nil && !exists {
		err = fmt.Errorf("%s is not a data folder of a location: it holds no %s", data, pebble.FormatFile)
	}
	if err != nil {
		return EncryptionSurvey{}, err
	}
	return encrypted.SurveyFolder(disk.Real(), data, func(name string) bool { return pebble.IsDataFile(name) || datafolder.IsSalvage(name) })
}

// ReadEncrypted copies the plain text of a file in a data folder, such as a salvage file.
// The file need not be encrypted.
func ReadEncrypted(file string, e EncryptionConfig, to io.Writer) error {
	f, dir := disk.Real(), filepath.Dir(file)
	keys, err := e.Keys()
	if err != nil {
		return err
	}
	if keys != nil {
		ring, _, err := encrypted.LoadRing(f, dir, keys)
		if err != nil {
			return fmt.Errorf("keys of folder %s: %w", dir, err)
		}
		f = encrypted.New(f, ring)
	} else if needsKey, err := encrypted.IsEncrypted(f, file); err != nil {
		return err
	} else if needsKey {
		return fmt.Errorf("%w: %s is encrypted; give the file that holds its key as --encryption-key-file", ErrConfiguration, file)
	}
	in, err := f.Open(file)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, in)
	return errors.Join(err, in.Close())
}

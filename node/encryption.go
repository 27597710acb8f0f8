package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Data at rest uses envelope encryption: the operator's keys encrypt data keys, which encrypt each file's key. The fabrics share a Pebble
// store, but each has its own data key, which is destroyed when the fabric is dropped.

// EncryptionConfig supplies the keys that encrypt the location's data on disk, in a file or
// in Key. Without keys the data is plain text.
type EncryptionConfig struct {
	KeyFile, Key string
}

const maxKeyFileBytes = 64 << 10 // bytes of a key file

// keys reads the keys, and returns nil if none are configured.
func (e EncryptionConfig) keys() (*encrypted.Keys, error) {
	text, source := e.Key, "encryption.key"
	if e.KeyFile != "" {
		data, err := disk.ReadFile(disk.Real(), e.KeyFile, maxKeyFileBytes)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%w: encryption.key-file: %s does not exist", ErrConfiguration, e.KeyFile)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: encryption.key-file: %w", ErrConfiguration, err)
		}
		text, source = string(textinput.UTF8(data)), "encryption.key-file: "+e.KeyFile
	} else if text == "" {
		return nil, nil
	}
	keys, err := encrypted.ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrConfiguration, source, err)
	}
	return keys, nil
}

// openKeyed opens a store with the location's keys.
func (e EncryptionConfig) openKeyed(data string, o pebble.Options) (db *pebble.DB, err error) {
	if err := checkNoUnfinishedRestore(data); err != nil {
		return nil, err
	}
	if o.Keys, err = e.keys(); err != nil {
		return nil, err
	}
	// Beside selects files in the folder that are not Pebble's but are encrypted too. Groups selects the data key for each key range.
	o.Beside, o.Groups = isSalvage, keyGroupOf
	db, err = pebble.Open(data, o)
	return db, adviseOnKey(err)
}

// checkKeys verifies that the keys open a data folder or a backup.
func (e EncryptionConfig) checkKeys(data string) error {
	keys, err := e.keys()
	if err != nil {
		return err
	}
	return adviseOnKey(pebble.CheckKeys(data, pebble.Options{Keys: keys}))
}

// adviseOnKey adds the next action to an error about a missing key.
func adviseOnKey(err error) error {
	if errors.Is(err, kv.ErrKey) {
		return fmt.Errorf("%w: %w; give the file that holds it as encryption.key-file or --encryption-key-file", ErrConfiguration, err)
	}
	return err
}

const keyGroupFormat = "fabric %d"

// keyGroupOf maps a Pebble key to its group: the key range of one fabric, which is encrypted with one data key. group is empty outside of
// fabrics. end is the exclusive upper bound of the range, or nil if it has none.
func keyGroupOf(key []byte) (group string, end []byte) {
	first := layout.Prefix(0)
	switch {
	case len(key) >= layout.PrefixLen && key[0] == first[0]:
		prefix := key[:layout.PrefixLen]
		return fmt.Sprintf(keyGroupFormat, binary.BigEndian.Uint32(prefix[1:])), layout.End(prefix)
	case bytes.Compare(key, first) < 0:
		return "", first
	}
	return "", nil
}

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
	regs, err := newRegistry(db).fabrics()
	if err != nil {
		log.Error("cannot read the local registry of fabrics", "error", err)
		return
	}
	registered := map[string]bool{}
	for _, reg := range regs {
		group, _ := keyGroupOf(layout.Prefix(reg.Number))
		registered[group] = true
	}
	for _, group := range groups {
		var number uint32
		if _, err := fmt.Sscanf(group, keyGroupFormat, &number); err == nil && !registered[group] {
			destroyDataKey(db, log, group, number)
		}
	}
}

// salvagePrefix starts the names of salvage files. Before a location discards its replica of a fabric, it saves in such a file the data
// that may exist at no other location (salvage.go).
const salvagePrefix = "salvage-"

func isSalvage(name string) bool { return strings.HasPrefix(name, salvagePrefix) }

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
	return encrypted.SurveyFolder(disk.Real(), data, func(name string) bool { return pebble.IsDataFile(name) || isSalvage(name) })
}

// ReadEncrypted copies the plain text of a file in a data folder, such as a salvage file.
// The file need not be encrypted.
func ReadEncrypted(file string, e EncryptionConfig, to io.Writer) error {
	f, dir := disk.Real(), filepath.Dir(file)
	keys, err := e.keys()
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

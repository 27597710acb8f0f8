// Package datafolder names what a data folder has beside its store, and opens that store with the operator's keys.
package datafolder

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// ErrConfiguration marks errors that another configuration is needed for.
var ErrConfiguration = errors.New("configuration")

// EngineFolder is the folder within the data folder that caches the compiled JavaScript engine, so that the sandbox process starts quickly.
const EngineFolder = "SELVEDGE-ENGINE"

// SpoolName is the folder of temporary files.
const SpoolName = "spool"

// HandoffFile says where the continuous backup has stopped.
const HandoffFile = "SELVEDGE-BACKUP"

// StagingFolder holds the store until it is complete, so that no location can start on the remains of a killed restore.
const StagingFolder = "unfinished-restore"

// SalvagePrefix starts the names of salvage files. Before a location discards its replica of a fabric, it saves in such a file the data
// that may exist at no other location (package salvage).
const SalvagePrefix = "salvage-"

func IsSalvage(name string) bool { return strings.HasPrefix(name, SalvagePrefix) }

// checkNoUnfinishedRestore keeps a location from creating an empty store in a folder whose restore was interrupted.
func checkNoUnfinishedRestore(data string) error {
	names, _ := disk.Real().List(data) // opening the store reports an unusable folder
	if slices.Contains(names, StagingFolder) && !slices.Contains(names, pebble.FormatFile) {
		return fmt.Errorf("%w: data folder %s holds an unfinished restore: repeat `selvedge restore`, or empty the folder", ErrConfiguration, data)
	}
	return nil
}

// Encryption supplies the keys that encrypt the location's data on disk, in a file or
// in Key. Without keys the data is plain text.
type Encryption struct {
	KeyFile, Key string
}

const maxKeyFileBytes = 64 << 10 // bytes of a key file

// Keys reads the keys, and returns nil if none are configured.
func (e Encryption) Keys() (*encrypted.Keys, error) {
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

// Open opens a store with the location's keys.
func (e Encryption) Open(data string, o pebble.Options) (db *pebble.DB, err error) {
	if err := checkNoUnfinishedRestore(data); err != nil {
		return nil, err
	}
	if o.Keys, err = e.Keys(); err != nil {
		return nil, err
	}
	// Beside selects files in the folder that are not Pebble's but are encrypted too. Groups selects the data key for each key range.
	o.Beside, o.Groups = IsSalvage, KeyGroupOf
	db, err = pebble.Open(data, o)
	return db, AdviseOnKey(err)
}

// CheckKeys verifies that the keys open a data folder or a backup.
func (e Encryption) CheckKeys(data string) error {
	keys, err := e.Keys()
	if err != nil {
		return err
	}
	return AdviseOnKey(pebble.CheckKeys(data, pebble.Options{Keys: keys}))
}

// AdviseOnKey adds the next action to an error about a missing key.
func AdviseOnKey(err error) error {
	if errors.Is(err, kv.ErrKey) {
		return fmt.Errorf("%w: %w; give the file that holds it as encryption.key-file or --encryption-key-file", ErrConfiguration, err)
	}
	return err
}

const KeyGroupFormat = "fabric %d"

// KeyGroupOf maps a Pebble key to its group: the key range of one fabric, which is encrypted with one data key. group is empty outside of
// fabrics. end is the exclusive upper bound of the range, or nil if it has none.
func KeyGroupOf(key []byte) (group string, end []byte) {
	first := layout.Prefix(0)
	switch {
	case len(key) >= layout.PrefixLen && key[0] == first[0]:
		prefix := key[:layout.PrefixLen]
		return fmt.Sprintf(KeyGroupFormat, binary.BigEndian.Uint32(prefix[1:])), layout.End(prefix)
	case bytes.Compare(key, first) < 0:
		return "", first
	}
	return "", nil
}

// DamageAdvice says what to do about a damaged store.
const DamageAdvice = "restore a backup, or replace the location with one that copies the data from the others"

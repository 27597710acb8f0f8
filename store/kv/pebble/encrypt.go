package pebble

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
)

// encryption is the state of an encrypted store: its data keys, and the background task that rewrites files whose
// encryption does not match the current keys. It is zero for a plain store.
type encryption struct {
	ring          *encrypted.Ring
	saved         bool // the ring on disk is up to date
	files         *encrypted.FS
	shouldRewrite func(name string) bool // selects the files that the rewriter handles
	pendingBytes  atomic.Int64           // bytes that are still to be rewritten
	stop          context.CancelFunc
	done          chan struct{}
}

// loadRing returns the key ring, which holds the data keys of the store in dir. The ring is nil for a plain store that is opened without a key.
func loadRing(o Options, dir string, version int) (ring *encrypted.Ring, saved bool, err error) {
	if version != encryptedVersion && version != firstEncryptedVersion {
		if o.Keys == nil || o.Keys.Plain() {
			return nil, false, nil
		}
		return encrypted.NewRing(o.FS, dir, o.Keys), false, nil
	}
	if o.Keys == nil {
		return nil, false, fmt.Errorf("%w: none is given", kv.ErrKey)
	}
	ring, saved, err = encrypted.LoadRing(o.FS, dir, o.Keys)
	if errors.Is(err, encrypted.ErrKey) {
		return nil, false, fmt.Errorf("%w: %w", kv.ErrKey, err)
	}
	if err != nil {
		return nil, false, fmt.Errorf("%w: keys of the store: %w", kv.ErrCorrupt, err)
	}
	return ring, saved, nil
}

// CheckKeys checks that the keys in o open the store in dir. It writes nothing.
func CheckKeys(dir string, o Options) error {
	o = o.withDefaults()
	version, err := readFormat(o.FS, dir)
	if err == nil {
		_, _, err = loadRing(o, dir, version)
	}
	return mark(err) // mark classifies the error as one of package kv
}

// saveKeysAndFormat prepares a store for writing. It saves the keys first, so that they are on disk before the format
// version requires them.
func (v *encryption) saveKeysAndFormat(f disk.FS, dir string, version int) error {
	want := FormatVersion
	if v.ring != nil {
		want = encryptedVersion
		if !v.saved {
			if err := v.ring.Save(); err != nil {
				return err
			}
		}
	}
	if version == want {
		return nil
	}
	if err := beginUpgrade(f, dir, version); err != nil {
		return err
	}
	return writeFormat(f, dir, want)
}

// copyKeysTo saves the keys that a copy of the store needs into dir, and returns the copy's format version.
func (v *encryption) copyKeysTo(dir string) (version int, err error) {
	if v.ring == nil {
		return FormatVersion, nil
	}
	if v.files.Plaintext() {
		if plain, err := v.files.IsAllPlaintext(dir); err != nil || plain {
			return FormatVersion, err
		}
	}
	return encryptedVersion, v.ring.SaveTo(dir)
}

// IsDataFile reports whether a file in a store's directory is one of the engine's data files.
func IsDataFile(name string) bool {
	return isTable(name) || strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "OPTIONS-")
}

// Encryption reports whether new files are encrypted, and how many bytes remain to be encrypted, rekeyed or decrypted.
func (d *DB) Encryption() (on bool, left int64) {
	return d.encryption.ring != nil && !d.encryption.files.Plaintext(), d.encryption.pendingBytes.Load()
}

// Rewritten returns a channel that is closed when all files match the current keys, or when the store fails or is closed.
// In a read-only store the channel stays open.
func (d *DB) Rewritten() <-chan struct{} { return d.encryption.done }

// Files returns the file system for files that are kept next to the store. It encrypts if the store does.
func (d *DB) Files() disk.FS {
	if d.encryption.ring == nil {
		return d.disk
	}
	return d.encryption.files
}

// stopRewriter cancels the rewriter and waits for it.
func (v *encryption) stopRewriter() {
	if v.stop != nil {
		v.stop()
		<-v.done
	}
}

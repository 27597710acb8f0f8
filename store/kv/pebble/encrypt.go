package pebble

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
)

// vault is what a store with encrypted files has besides: the data keys and a pass in the background that rewrites files
// which are not as the present keys want them. All of it is nil or zero for a store in plain text.
type vault struct {
	ring  *encrypted.Ring
	saved bool // the ring is on disk as it is
	files *encrypted.FS
	mine  func(name string) bool
	left  atomic.Int64 // bytes that are still to be rewritten
	stop  context.CancelFunc
	done  chan struct{}
}

// unlock finds the data keys of a directory's store. A store without encrypted files needs none before it gets a key.
func unlock(o Options, dir string, version int) (ring *encrypted.Ring, saved bool, err error) {
	if version != encryptedVersion {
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

// CheckKeys tells whether the keys in options open a directory's store, which is only read.
func CheckKeys(dir string, o Options) error {
	o = o.withDefaults()
	version, err := readFormat(o.FS, dir)
	if err == nil {
		_, _, err = unlock(o, dir, version)
	}
	return mark(err)
}

// settle writes the keys and the version of a store that is about to be written. The keys are on disk before the version
// says that files need them.
func (v *vault) settle(f disk.FS, dir string, version int) error {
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

// handOver gives a copy of the store the keys that its files need, and tells its version.
func (v *vault) handOver(dir string) (version int, err error) {
	if v.ring == nil {
		return FormatVersion, nil
	}
	if v.files.Plaintext() {
		if plain, err := v.files.Plain(dir); err != nil || plain {
			return FormatVersion, err
		}
	}
	return encryptedVersion, v.ring.SaveTo(dir)
}

// IsFile tells whether a file of a store's directory holds what the store was given.
func IsFile(name string) bool {
	return isTable(name) || strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "OPTIONS-")
}

// rewriteAgain is how long the background pass waits after a failure, such as a full disk.
const rewriteAgain = time.Minute

// keep rewrites files in the background until all are as they should be, at most half of the time.
func (d *DB) keep() {
	if d.vault.ring == nil {
		close(d.vault.done)
		return
	}
	var ctx context.Context
	ctx, d.vault.stop = context.WithCancel(context.Background())
	go func() {
		defer close(d.vault.done)
		for ctx.Err() == nil && d.guard.fatal() == nil {
			err := d.rewrite(ctx)
			if err == nil || ctx.Err() != nil || d.guard.fatal() != nil {
				return
			}
			d.warn(err)
			_ = env.Sleep(ctx, d.guard.clock, rewriteAgain)
		}
	}()
}

func (d *DB) rewrite(ctx context.Context) error {
	v := &d.vault
	stale, err := v.files.Stale(v.mine)
	if err != nil {
		return err
	}
	var left int64
	for _, s := range stale {
		left += s.Size
	}
	v.left.Store(left)
	for _, s := range stale {
		if ctx.Err() != nil || d.guard.fatal() != nil {
			return ctx.Err()
		}
		began := d.guard.clock.Monotonic()
		if err := v.files.Rewrite(ctx, s.Name); err != nil {
			return err
		}
		v.left.Add(-s.Size)
		if err := env.Sleep(ctx, d.guard.clock, d.guard.clock.Monotonic()-began); err != nil {
			return err
		}
	}
	if err := v.files.DropOld(); err != nil {
		return err
	}
	return d.plain()
}

// plain ends the encryption of a store whose last encrypted file is gone, when that is wanted.
func (d *DB) plain() error {
	if !d.vault.files.Plaintext() {
		return nil
	}
	plain, err := d.vault.files.Plain(d.dir)
	if err != nil || !plain {
		return err
	}
	if err := writeFormat(d.disk, d.dir, FormatVersion); err != nil {
		return err
	}
	return d.disk.Remove(d.disk.PathJoin(d.dir, encrypted.RingFile))
}

// Encryption says whether the files of the store are encrypted, and how many bytes are still to be rewritten: to be
// encrypted, to get a newer key, or to be in plain text again.
func (d *DB) Encryption() (on bool, left int64) {
	return d.vault.ring != nil && !d.vault.files.Plaintext(), d.vault.left.Load()
}

// Rewritten is closed when all files of the store are as the present keys want them, or when the store was closed before.
func (d *DB) Rewritten() <-chan struct{} { return d.vault.done }

// Files is the file system for what belongs beside the store: encrypted if the store is.
func (d *DB) Files() disk.FS {
	if d.vault.ring == nil {
		return d.disk
	}
	return d.vault.files
}

// stopKeeping ends the background pass.
func (v *vault) stopKeeping() {
	if v.stop != nil {
		v.stop()
		<-v.done
	}
}

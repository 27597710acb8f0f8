package pebble

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
)

// rewriter brings the existing files of a store in line with its encryption keys after they have changed: it encrypts them with
// the current key, or decrypts them. It rewrites whole files, without involving Pebble.
type rewriter struct {
	encryption *encryption
	guard      *guard  // provides the clock, and reports a fatal disk error
	disk       disk.FS // without the guard and without encryption
	dir        string
	warn       func(error)
}

// rewriteRetryDelay is how long the background pass waits after a failure, such as a full disk.
const rewriteRetryDelay = time.Minute

// start rewrites, in the background, all files that do not match the current keys. It is busy at most half of the time.
func (r rewriter) start() {
	if r.encryption.ring == nil {
		close(r.encryption.done)
		return
	}
	var ctx context.Context
	ctx, r.encryption.stop = context.WithCancel(context.Background())
	go func() {
		defer close(r.encryption.done)
		for ctx.Err() == nil && r.guard.fatal() == nil {
			err := r.rewrite(ctx)
			if err == nil || ctx.Err() != nil || r.guard.fatal() != nil {
				return
			}
			r.warn(err)
			_ = env.Sleep(ctx, r.guard.clock, rewriteRetryDelay)
		}
	}()
}

func (r rewriter) rewrite(ctx context.Context) error {
	v := r.encryption
	stale, err := v.files.Stale(v.shouldRewrite)
	if err != nil {
		return err
	}
	var left int64
	for _, s := range stale {
		left += s.Size
	}
	v.pendingBytes.Store(left)
	for _, s := range stale {
		if ctx.Err() != nil || r.guard.fatal() != nil {
			return ctx.Err()
		}
		began := r.guard.clock.Monotonic()
		if err := v.files.Rewrite(ctx, s.Name); err != nil {
			return err
		}
		v.pendingBytes.Add(-s.Size)
		if err := env.Sleep(ctx, r.guard.clock, r.guard.clock.Monotonic()-began); err != nil {
			return err
		}
	}
	if err := v.files.DropUnusedKeys(); err != nil {
		return err
	}
	return r.finishDecryption()
}

// finishDecryption removes the key ring of a store that is being decrypted, once no encrypted file is left.
func (r rewriter) finishDecryption() error {
	if !r.encryption.files.Plaintext() {
		return nil
	}
	plain, err := r.encryption.files.IsAllPlaintext(r.dir)
	if err != nil || !plain {
		return err
	}
	if err := writeFormat(r.disk, r.dir, FormatVersion); err != nil {
		return err
	}
	return r.disk.Remove(r.disk.PathJoin(r.dir, encrypted.RingFile))
}

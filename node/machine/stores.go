package machine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The machines of one location replicate its data with Raft. Each keeps two Pebble stores: the data and the Raft log. This file opens
// and closes them, and sets the files of a damaged store aside instead of deleting them.

const (
	// LogFolder is the subfolder of the data folder that holds the Raft log and this machine's identity.
	LogFolder = "machine"
	// DamagedFolder has the files that were set aside, until an operator deletes them.
	DamagedFolder = "damaged"
	// movingFolder collects the files of a damaged store, so that a crash cannot leave half of it in use.
	movingFolder = "damaged.part"
	identityKey  = "i"
)

// identity is this machine's membership in the Raft group. It is stored with the log, so losing the log loses it too.
type identity struct {
	ID      string              `json:"id"`
	Group   uint64              `json:"group"`
	Founder bool                `json:"founder,omitempty"`
	Members []replicated.Member `json:"members"` // as last known; the log has them only while a replica runs
}

// stores are this machine's copy of the location's data, and its Raft log.
type stores struct {
	data     *pebble.DB
	logStore *pebble.DB
	log      *replicated.Log
	identity identity
	ctx      context.Context // ends with the first failure of either
	fail     context.CancelCauseFunc
	copies   waitlock.RWMutex // read-locked while the data is sent to another machine, so that close waits for it
}

func logFailure(err error) error { return fmt.Errorf("%w: %w", replicated.ErrLog, err) }

// open opens the log first, so that the other members are known even if the data is damaged.
func (s *stores) open(cfg *Config) error {
	if err := s.openLog(cfg); err != nil {
		return logFailure(err)
	}
	if s.identity.ID != "" && nameOf(s.identity.ID) != cfg.Name {
		return fmt.Errorf("%w.name: data folder %s belongs to machine %q, not %q", ErrConfiguration, cfg.Data, nameOf(s.identity.ID), cfg.Name)
	}
	interrupted, err := disk.Exists(cfg.FS, cfg.FS.PathJoin(cfg.Data, movingFolder))
	if interrupted {
		err = setDataAside(cfg)
	}
	if err == nil {
		s.data, err = cfg.Host.OpenStore(s.fail)
	}
	if err != nil {
		return err
	}
	return errors.Join(s.logStore.ReadOnly(), s.data.ReadOnly())
}

func (s *stores) openLog(cfg *Config) (err error) {
	s.logStore, err = cfg.Host.OpenLog(cfg.FS.PathJoin(cfg.Data, LogFolder), func(err error) { s.fail(logFailure(err)) })
	if err != nil {
		return err
	}
	if s.log, err = replicated.OpenLog(s.logStore); err != nil {
		return err
	}
	data, found, err := s.logStore.Get([]byte(identityKey))
	if err != nil || !found {
		return err
	}
	return json.Unmarshal(data, &s.identity)
}

func (s *stores) saveIdentity(id identity) error {
	data, err := json.Marshal(id)
	if err != nil {
		return err
	}
	b := s.logStore.NewBatch()
	b.Set([]byte(identityKey), data)
	pending, err := s.logStore.Apply(b)
	if err == nil {
		err = pending.Wait()
	}
	if err != nil {
		return logFailure(err)
	}
	s.identity = id
	return nil
}

func (s *stores) saveMembers(members []replicated.Member) error {
	id := s.identity
	if slices.Equal(id.Members, members) {
		return nil
	}
	id.Members = members
	return s.saveIdentity(id)
}

func (s *stores) hasData() (bool, error) {
	it, err := s.data.Scan(nil, nil)
	if err != nil {
		return false, err
	}
	return it.Next(), it.Close()
}

func (s *stores) sendCopy(to io.Writer) error {
	if s == nil || !s.copies.TryRLock() {
		return kv.ErrClosed
	}
	defer s.copies.RUnlock()
	return replicated.SendCopy(s.data, contextWriter{s.ctx, to})
}

// contextWriter fails once its context has ended.
type contextWriter struct {
	ctx context.Context
	to  io.Writer
}

func (w contextWriter) Write(data []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	return w.to.Write(data)
}

func (s *stores) close() (err error) {
	s.fail(kv.ErrClosed)
	s.copies.Lock()
	defer s.copies.Unlock()
	for _, db := range []*pebble.DB{s.data, s.logStore} {
		if db != nil {
			err = errors.Join(err, db.Close())
		}
	}
	return err
}

// setDataAside moves the files of the closed store into DamagedFolder. After a crash it can be called again.
func setDataAside(cfg *Config) error {
	fs, moving := cfg.FS, cfg.FS.PathJoin(cfg.Data, movingFolder)
	names, err := fs.List(cfg.Data)
	if err := errors.Join(err, fs.MkdirAll(moving, 0o700), disk.SyncDir(fs, cfg.Data)); err != nil {
		return err
	}
	for _, name := range names {
		if !cfg.Host.IsStoreFile(name) {
			continue
		}
		if err := fs.Rename(fs.PathJoin(cfg.Data, name), fs.PathJoin(moving, name)); err != nil {
			return err
		}
	}
	return setAside(cfg, movingFolder)
}

// setAside moves a folder into DamagedFolder, and names it after the current Unix time in milliseconds.
func setAside(cfg *Config, folder string) error {
	fs, damaged := cfg.FS, cfg.FS.PathJoin(cfg.Data, DamagedFolder)
	if err := errors.Join(fs.MkdirAll(damaged, 0o700), disk.SyncDir(fs, cfg.Data)); err != nil {
		return err
	}
	return errors.Join(fs.Rename(fs.PathJoin(cfg.Data, folder), fs.PathJoin(damaged, fmt.Sprint(cfg.Env.Clock.WallMs()))), disk.SyncDir(fs, cfg.Data))
}

package site

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/value"
)

// These limit one commit of a deploy, so that other writers do not wait long.
const (
	maxCommitBytes  = 2 << 20
	maxCommitWrites = 1024
)

// Put replaces all files and options of a fabric's static website at once. If it fails, either the old or the new version is served,
// and a retry reuses what was stored.
func (s *Store) Put(ctx context.Context, f *fabric.Fabric, files map[string][]byte, options Options) error {
	defer deadline.Suspend(ctx)() // the time grows with the website
	manifest, err := Describe(files)
	if err == nil {
		err = options.Check(manifest)
	}
	if err != nil {
		return err
	}
	unlock, err := s.lock(ctx, f)
	if err != nil {
		return err
	}
	defer changeset.Release(ctx, unlock)
	old, err := s.Current(ctx, f)
	if err != nil {
		return err
	}
	if _, used := f.Collection(reserved.Site); maps.Equal(old.Files, manifest) && old.Options().equal(options) && (len(files) > 0 || !used) {
		return nil // only a removal runs again, because an interrupted one leaves chunks
	}
	if err := reserved.Ensure(ctx, f, reserved.Site); err != nil {
		return err
	}
	d, err := planDeploy(old, manifest, files, options)
	if err != nil {
		return err
	}
	return d.run(ctx)
}

// deploy replaces one version of a website with another. It writes file contents as chunks, and then a head record that switches to the new
// version.
//
// Two locations may deploy at once, and neither may delete a chunk that the winner reuses. So chunks and heads belong to a generation: a
// series of deploys under one replica id (head.Origin). The highest generation is served.
type deploy struct {
	old    *Site
	head   head
	chunks map[string][]byte // the chunks of the new version, by key
	empty  bool              // the new version has no files
	stored map[string]int    // the sizes of the documents that the collection had, by key

	batch      []fabric.Write // not committed yet
	batchBytes int
}

func planDeploy(old *Site, manifest Manifest, files map[string][]byte, options Options) (*deploy, error) {
	text, err := json.Marshal(manifest)
	if err != nil {
		return nil, err
	}
	self, _ := old.fabric.Membership()
	d := &deploy{old: old, chunks: map[string][]byte{}, stored: map[string]int{}, empty: len(files) == 0,
		head: head{Version: formatVersion, Number: old.head.Number, Origin: uint32(self), Manifest: fileOf(text), Options: options}}
	if d.head.Origin != old.head.Origin {
		d.head.Number++
	}
	d.addContent(d.head.Manifest, text)
	for name, f := range manifest {
		d.addContent(f, files[name])
		d.head.Bytes += f.Size
	}
	v := old.fabric.View()
	defer func() { _ = v.Close() }() // closing only frees memory
	return d, v.Each(reserved.Site, "", false, func(doc fabric.Document) bool {
		d.stored[strings.Clone(doc.Key)] = len(doc.Text)
		return true
	})
}

func (d *deploy) addContent(f File, content []byte) {
	for offset := int64(0); offset < f.Size; offset += chunkBytes {
		d.chunks[d.head.chunkKey(f, offset)] = content[offset:min(offset+chunkBytes, f.Size)]
	}
}

func (d *deploy) run(ctx context.Context) error {
	ownGeneration, served := d.head.generation(), map[string]bool{}
	for _, f := range append(slices.Collect(maps.Values(d.old.Files)), d.old.head.Manifest) {
		for offset := int64(0); offset < f.Size; offset += chunkBytes {
			served[d.old.head.chunkKey(f, offset)] = true
		}
	}
	// Remove garbage first, so that the chunks of interrupted deploys cannot pile up.
	if err := d.removeUnused(ctx, func(key string) bool { return generationOf(key) == ownGeneration && !served[key] }); err != nil {
		return err
	}
	if err := d.writeVersion(ctx); err != nil {
		return err
	}
	return changeset.Then(ctx, func(ctx context.Context) error {
		// The old version stays for the downloads in progress, unless the website is removed.
		if err := d.removeUnused(ctx, func(key string) bool { return generationOf(key) <= ownGeneration && (d.empty || !served[key]) }); err != nil {
			return err
		}
		return d.commit(ctx)
	})
}

// writeVersion writes the missing chunks and then the head.
func (d *deploy) writeVersion(ctx context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(d.chunks)) {
		if d.stored[key] > 0 {
			continue
		}
		if err := d.write(ctx, fabric.NewWrite(fabric.Upsert, reserved.Site, key, chunkDocument(d.chunks[key])), len(d.chunks[key])); err != nil {
			return err
		}
	}
	text, err := json.Marshal(d.head)
	if err != nil {
		return err
	}
	doc, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return err
	}
	if err := d.commit(ctx); err != nil {
		return err
	}
	_, err = changeset.Write(ctx, d.old.fabric, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Site, d.head.key(), doc)}, Certain: true})
	return err
}

// removeUnused removes the selected documents that the new version does not need.
func (d *deploy) removeUnused(ctx context.Context, selected func(key string) bool) error {
	for key, size := range d.stored {
		if d.chunks[key] != nil || key == d.head.key() || !selected(key) {
			continue
		}
		delete(d.stored, key)
		w := fabric.NewWrite(fabric.Remove, reserved.Site, key, value.Null())
		w.IgnoreAbsent = true
		if err := d.write(ctx, w, size); err != nil {
			return err
		}
	}
	return nil
}

func (d *deploy) write(ctx context.Context, w fabric.Write, size int) error {
	d.batch, d.batchBytes = append(d.batch, w), d.batchBytes+size
	if len(d.batch) < maxCommitWrites && d.batchBytes < maxCommitBytes {
		return nil
	}
	return d.commit(ctx)
}

func (d *deploy) commit(ctx context.Context) error {
	if len(d.batch) == 0 {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	f := d.old.fabric
	// A location that joins the fabric anew gets a new replica id, and may no longer add to the generation of its old one.
	if self, _ := f.Membership(); uint32(self) != d.head.Origin {
		return errcode.Fail(errcode.ReadOnly, "this location rejoined the fabric during the deploy: repeat the request")
	}
	// Certain waits for the outcome, because a commit with an unknown outcome could land during the next deploy.
	_, err := f.Commit(ctx, fabric.Transaction{Writes: d.batch, Certain: true})
	d.batch, d.batchBytes = nil, 0
	return err
}

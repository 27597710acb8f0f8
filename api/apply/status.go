package apply

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/fabric"
)

// An apply makes a fabric match a definition, which declares an application's collections, functions, roles and other objects. It
// leaves a record of what it declared, much like Terraform's state. This file stores that record and compares it with the fabric.

// Status describes the last apply, and how the fabric has drifted from it since. Unmanaged lists the objects that no apply has
// declared.
type Status struct {
	Version    string              `json:"version"`
	AppliedAt  int64               `json:"appliedAt"` // Unix milliseconds
	User       string              `json:"user"`
	State      string              `json:"state"`
	Drift      []definition.Change `json:"drift"` // what applying the last definition again would change
	Unmanaged  []definition.Object `json:"unmanaged"`
	Migrations []MigrationStatus   `json:"migrations"`
	// NotSwitched names the locations that are not known to have the last switch. They run an earlier version until they have it.
	NotSwitched []string `json:"notSwitched,omitempty"`
	// Unmigrated lists the late rows that wait for a migration, or that it has skipped or failed on.
	Unmigrated []UnmigratedRows `json:"unmigrated,omitempty"`
}

// UnmigratedRows counts the rows of a collection that an earlier version has written, and that a migration has left for one reason.
type UnmigratedRows struct {
	Migration  string   `json:"migration"`
	Collection string   `json:"collection"`
	Region     string   `json:"region,omitempty"`
	Reason     string   `json:"reason"`
	Rows       int64    `json:"rows"`           // 0 if the region withholds the count
	Keys       []string `json:"keys,omitempty"` // of the first few
}

// MigrationStatus describes a migration that has begun.
type MigrationStatus struct {
	Name    string `json:"name"`
	Done    bool   `json:"done"`
	Batches int64  `json:"batches"`
}

// Status answers from this location's copy, also during a network partition.
func (a *Application) Status(ctx context.Context) (Status, error) {
	last, err := applylock.Read(a.live.call.Fabric, a.live.service.Now())
	if err != nil {
		return Status{}, err
	}
	stored, err := loadRecord(a.live.call.Fabric)
	if err != nil {
		return Status{}, err
	}
	have, err := a.live.read(ctx) // the objects that the fabric holds now
	if err != nil {
		return Status{}, err
	}
	have.spellStreamsAs(stored.Contents.Streams, &stored)
	p := newLivePlan(a.live, have.withCodeDigests(), &stored.Contents, &stored)
	p.planObjects(ctx)
	out := Status{Version: last.Version, AppliedAt: last.AppliedAt, User: last.User, State: last.State,
		Drift: p.changes(), Unmanaged: orEmpty(p.unmanaged), Migrations: []MigrationStatus{}, NotSwitched: a.live.notSwitched(ctx, statusPatience)}
	for _, m := range last.Migrations {
		out.Migrations = append(out.Migrations, MigrationStatus{Name: m.Name, Done: m.Done, Batches: m.Batches})
	}
	out.Unmigrated, err = a.live.unmigrated(ctx, out.NotSwitched)
	return out, err
}

// Pull returns a definition of what the fabric holds. Applying it changes nothing.
func (a *Application) Pull(ctx context.Context) (*definition.Definition, error) {
	stored, err := loadRecord(a.live.call.Fabric)
	if err != nil {
		return nil, err
	}
	have, err := a.live.read(ctx)
	if err != nil {
		return nil, err
	}
	have.spellStreamsAs(stored.Contents.Streams, &stored)
	// Omit the shards, streams and collections that the database creates by itself, unless an apply has declared them or a function reads the stream.
	needed := setOf(stored.Managed)
	have.omitImpliedShards(a.live.locations(ctx), needed)
	for _, f := range have.Functions {
		if !isEventStream(f.Stream) {
			needed[object(kindStream, f.Stream)] = true
		}
	}
	maps.DeleteFunc(have.Streams, func(name string, s definition.Stream) bool {
		return have.autoCreated[name] && !needed[object(kindStream, name)] && equalJSON(s, definition.Stream{Local: s.Local})
	})
	maps.DeleteFunc(have.Collections, func(name string, _ definition.Collection) bool {
		return have.autoCreated[name] && !needed[object(kindCollection, name)]
	})
	for name, c := range have.Collections {
		omitDerivedNames(c.Indexes) // clears the index names that the database has chosen
		have.Collections[name] = withShorthand(c, a.live.call.Fabric.Edition())
	}
	for _, m := range have.Materialized {
		omitDerivedNames(m.Indexes)
	}
	omitDefaults(&have.Definition, a.live.call.Fabric.Edition())
	failover, err := a.live.failover()
	if err != nil {
		return nil, err
	}
	have.Failover = omitDefault(api.FormatFailover(failover.AfterMs), api.FailoverOff)
	have.Modules = have.modules.declarations()
	have.Files, err = a.live.service.Sites.ReadAll(ctx, a.live.call) // the static website
	return &have.Definition, err
}

const (
	recordName   = "definition"
	recordFormat = 1
	// regionsFormat marks records that use geo-partitioning (regions), so that an older release refuses them instead of dropping those
	// fields.
	regionsFormat = 2
	searchFormat  = 3 // likewise for search indexes, views and analyzers
)

// record is the stored state of the most recently started apply.
type record struct {
	Format   int      `json:"format"`
	Version  string   `json:"version"`
	Contents contents `json:"contents"` // the applied definition, without data and with hashes in place of code
	// Managed lists the objects that earlier applies declared. The next apply removes those that its definition omits.
	Managed []definition.Object `json:"managed"`
	// Local lists, by location, the managed objects that are not replicated. Only an apply at that location can remove them.
	Local map[string][]definition.Object `json:"local,omitempty"`
	// NewlyPlaced lists the geo-partitioned collections and streams that an unfinished apply creates.
	NewlyPlaced []string `json:"newlyPlaced,omitempty"`
}

func loadRecord(f *fabric.Fabric) (record, error) {
	text, err := applylock.Load(f, recordName)
	if err != nil || text == nil {
		return record{}, err
	}
	return decodeRecord(text)
}

func decodeRecord(text []byte) (r record, err error) {
	if err = json.Unmarshal(text, &r); r.Format > searchFormat {
		return r, api.Fail(api.NotAvailable, "a later version of Selvedge has applied this application: upgrade this location")
	}
	return r, err
}

// encodeRecord returns the encoded record of a plan.
func (p *plan) encodeRecord(managed map[definition.Object]bool) []byte {
	r := record{Format: recordFormat, Version: p.version, Contents: *p.want.withCodeDigests(), Managed: slices.SortedFunc(maps.Keys(managed), compareObjects),
		Local: map[string][]definition.Object{}, NewlyPlaced: sortedKeys(p.newlyPlaced)}
	if p.want.usesRegions() || slices.ContainsFunc(r.Managed, func(o definition.Object) bool { return o.Kind == kindRegion }) {
		r.Format = regionsFormat
	}
	if p.want.usesSearch() {
		r.Format = searchFormat
	}
	maps.Copy(r.Local, p.stored.Local)
	localName := p.target.service.Local().Name
	delete(r.Local, localName)
	for _, o := range r.Managed {
		if p.local[o] {
			r.Local[localName] = append(r.Local[localName], o)
		}
	}
	return encode(r)
}

// storeRecord writes the record of a plan, unless the stored one is identical.
func (p *plan) storeRecord(ctx context.Context, lock *applylock.Lock, managed map[definition.Object]bool) error {
	text := p.encodeRecord(managed)
	if old, err := applylock.Load(p.target.call.Fabric, recordName); err != nil || bytes.Equal(old, text) {
		return err
	}
	return lock.Store(ctx, recordName, text)
}

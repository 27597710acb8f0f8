// Package registry is the part of a store that belongs to the location and to no fabric: whose store it is, which fabrics it has, and what
// their deleted copies have left. Its keys begin with 'n'. A write is durable when its call returns.
package registry

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Registration is what a location's store says of a fabric that lives there, under the key 'n' 'f' ID.
type Registration struct {
	ID     string        `json:"id"`
	Tenant string        `json:"tenant"`
	Name   string        `json:"name"`
	Number uint32        `json:"number"` // in store keys
	Self   clock.Origin  `json:"self"`   // who this location is in the fabric
	Join   cluster.Stamp `json:"join"`   // of the entry by which it joined; zero for the first member
	Nonce  string        `json:"nonce"`  // of a join that is asked for and not answered yet
	// Joining says that the fabric's data was never here whole.
	Joining bool `json:"joining"`
	// Replaces is an earlier incarnation of this location, to be evicted when it joins again.
	Replaces clock.Origin `json:"replaces"`
	// Peers are the locations to join again through, beside those of the configuration.
	Peers []mesh.Peer `json:"peers,omitempty"`
	// Restored says that the data came from a backup, so that it needs a new incarnation.
	Restored bool `json:"restored"`
	// Role is valid while Restored is set, in a location of several replica sets.
	Role CopyRole `json:"role,omitempty"`
	// Erasures is set while a restored region has neither rejoined nor continued.
	Erasures *DeferredErasures `json:"erasures,omitempty"`
	// Backup describes a restored region with one member as it was before the restore applied erasures, which makes it look new.
	Backup *election.Copy `json:"backup,omitempty"`
	// Admitted is the replica id of a join that a restored copy has not completed, because it is being salvaged first.
	Admitted clock.Origin `json:"admitted,omitempty"`
	// Planet is set in the system fabric after the restore of a whole planet.
	Planet *cluster.PlanetRestore `json:"planet,omitempty"`
	// Founding says that other locations may have created the fabric, too, whose logs are not here yet.
	Founding bool `json:"founding,omitempty"`
	// Founders are the creations of the fabric that stood when this location asked to join: until its data is here, nothing
	// else tells whether it is still the same fabric.
	Founders []clock.Origin `json:"founders,omitempty"`
	// Directory is what the anchor had seen of the system fabric when it let this location in without having it on the list.
	Directory []cluster.Stamp `json:"directory,omitempty"`
	// FirstSetID is the set that a passive copy of a tenant's system fabric is from, which the directory may no longer name.
	FirstSetID string `json:"firstSetID,omitempty"`
	// Alone says that a restored location goes on without the others, which are gone for good.
	Alone bool `json:"alone"`
	// Out says that the location has left the planet or was evicted. A start lets it join again, but a takeover by another machine does not.
	Out bool `json:"out,omitempty"`
	// OldCopy is an incarnation whose data is known to be outdated, and may have erased subjects. The fabric serves nothing while it has that data.
	OldCopy clock.Origin `json:"oldCopy,omitempty"`
	// KeepLocal says that the local collections and subscriptions outlive the join that is asked for.
	KeepLocal bool `json:"keepLocal,omitempty"`
	// Absent says that the join that is asked for follows an eviction from a fabric with failover.
	Absent bool `json:"absent,omitempty"`
	// Passive says that another replica set of the location serves the fabric. With Joining, the copy must be replaced.
	Passive bool `json:"passive,omitempty"`
}

// Identity says whose data the store holds, under the key 'n' 'l'.
type Identity struct {
	Location string `json:"location"`
	Tenant   string `json:"tenant"`        // of the planet's root
	Key      string `json:"key,omitempty"` // where earlier versions kept the root API key of a dev planet
	// KnownTo names a location that has this one as a member of a planet that the store does not hold. See membership.FounderCheck.
	KnownTo string `json:"knownTo,omitempty"`
	// SetID tells a replica set from an earlier one of its name. Planet is for
	// a further replica set, whose Location is its mesh.Endpoint. See attachSetRequest.
	SetID    string `json:"setID,omitempty"`
	Planet   string `json:"planet,omitempty"`
	Replaced bool   `json:"replaced,omitempty"`
	Salvaged bool   `json:"salvaged,omitempty"` // the replaced set has written its salvage files
	// Sets has the names of all replica sets in the directory, separated by spaces. The first set keeps it for CheckSetHistories.
	Sets string `json:"sets,omitempty"`
	// HadInitialSets says that machine.initial-sets has been reached once.
	HadInitialSets bool `json:"hadInitialSets,omitempty"`
	// RestoredSet says that the store is from the backup of one replica set of several, and has scopes to open. See setRecovery.
	RestoredSet bool `json:"restoredSet,omitempty"`
	// Floor is the floor of the planet, or 0 until it has risen above feature.Oldest. It is stored as floorMark after Location.
	Floor uint32 `json:"-"`
}

// Registry is the part of the store that belongs to the location and to no fabric.
type Registry struct {
	DB        kv.DB
	numbering *waitlock.Mutex // held while a number is given
	updating  *waitlock.Mutex // held during UpdateIdentity
}

func New(db kv.DB) Registry { return Registry{db, &waitlock.Mutex{}, &waitlock.Mutex{}} }

var (
	IdentityKey  = []byte("nl")
	backupKey    = []byte("nb") // see node/healthmetrics.go
	BackupGapKey = []byte("nc") // see node/backups.go
	HandoffKey   = []byte("nk") // see node/backuphandoff.go
	LevelKey     = []byte("nv") // see node/machinelevel.go
	ProvenKey    = []byte("nt") // see node/agreedtime.go
	NumberKey    = []byte("nn")
	DroppedKeys  = []byte("nd")
	joinedSpace  = []byte("nj")
	JournalSpace = []byte("ni") // see node/keyjournal.go
	UnsentSpace  = []byte("ns") // see membership/recommit.go
	VoterSpace   = []byte("nw") // see package voters
	FabricSpace  = []byte("nf")
	FabricEnd    = []byte("ng")
)

func (r Registry) Put(key []byte, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	batch := r.DB.NewBatch()
	batch.Set(key, data)
	return r.Apply(batch)
}

func (r Registry) Apply(batch kv.Batch) error {
	pending, err := r.DB.Apply(batch)
	if err != nil {
		return err
	}
	return pending.Wait()
}

func (r Registry) Identity() (Identity, bool, error) {
	var out Identity
	data, found, err := r.DB.Get(IdentityKey)
	if err != nil || !found {
		return out, false, err
	}
	if err := json.Unmarshal(data, &out); err != nil {
		return out, false, fmt.Errorf("identity record: %w: %w", kv.ErrCorrupt, err)
	}
	out.Location, out.Floor = cutMarks(out.Location)
	return out, true, nil
}

func (r Registry) SetIdentity(i Identity) error {
	if i.Floor != 0 {
		i.Location += fmt.Sprintf(floorMark, i.Floor)
	}
	return r.Put(IdentityKey, i)
}

// UpdateIdentity changes the identity record without losing a concurrent update. It writes only if the record has changed.
func (r Registry) UpdateIdentity(change func(*Identity)) error {
	r.updating.Lock()
	defer r.updating.Unlock()
	stored, _, err := r.Identity()
	if err != nil {
		return err
	}
	updated := stored
	if change(&updated); updated == stored {
		return nil
	}
	return r.SetIdentity(updated)
}

// Fabric returns one registration.
func (r Registry) Fabric(id string) (g Registration, found bool, err error) {
	data, found, err := r.DB.Get(append(append([]byte(nil), FabricSpace...), id...))
	if err != nil || !found {
		return g, false, err
	}
	if err := json.Unmarshal(data, &g); err != nil {
		return g, false, fmt.Errorf("registration %s: %w: %w", id, kv.ErrCorrupt, err)
	}
	return g, true, nil
}

// Fabrics lists what is registered, in order of id.
func (r Registry) Fabrics() ([]Registration, error) { return ReadRegistrations(r.DB) }

func ReadRegistrations(from kv.Reader) ([]Registration, error) {
	it, err := from.Scan(FabricSpace, FabricEnd)
	if err != nil {
		return nil, err
	}
	var out []Registration
	for it.Next() {
		var g Registration
		if err := json.Unmarshal(it.Value(), &g); err != nil {
			_ = it.Close()
			return nil, fmt.Errorf("registration %s: %w: %w", it.Key(), kv.ErrCorrupt, err)
		}
		out = append(out, g)
	}
	return out, it.Close()
}

func (r Registry) Set(g Registration) error {
	return r.Put(append(append([]byte(nil), FabricSpace...), g.ID...), g)
}

func (r Registry) Remove(id string) error {
	batch := r.DB.NewBatch()
	forgetAdmissions(batch, id)
	batch.Delete(append(append([]byte(nil), FabricSpace...), id...))
	return r.Apply(batch)
}

// Drop removes a fabric, which was dropped or only left, and notes for good who this location was in it. It takes some 30
// bytes.
func (r Registry) Drop(id string, self clock.Origin) error {
	batch := r.DB.NewBatch()
	forgetAdmissions(batch, id)
	batch.Delete(append(append([]byte(nil), FabricSpace...), id...))
	batch.Set(append(append([]byte(nil), DroppedKeys...), id...), binary.BigEndian.AppendUint32(nil, uint32(self)))
	return r.Apply(batch)
}

// Last tells who this location last was in a fabric that is not here any more: zero when that is not known. Earlier
// versions noted no identity, and only fabrics that somebody dropped at this location.
func (r Registry) Last(id string) (self clock.Origin, dropped bool, err error) {
	data, found, err := r.DB.Get(append(append([]byte(nil), DroppedKeys...), id...))
	if len(data) == 4 {
		self = clock.Origin(binary.BigEndian.Uint32(data))
	}
	return self, found && len(data) == 0, err
}

// NextNumber gives a fabric number that was never used in this store.
func (r Registry) NextNumber() (uint32, error) {
	r.numbering.Lock()
	defer r.numbering.Unlock()
	data, _, err := r.DB.Get(NumberKey)
	if err != nil {
		return 0, err
	}
	next := uint32(1)
	if len(data) == 4 {
		next = binary.BigEndian.Uint32(data) + 1
	}
	batch := r.DB.NewBatch()
	batch.Set(NumberKey, binary.BigEndian.AppendUint32(nil, next))
	return next, r.Apply(batch)
}

// Numbers lists the last number that was given and those of the registered fabrics. The list changes with every drop.
func (r Registry) Numbers() (numbers []uint32, err error) {
	last, _, err := r.DB.Get(NumberKey)
	if err != nil || len(last) != 4 {
		return nil, err
	}
	regs, err := r.Fabrics()
	for _, reg := range regs {
		numbers = append(numbers, reg.Number)
	}
	return append(numbers, binary.BigEndian.Uint32(last)), err
}

// admissionKey is where the anchor of a fabric notes for which request it has let a location in.
func admissionKey(id, location string) []byte {
	return append(append(append(append([]byte(nil), joinedSpace...), id...), 0), location...)
}

func (r Registry) Admission(id, location string) (a cluster.Admission, err error) {
	data, found, err := r.DB.Get(admissionKey(id, location))
	if err != nil || !found {
		return a, err
	}
	if err := json.Unmarshal(data, &a); err != nil {
		return a, fmt.Errorf("admission of %s to %s: %w: %w", location, id, kv.ErrCorrupt, err)
	}
	return a, nil
}

func (r Registry) SetAdmission(id, location string, a cluster.Admission) error {
	return r.Put(admissionKey(id, location), a)
}

func forgetAdmissions(batch kv.Batch, id string) {
	all := admissionKey(id, "")
	batch.DeleteRange(all, append(all[:len(all)-1:len(all)-1], 1))
}

package node

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/backup"
)

// Restorer rebuilds a location from a backup in an empty data folder. `go doc ./internal/location/restore Restorer` describes its fields.
type Restorer restore.Restorer

// These are the inputs and reports of a Restorer.
type (
	RegionName       = restore.RegionName
	RestoredRegion   = restore.RestoredRegion
	UndecidedSubject = restore.UndecidedSubject
	DroppedErasures  = restore.DroppedErasures
	Detached         = restore.Detached
)

// Restore runs a Restorer that accepts no damage.
func Restore(ctx context.Context, folder, data string, alone bool, e EncryptionConfig) error {
	_, err := Restorer{Backup: folder, Data: data, Alone: alone, Encryption: e}.Run(ctx)
	return err
}

// Run copies the backup and verifies the copy. It returns the unreadable ends of log or manifest files that were discarded.
// If it fails, it removes what it has copied, except for a download, which the next Run resumes.
func (r Restorer) Run(ctx context.Context) (discarded []Tail, err error) {
	return restore.Restorer(r).Run(ctx)
}

// UseRepository sets Plan and Newest for a point in the history of a location, and lets the Restorer find those of its other sets.
func (r *Restorer) UseRepository(ctx context.Context, location *backup.Repository, at backup.Point) error {
	return (*restore.Restorer)(r).UseRepository(ctx, location, at)
}

// SetRepositories returns the history of each replica set of a location, by name.
func SetRepositories(ctx context.Context, location *backup.Repository) (map[string]*backup.Repository, error) {
	return restore.SetRepositories(ctx, location)
}

// CheckSetHistories fails if the newest state of the first set has a further set that the result of SetRepositories lacks.
func CheckSetHistories(ctx context.Context, histories map[string]*backup.Repository) error {
	return restore.CheckSetHistories(ctx, histories)
}

// Verify checks every file of a backup, or of the data folder of a stopped location. It
// changes nothing. progress, if set, receives the bytes checked so far.
func Verify(ctx context.Context, folder string, e EncryptionConfig, progress func(done, total int64)) (Verification, error) {
	return restore.Verify(ctx, folder, e, progress)
}

func newElections(n *Node) *restore.Elections {
	return &restore.Elections{Location: n.local, Joiner: restoreJoiner{n}, Settings: restore.Settings{Create: n.cfg.Mesh.Create, Join: n.cfg.Mesh.Join,
		DiscardDiverged: n.cfg.Backup.DiscardDiverged, Limits: n.cfg.Limits.ofFabric()}}
}

// restoreJoiner implements restore.Joiner.
type restoreJoiner struct{ node *Node }

func (j restoreJoiner) JoinAs(reg registry.Registration) *cluster.Join {
	return j.node.members.JoinAs(reg)
}
func (j restoreJoiner) JoinTargets(reg registry.Registration) []string {
	return j.node.members.JoinTargets(reg)
}
func (j restoreJoiner) ReleaseClock()               { j.node.guard.release() }
func (j restoreJoiner) Destroy(number uint32) error { return j.node.destroy(number) }
func (j restoreJoiner) SetsUndecided() bool         { return j.node.sets.IsUndecided() }

func (j restoreJoiner) AddPeer(m member.Member) {
	j.node.addPeers([]mesh.Peer{{Name: m.Name, Address: j.node.address(m.Name, m.Address)}})
}

func (j restoreJoiner) Joined(reg registry.Registration, reply cluster.JoinReply) error {
	return j.node.joined(reg, reply)
}

func (j restoreJoiner) Reincarnate(ctx context.Context, reg registry.Registration) error {
	return j.node.reincarnate(ctx, reg)
}

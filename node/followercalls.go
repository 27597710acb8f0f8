package node

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can consist of several machines that replicate one store with raft. The leader is called the owner. To spread the load, it
// delegates fabrics to followers, which then run them. Their writes to the store still pass through the owner, and so does their traffic
// on the mesh, the network between locations.
//
// This file is the protocol between a follower (follower.go) and the owner (followerlink.go). Its version is part of followStream in
// package machine. The trailing comment on a call gives "request; reply".

// The calls that a follower makes to the owner in JSON.
const (
	callAttach    = "attach"     // attachRequest; attachReply
	callClock     = "clock"      // nothing; clockState, see agreedClock.forFollower
	callLookUp    = "look-up"    // machineroute.Fabric; its catalog entry (registration), or null if only the owner can answer for it
	callMeshState = "mesh-state" // machineroute.Fabric; api.MeshState
)

// Its other calls.
var (
	readIndexCall = rpc.Method[call.None, readIndex]{Name: "read-index", Request: call.Empty(), Reply: rpc.Codec[readIndex]{Encode: readIndex.encode, Decode: decodeReadIndex}}
	applyCall     = rpc.Method[fabricBatch, replicated.Commit]{Name: "apply", Request: rpc.Codec[fabricBatch]{Encode: fabricBatch.encode, Decode: decodeFabricBatch},
		Reply: rpc.Codec[replicated.Commit]{Encode: func(c replicated.Commit) ([]byte, error) { return c.Encode(), nil }, Decode: replicated.DecodeCommit}}
	// markCall runs fabric.Mark, which orders later commits after the applied changes of users and roles.
	markCall = emptyMethod("mark")
	// verifyCall runs replicated.Owner.Verify.
	verifyCall = emptyMethod("verify")
	// resignCall returns when the follower runs no fabric.
	resignCall = emptyMethod("resign")
	// sendRoomsCall is not a notification, because presence channels (rooms) must know whether their frame was queued.
	sendRoomsCall = rpc.Method[meshEvent, call.None]{Name: "send-rooms", Reply: call.Empty(), Request: rpc.Codec[meshEvent]{
		Encode: func(e meshEvent) ([]byte, error) { return e.encode(), nil },
		Decode: func(body []byte) (meshEvent, error) { return decodeMeshEvent(body), nil },
	}}
)

func emptyMethod(name string) rpc.Method[call.None, call.None] {
	return rpc.Method[call.None, call.None]{Name: name, Request: call.Empty(), Reply: call.Empty()}
}

// readIndex is what a read on a follower must wait for. It is encoded as the version in 8 bytes, and the commit.
type readIndex struct {
	catalogVersion uint64 // of the owner's list of fabrics
	commit         replicated.Commit
}

func (r readIndex) encode() ([]byte, error) {
	return append(binary.BigEndian.AppendUint64(nil, r.catalogVersion), r.commit.Encode()...), nil
}

func decodeReadIndex(body []byte) (r readIndex, err error) {
	if r.commit, err = replicated.DecodeCommit(body[min(8, len(body)):]); err == nil {
		r.catalogVersion = binary.BigEndian.Uint64(body)
	}
	return r, err
}

// fabricBatch is a write batch of a delegated fabric. The number follows the batch in 4 bytes, so that encoding need not copy it.
type fabricBatch struct {
	number uint32
	batch  []byte
}

func (b fabricBatch) encode() ([]byte, error) {
	return binary.BigEndian.AppendUint32(b.batch, b.number), nil
}

func decodeFabricBatch(body []byte) (fabricBatch, error) {
	end := len(body) - 4
	if end < 0 {
		return fabricBatch{}, errNotDelegated
	}
	return fabricBatch{binary.BigEndian.Uint32(body[end:]), body[:end]}, nil
}

// The calls that the owner makes to a follower.
const (
	callAdopt   = "adopt"   // adoptRequest; returns when the follower runs the fabric
	callRelease = "release" // releaseRequest; api.Carryover, or null if the fabric is in use
	callReport  = "report"  // the lowest feature level (cluster version) of all locations; followerReport
	callAwait   = "await"   // awaitRequest
)

// The notifications.
const (
	topicMesh          = "mesh"    // a meshEvent, in either direction
	topicRoute         = "route"   // routeChange
	topicOwnerStopping = "dismiss" // the owner stops
)

type attachRequest struct {
	Name  string
	Level uint32 // the follower's feature level; see package feature
	Cores int
}

type attachReply struct {
	System registry.Registration // of the system fabric, which holds users and roles
	Tenant string                // of the installation's root user
	Start  uint64                // identifies this run of the owner's mesh transport
	Level  uint32                // the location's feature level
	Floor  uint32                // of the planet
}

// routeChange announces which machine now runs a fabric.
type routeChange struct {
	Fabric  machineroute.Fabric
	Machine string
}

// adoptRequest delegates a fabric to a follower, which then runs it.
type adoptRequest struct {
	Registration registry.Registration
	Token        replicated.Token // the fencing token for the follower's writes
	Tenure       uint64           `json:",omitempty"` // see tenure.number
	Generation   uint32           // numbers the restarts of the fabric's replication; see streamMemory.reserveGeneration
	Confirmed    bool             // see fabric.Config
	WallMs       int64            // the owner's clock; the follower refuses if its own differs too much
	Carryover    *api.Carryover   // the in-memory state that moves with the fabric
}

// releaseRequest asks a follower to close a delegated fabric. With Force it does so even if the fabric is in use.
type releaseRequest struct {
	ID    string
	Force bool
}

// awaitRequest asks a follower to wait until the replication of a fabric meets the condition Want.
type awaitRequest struct {
	ID   string
	Want replication.Want
}

type followerReport struct {
	Fabrics map[string]fabricReport // the fabrics that the follower runs, by id
	Load    loadSample
	Events  []api.Event // since the last report
}

// fabricReport is the state of a delegated fabric that the owner cannot read from the store.
type fabricReport struct {
	Token       replicated.Token
	Fabric      fabric.Report
	Replication replication.Status
	Neighbours  []string              // the locations that the fabric needs a link to
	Rejection   *replication.Rejected // set if other locations have rejected this replica
}

package node

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can consist of several machines that replicate one store with raft. The leader is called the owner. To spread the load, it
// delegates fabrics to followers, which then run them. Their writes to the store still pass through the owner, and so does their traffic
// on the mesh, the network between locations.
//
// This file is the protocol between a follower (follower.go) and the owner (followerlink.go). Its version is part of followStream in
// package machine. The trailing comment on a call gives "request; reply".

// The calls that a follower makes to the owner.
const (
	callAttach    = "attach"     // attachRequest; attachReply
	callReadIndex = "read-index" // nothing; the version of the fabric catalog (8 bytes) and the replicated.Commit that a read must wait for
	callClock     = "clock"      // nothing; clockState, see agreedClock.forFollower
	callLookUp    = "look-up"    // machineroute.Fabric; its catalog entry (registration), or null if only the owner can answer for it
	callApply     = "apply"      // a batch and the fabric's number (4 bytes); its replicated.Commit
	callMark      = "mark"       // nothing; runs fabric.Mark, which orders later commits after the applied changes of users and roles
	callMeshState = "mesh-state" // machineroute.Fabric; api.MeshState
	callSendRooms = "send-rooms" // a meshEvent; not a notification, because presence channels (rooms) must know whether it was queued
	callResign    = "resign"     // nothing; returns when the follower runs no fabric
)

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

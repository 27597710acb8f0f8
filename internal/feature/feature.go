// Package feature is the table of feature levels.
//
// Feature levels make rolling upgrades safe, like a cluster version. Each location announces Current to its peers. A level
// includes all lower ones, so the lowest level among the members (locations) of a fabric decides which features the fabric may
// use. That level is 0 until every member has been heard from since this location started.
//
// A feature that an older version would get wrong is guarded twice: Require
// refuses to declare it while such a version is a member, and the anchor (the
// member that decides on membership) refuses such a version as a new member
// once the feature is stored. The other levels only select a format or a
// message that both sides can read.
//
// To add a level, append a constant and an entry in table, and raise Current. Numbers go over the wire, so they are never changed or reused.
package feature

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// The feature levels. Each comment says what a location at that level does. Level 1 is version 0.1.0, and 12 is unused.
const (
	// Forms reads snapshots in the current storage formats. Lower levels get a converted snapshot.
	Forms = 2
	// Eager sends a heartbeat early when a peer's heartbeat asks for one (the Ask flag).
	Eager = 3
	// Promises enforces the constraints of collections: documents with one writing location, invariants and the bounds of counters.
	Promises = 4
	// Roles enforces the roles and grants of users and API keys.
	Roles = 5
	// Streams reads log entries with messages.
	Streams = 6
	// Compaction keeps the last message of each key in a compacted stream.
	Compaction = 7
	// Strippable reads log entries whose expired messages were removed.
	Strippable = 8
	// GlobalSubscriptions keeps the messages that a global subscription has not acknowledged.
	GlobalSubscriptions = 9
	// Materialized maintains materialized queries.
	Materialized = 10
	// Events publishes the changes of collections to streams.
	Events = 11
	// Trees receives the logs of distant members through nearer ones, in fabrics that are too large for a full mesh.
	Trees = 13
	// Functions runs functions that use secrets, timers or WebAssembly.
	Functions = 14
	// Generators reads log entries that list only the few causal dependencies (generators) that imply all others.
	Generators = 15
	// PackedSessions reads packed session tokens.
	PackedSessions = 16
	// Handover passes the state of a pipeline on when its location rejoins the fabric under a new replica id (incarnation).
	Handover = 17
	// ChunkRecords answers a repeated bulk request from the idempotency records that each cover a chunk of its items.
	ChunkRecords = 18
	// TimeZones reads schedules with time zones, macros such as @daily, full names and ranges that wrap around.
	TimeZones = 19
	// Topics reads roles with topic patterns, and pipelines that read topics.
	Topics = 20
	// Webhooks signs the outgoing HTTP requests of functions and pipelines, lets them have their own idempotency key, and keeps the key
	// of a request that is queued again.
	Webhooks = 21
	// Cells reads log entries and snapshots with the key-value pairs (cells) of state tables, and version 2 of the pipeline language.
	Cells = 22
	// Applications runs actions (functions that are not one transaction) and the newer options of functions, and trusts token issuers.
	// It enforces revocations, the limits of end users, and roles that look up a caller's attributes in a collection.
	Applications = 23
	// Regions keeps the rows of placed collections in their regions: child fabrics that only some locations hold.
	Regions = 24
	// IdleHeartbeats suspends the heartbeats of idle fabrics.
	IdleHeartbeats = 25
	// LargeClasses compiles schemas whose patterns repeat a large character class many times, such as \p{L}{1,50}.
	LargeClasses = 26
	// SecretEncodings resolves the secrets of a queued request in the encodings of all parts of a URL.
	SecretEncodings = 27
	// AssignmentMarkers keeps the markers that stop the roles and grants of a dropped fabric from applying to a later one of the same name.
	AssignmentMarkers = 28

	// Current is the level of this program.
	Current = AssignmentMarkers
)

// levelInfo describes a level in error messages.
type levelInfo struct {
	name string
	risk string // what an older version would do wrong; empty for a level that no declaration requires
	// ignoreUnreachable lets Require pass while a member is unreachable.
	ignoreUnreachable bool
}

var table = [Current + 1]levelInfo{
	Forms:    {name: "current snapshot forms"},
	Eager:    {name: "eager heartbeats"},
	Promises: {name: "promises", risk: "its writes would break them"},
	// An administrator must be able to revoke rights during an outage.
	Roles:               {name: "roles", risk: "would give their holders all rights", ignoreUnreachable: true},
	Streams:             {name: "streams", risk: "could not apply the log after the first message"},
	Compaction:          {name: "the compaction of streams", risk: "would delete messages that are to be kept"},
	Strippable:          {name: "streams whose messages can leave the log"},
	GlobalSubscriptions: {name: "global subscriptions", risk: "would delete messages that they need"},
	Materialized:        {name: "materialized queries", risk: "would allow dropping the collections that they read"},
	Events:              {name: "events of collections", risk: "would publish none of its changes"},
	Trees:               {name: "replication trees"},
	Functions:           {name: "functions with secrets, timers or WebAssembly", risk: "would fail to run them"},
	Generators:          {name: "generators of log entries"},
	PackedSessions:      {name: "packed session tokens"},
	Handover:            {name: "the handover of pipeline state"},
	ChunkRecords:        {name: "records of bulk chunks"},
	TimeZones:           {name: "schedules with time zones, macros, full names or ranges that wrap around", risk: "would not run them"},
	// As with Roles, an administrator must be able to narrow a pattern during an outage.
	Topics:   {name: "topics in roles and pipelines", risk: "could not read the role or pipeline", ignoreUnreachable: true},
	Webhooks: {name: "signed requests, their own idempotency keys and the retry of faults", risk: "would not send such requests correctly"},
	Cells:    {name: "state tables and the newer forms of pipelines", risk: "could not read the state or the program"},

	Applications: {name: "applications, end users and the newer options of functions", risk: "would not enforce or run them"},
	Regions:      {name: "regions", risk: "would store regional rows everywhere"},

	IdleHeartbeats: {name: "the suspension of idle heartbeats"},
	LargeClasses:   {name: "schema patterns that repeat large character classes", risk: "would refuse all writes to the collection"},

	SecretEncodings:   {name: "secrets in all URL encodings"},
	AssignmentMarkers: {name: "the markers of roles and grants"},
}

// Name returns what a level introduced, for messages. The level is one of the constants.
func Name(level uint32) string { return table[level].name }

// Lacks reports whether a member is known to be below level, given the lowest level of all members.
func Lacks(lowest, level uint32) bool { return lowest > 0 && lowest < level }

const (
	contactTimeout = 3 * time.Second // how long a member may take to be heard after this location has started
	pollInterval   = 20 * time.Millisecond
)

// Require fails unless every member of the named fabric has level. The function lowest returns the lowest level of
// the members. Require waits a few seconds for members that have not been heard.
func Require(ctx context.Context, clock env.Clock, fabric string, lowest func() uint32, level uint32) error {
	r := table[level]
	deadline := clock.Monotonic() + contactTimeout
	for {
		switch lowestLevel := lowest(); {
		case lowestLevel >= level, lowestLevel == 0 && r.ignoreUnreachable:
			return nil
		case lowestLevel > 0:
			return fmt.Errorf("a location of fabric %s runs a version that does not know %s, and %s: upgrade all locations, then declare again", fabric, r.name, r.risk)
		case clock.Monotonic() >= deadline || env.Sleep(ctx, clock, pollInterval) != nil:
			return fmt.Errorf("a location of fabric %s cannot be reached, so its version is unknown: declare again when all locations are up", fabric)
		}
	}
}

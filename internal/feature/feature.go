// Package feature is the table of feature levels.
//
// During a rolling upgrade, the locations of a fabric (its members) run different versions. If an upgraded one published to a stream,
// a member from before streams could no longer apply the log. Feature levels prevent that, like etcd's cluster version. Each location
// announces Current to its peers. A level includes all lower ones, so the lowest level among the members decides which features the
// fabric may use. It is 0, for unknown, until every member has been heard from since this location started.
//
// A feature that an older version would get wrong is guarded twice. While such a version is a member, Require refuses the request that
// would start using the feature. Once the feature is in use, such a version may not join. The other levels only select a format or a
// message that both sides can read.
//
// To add a level, append a constant and an entry in table, and raise Current. Numbers go over the wire, so they are never changed or reused.
package feature

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// The feature levels. Level 1 is version 0.1.0, and 12 is unused.
const (
	// Forms adds the current storage formats in snapshots. A peer at a lower level gets a converted snapshot.
	Forms = 2
	// Eager adds heartbeats that ask the peer to send its own heartbeat early.
	Eager = 3
	// Promises adds constraints on collections: single-writer documents, invariants and bounded counters.
	Promises = 4
	// Roles adds access control by roles and grants for users and API keys.
	Roles = 5
	// Streams adds publish/subscribe streams, whose messages travel in the replication log.
	Streams = 6
	// Compaction adds compacted streams, which keep the last message of each key.
	Compaction = 7
	// Strippable adds log entries from which expired stream messages can be removed.
	Strippable = 8
	// GlobalSubscriptions adds consumer groups that span locations. Each location retains the messages that they have not
	// acknowledged.
	GlobalSubscriptions = 9
	// Materialized adds materialized views.
	Materialized = 10
	// Events adds change data capture from collections to streams.
	Events = 11
	// Trees adds the relaying of logs through nearer members, in fabrics that are too large for a full mesh.
	Trees = 13
	// Functions adds secrets, timers and WebAssembly to user-defined functions.
	Functions = 14
	// Generators adds log entries that omit the causal dependencies that their other dependencies imply.
	Generators = 15
	// PackedSessions adds a compact encoding of session tokens, which record what a client has seen.
	PackedSessions = 16
	// Handover adds the transfer of state in a pipeline (a stream processing job) when a location rejoins under a new replica id.
	Handover = 17
	// ChunkRecords adds idempotency records that each cover a chunk of the items in a bulk request.
	ChunkRecords = 18
	// TimeZones adds cron schedules with time zones, macros such as @daily, full names and ranges that wrap around.
	TimeZones = 19
	// Topics adds patterns for publish/subscribe topics in roles, and topics as inputs of pipelines.
	Topics = 20
	// Webhooks adds signatures and custom idempotency keys to the outgoing HTTP requests of functions and pipelines. A request that is
	// queued again keeps its key.
	Webhooks = 21
	// Cells adds the key-value state of stream consumers to log entries and snapshots. It also adds version 2 of the pipeline
	// language.
	Cells = 22
	// Applications adds functions that are not one transaction, further function options, trusted token issuers, revocations, limits
	// for end users, and roles that look up a caller's attributes in a collection.
	Applications = 23
	// Regions adds geo-partitioned collections, whose rows are each stored at only some locations.
	Regions = 24
	// IdleHeartbeats adds the suspension of heartbeats in idle fabrics.
	IdleHeartbeats = 25
	// LargeClasses adds regular expressions in schemas that repeat a large character class many times, such as \p{L}{1,50}.
	LargeClasses = 26
	// SecretEncodings adds the substitution of secrets into a queued HTTP request with the escaping of any part of a URL.
	SecretEncodings = 27
	// AssignmentMarkers adds markers that stop the permissions of a dropped fabric from applying to a later one of the same name.
	AssignmentMarkers = 28
	// MergedDefinitions adds definitions whose parts merge separately, such as the promises of a collection. The following features
	// share its level.
	MergedDefinitions = 29
	// Withdrawals adds removals of access that win over concurrent changes.
	Withdrawals = MergedDefinitions
	// KeyedWrites adds idempotency keys to queries, graphs and the other writes that are not safe to repeat.
	KeyedWrites = MergedDefinitions
	// KeyValueGroups adds groups of key-values.
	KeyValueGroups = MergedDefinitions
	// PipelineOptions adds the constructs of pipelines that older versions accept but do not apply.
	PipelineOptions = MergedDefinitions
	// StateErasure adds the erasure of data subjects from the state of pipelines.
	StateErasure = MergedDefinitions
	// Commands adds the encoding in which data requests travel between machines and locations; see package dispatch.
	Commands = 30
	// Layouts adds what spans the shards and regions of a collection, such as unique keys, totals and schedules.
	Layouts = 31
	// Deploys adds applications that switch code and schemas together, shared modules, and issuers that require claims.
	Deploys = 32
	// Sets adds locations that consist of several replica sets, and read-only collections.
	Sets = 33
	// Search adds inverted and vector indexes, views and analyzers.
	Search = 34
	// Files adds the files of documents, and the queues of offline devices.
	Files = 35
	// Redis adds the keys of the Redis protocol, whose documents merge by their own rules.
	Redis = 36
	// ReferenceWorkers adds the functions, mappings, sources and sinks of the reference system's stream workers.
	ReferenceWorkers = Redis
	// Repairs adds the stored forms and messages that the corrections of 0.4.0 need.
	Repairs = 37

	// Oldest is the level of 0.4.0, the oldest release that this program runs beside.
	Oldest = 36
	// Current is the level of this program.
	Current = Repairs
)

// levelInfo describes a level in error messages.
type levelInfo struct {
	name string
	risk string // what an older version would do wrong; empty for a level that is never passed to Require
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
	MergedDefinitions: {name: "merged definitions, key-value groups or the newer options of pipelines", risk: "would misread them"},
	Commands:          {name: "forwarded commands", risk: "would refuse them"},
	Layouts:           {name: "definitions that span shards or regions", risk: "would apply them to each one alone"},
	Deploys:           {name: "the newer options of applications", risk: "would ignore them"},
	Sets:              {name: "replica sets or read-only collections", risk: "would not reach the sets, and would write to the collections"},
	Search:            {name: "search indexes, views or analyzers", risk: "would not maintain them"},
	Files:             {name: "files or offline queues", risk: "would not protect their data"},
	Redis:             {name: "Redis keys or the newer constructs of stream workers", risk: "would merge or run them wrongly"},
	Repairs:           {name: "the records that were added after 0.4.0", risk: "would misread them"},
}

// Name returns what a level introduced, for messages. The level is one of the constants.
func Name(level uint32) string { return table[level].name }

// Release returns the first release that has a level from Oldest to Current.
func Release(level uint32) string {
	if level == Oldest {
		return "0.4.0"
	}
	return "0.5.0"
}

// Lacks reports whether a member is known to be below level, given the lowest level of all members.
func Lacks(lowest, level uint32) bool { return lowest > 0 && lowest < level }

const (
	contactTimeout = 3 * time.Second // how long a member may take to be heard after this location has started
	pollInterval   = 20 * time.Millisecond
)

// ErrUnknown is the cause of a failure of Require if a member has not been heard.
var ErrUnknown = errors.New("its version is unknown")

// Require fails unless every member of the named fabric has level. The function lowest returns the lowest level of
// the members. Require waits a few seconds for members that have not been heard.
func Require(ctx context.Context, clock env.Clock, fabric string, lowest func() uint32, level uint32) error {
	info := table[level]
	deadline := clock.Monotonic() + contactTimeout
	for {
		switch lowestLevel := lowest(); {
		case lowestLevel >= level, lowestLevel == 0 && info.ignoreUnreachable:
			return nil
		case lowestLevel > 0:
			return fmt.Errorf("a location of fabric %s runs a version that does not know %s, and %s: upgrade all locations, then declare again",
				fabric, info.name, info.risk)
		case clock.Monotonic() >= deadline || env.Sleep(ctx, clock, pollInterval) != nil:
			return fmt.Errorf("a location of fabric %s cannot be reached, so %w: declare again when all locations are up", fabric, ErrUnknown)
		}
	}
}

// Package operation is the table of the public API's operations, such as reading a document or creating an index. Each has a Spec,
// which tells the code that all requests pass through how to authorise, route, meter and audit it.
//
// The table is the same for every protocol. Package gateway/openapi adds the HTTP paths and the JSON shapes.
package operation

import "github.com/selvedge-db/selvedge/api/metering"

// Spec describes one operation.
type Spec struct {
	ID    string // as roles, the audit log and the OpenAPI document name it
	Right Right
	Scope Scope
	Class Class
	Retry Retry

	Fabric bool // it runs in the fabric that the request names
	Data   bool // it needs the contents of that fabric, so it cannot run at a location that is still copying them

	FineGrainedAccess bool // it enforces row and field rules, so a caller with access to only part of a collection may run it
	PublishOnly       bool // it only publishes messages, so the caller needs no right to read them
	FreesStorage      bool // it is a write that frees storage, so a tenant at its storage limit may still run it
	Unmetered         bool // it does not count as the tenant's usage; for a batch or a job, the requests inside do
	WritesSystem      bool // it writes to the installation's metadata (the system fabric), whichever fabric the request names
	OnAnySet          bool // it needs no fabric, and yet does not run in the first replica set of the location
	Metrics           bool // it only reads metrics, so a monitoring key may run it
	Diagnostic        bool // it shows how the locations are doing, which is hidden from end users who do not administer their fabric

	// LongRunning operations scan a whole collection or create shards. That time does not count towards the default deadline.
	LongRunning bool
	// Stepwise operations are LongRunning only on a placed collection that refers to itself, where each step restarts the default deadline.
	Stepwise bool
	// Splits says that the operation covers all regions of a placed collection, unless the request names or implies one.
	Splits bool
	// Spans is like Splits, but the verb covers only the regions that the location may read, and names the others.
	Spans bool
	// Command says that the operation is one call of a command of package dispatch/command.
	Command bool

	LocalState          bool // it uses what each location has of its own, such as subscriptions or logs, so no other can answer it
	Commits             bool // it commits an interactive transaction, whose messages later ones must not overtake
	RunsCode            bool // it runs a user's code, which may write and publish
	ListsEdges          bool // it lists the edges of a vertex, of which only the outgoing ones can share a region
	FindsRegion         bool // if its declaration fits no region it starts in the parent, and the first regional key that it uses restarts it
	FiltersByCollection bool // the request may name a collection, which routes it although the Scope is wider

	Transaction Transaction
	ClaimsKey   bool // of a Keyed operation without one commit that could store its key; see api.Request.RunOnce
	Resumable   bool // with ClaimsKey: the repeat of an interrupted request finishes its work, instead of being refused
	FeedTicket  FeedTicket
	Audit       Audit
	Machine     Machine  // which machine runs it, at a location that has several
	Regional    Regional // how it is routed in a fabric whose data is partitioned by geographic region
}

// Right is what a caller needs for an operation.
type Right string

// The rights. Read, Write, Run and Admin come from roles and apply to what the Scope names.
const (
	Public        Right = "public"        // no credential
	Authenticated Right = "authenticated" // any valid credential
	Read          Right = "read"
	Write         Right = "write"  // to change documents
	Run           Right = "run"    // to run a worker: a saved query or a function
	Admin         Right = "admin"  // to change definitions
	Root          Right = "root"   // the caller is the root user of the tenant
	Planet        Right = "planet" // the caller is the root user of the tenant that operates the whole installation
)

// Scope is the kind of resource that a right applies to.
type Scope string

// The scopes. For OfFabric, OfCollection and OfWorker the request names the resource.
const (
	OfPlanet     Scope = "planet" // the whole installation
	OfTenant     Scope = "tenant" // all fabrics of the tenant, so the caller's rights must not be limited to some
	OfFabric     Scope = "fabric"
	OfCollection Scope = "collection"
	OfWorker     Scope = "worker"
	// OfContent is every resource that the request touches. The operation's handler checks each, and hides what the caller may not see.
	OfContent Scope = "content"
	// OfOwn is what belongs to a user, such as API keys and cursors. The handler requires the right only of other callers.
	OfOwn Scope = "own"
	// OfNothing skips authorisation, including the deny rules of roles. It is for requests whose parts are authorised one by one.
	OfNothing Scope = "nothing"
)

// Class selects the tenant limit that a request counts against.
type Class = metering.Class

// The classes.
const (
	Calls   = metering.Calls // the default
	Reads   = metering.Reads
	Writes  = metering.Writes
	Queries = metering.Queries // these have a longer default deadline
	Streams = metering.Streams // these stay open until the client ends them
)

// Transaction is how an operation treats a request that carries the id of an open transaction.
type Transaction uint8

// The ways to treat a transaction.
const (
	TxRefused Transaction = iota // it cannot be part of one: a write is refused, and a read runs outside it
	TxJoined                     // it reads and writes in the transaction
	TxIgnored                    // it touches no data, or its handler looks the transaction up
)

// FeedTicket specifies which feed tickets, short-lived credentials for reading change feeds, an operation accepts. Such a ticket
// authenticates with all rights of its creator, so the operation must limit its use.
type FeedTicket uint8

// The feed tickets that an operation accepts.
const (
	TicketRefused      FeedTicket = iota
	TicketOfFabric                // a ticket for all feeds of the fabric
	TicketOfCollection            // also a ticket for the one collection that the operation is limited to
)

// Audit specifies when an operation leaves an entry in the audit log.
type Audit uint8

// The audit modes.
const (
	AuditRefusals Audit = iota // when the status is 401 or 403
	AuditAlways
	AuditNever // a user-defined function chooses the status, so 401 and 403 are not refusals by Selvedge
)

// MayGrowStorage reports whether the operation may add to what the tenant stores.
func (s *Spec) MayGrowStorage() bool { return s.Class == Writes && !s.FreesStorage }

// ReadOnly reports whether the operation is known to write nothing.
func (s *Spec) ReadOnly() bool {
	return s.Right == Read && (s.Class == Reads || s.Class == Queries || s.Splits)
}

// group is a set of operations with the same target.
type group struct {
	target     target
	operations []Spec
}

// target says what a group of operations needs of the fabric that the request names.
type target uint8

const (
	noFabric       target = iota
	fabricSettings        // the fabric, but not its contents; see Spec.Fabric
	fabricData            // its contents too; see Spec.Data
)

// All lists every operation of the public API.
func All() []Spec {
	var out []Spec
	for _, g := range groups {
		for _, s := range g.operations {
			s.Fabric = g.target != noFabric && s.Scope != OfPlanet
			s.Data = g.target == fabricData
			if s.Data && s.Machine == OnOwner {
				s.Machine = OnFabricMachine
			}
			if !s.Fabric && s.Regional == Unclassified {
				s.Regional = InParent
			}
			out = append(out, s)
		}
	}
	return out
}

var byID = index(append(All(), connectionOperations...))

func index(all []Spec) map[string]*Spec {
	out := make(map[string]*Spec, len(all))
	for i := range all {
		out[all[i].ID] = &all[i]
	}
	return out
}

// Find returns the operation with an id, or nil. The caller must not change it.
func Find(id string) *Spec { return byID[id] }

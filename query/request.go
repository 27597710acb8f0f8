package query

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Request is one query.
type Request struct {
	Text string
	Bind value.Value // object of parameters; a name with a leading @ is a collection's. Null: none
	// Fabric names the state that Store opens: it keeps plans of different fabrics apart, and is shown in lists.
	Fabric  string
	Options Options
	Unknown []string // options of the caller that nothing reads: Explain warns of them
	// Defaults has the edition of the fabric; nil for the first. It is asked only about a query with a mistake.
	Defaults interface{ Edition() edition.Edition }

	// Store opens the state that is read and written. With Transaction the query reads and writes that one instead, does
	// not commit it, and revisions in its result are placeholders (see rows.Written).
	Store       rows.Store
	Transaction rows.Transaction
	Region      string   // that they are of, if any: references into other regions then fail
	Forwarded   bool     // by another location: in a region, references to unknown collections then fail
	ExactKeys   bool     // keys have one form, as in a fabric without shards
	OwnRows     bool     // its scans see only the rows of Region, although it has Scopes
	TiesByKey   bool     // see plan.Config
	Part        *Part    // nil unless the request is a part of a query over regions
	Planned     *Planned // from Engine.Plan for this request; may be nil
	Scopes      Scopes   // nil unless Store and Transaction also show the rows of other regions

	// CheckWrite, unless nil, may refuse the write of a placed row. ignoreErrors does not hide a fatal refusal.
	CheckWrite func(*rows.Write) (fatal bool, err error)

	// Access says whether the caller may read or write a collection, nil for everything. Its error is passed on.
	Access func(collection string, write bool) error
	// Reads is told, before anything is read, which collections the query is known to read; nil for not at all. Its error
	// ends the query.
	Reads func(collections []string) error

	// BeforeCommit, unless nil, can add to the transaction of a query that commits its own writes. It may call Execution.Result.
	BeforeCommit func(rows.Transaction, *Execution) error

	// Scripts are the functions in JavaScript that the query may call, nil for none.
	Scripts Scripts

	// Tenant is charged for what the query spills to disk. A query without one does not spill.
	Tenant string
	// Paged says that the caller holds only a page of the result at a time. The result of a query that only reads may then exceed its
	// memory limit, and Next may return fewer rows than there are.
	Paged bool

	// Turn is what the caller has of the processor. The goroutines of the query have one each.
	Turn rows.Turn

	User                          string
	Bearer                        string // who may see the query in lists and end it: of one user there may be several
	Worker                        string // for lists: the saved query that this is, if any
	UserAttributes, KeyAttributes value.Value
	AttributesErr                 error // fails the query, which would otherwise compare its rows with null
}

// Scripts are functions in JavaScript, with names like shop::price. Several goroutines may use them at once.
type Scripts interface {
	// Find says why the caller cannot call a function.
	Find(ctx context.Context, name string) error
	// Call gives the result as JSON.
	Call(ctx context.Context, name string, arguments []value.Value) ([]byte, error)
}

// Options are the options of one query.
type Options struct {
	Count     bool // the result is computed wholly before Start returns; implied without Stream
	FullCount bool // count what the last LIMIT of the query left out
	Stream    bool // rows are computed when they are asked for
	Profile   int  // 1: times of phases, 2: of each node too

	FailOnWarning bool
	MaxWarnings   int           // 0: as Limits say; negative: none are kept
	MemoryLimit   int64         // bytes; 0, or more than Limits allow: as Limits say
	MaxRuntime    time.Duration // likewise

	Rules            []string // of the planner: "-all", "-name", "+name"
	MaxPlans         int      // how many orders of loops the planner compares; 0: as it thinks fit
	SkipInaccessible bool     // collections that Access refuses for reading are empty
	Partial          bool     // regions that are unreachable or refuse are left out, with a warning
	NoCache          bool     // neither use nor keep a plan
	Async            bool     // the commit need not be durable when Start returns
	Idempotency      string
}

// Stats are the figures of one execution.
type Stats struct {
	WritesExecuted  int64   `json:"writesExecuted"`
	WritesIgnored   int64   `json:"writesIgnored"`
	ScannedFull     int64   `json:"scannedFull"`
	ScannedIndex    int64   `json:"scannedIndex"`
	CursorsCreated  int64   `json:"cursorsCreated"`
	CursorsRearmed  int64   `json:"cursorsRearmed"`
	Filtered        int64   `json:"filtered"`
	HTTPRequests    int64   `json:"httpRequests"`
	ExecutionTime   float64 `json:"executionTime"` // seconds
	PeakMemoryUsage int64   `json:"peakMemoryUsage"`
	SpilledBytes    int64   `json:"spilledBytes,omitempty"`
	FullCount       *int64  `json:"fullCount,omitempty"`
	PlanCached      bool    `json:"-"`
}

// Warning is something that did not stop the query.
type Warning struct {
	Number  int    `json:"code"`
	Message string `json:"message"`
}

// Profile is where the time of a query went.
type Profile struct {
	Phases []Phase
	Nodes  []NodeProfile // Options.Profile 2 only, in the order of the plan
	Text   string        // the plan as a tree with these figures, Options.Profile 2 only
}

// Phase is one part of the work, with its time in seconds.
type Phase struct {
	Name    string // "initializing", "parsing", "planning", "compiling", "executing", "finalizing"
	Seconds float64
}

// NodeProfile is what one node of the plan did.
type NodeProfile struct {
	ID       int     `json:"id"`
	Kind     string  `json:"type"`
	Calls    int64   `json:"calls"`
	Rows     int64   `json:"items"`
	Filtered int64   `json:"filtered"`
	Seconds  float64 `json:"runtime"` // with what it draws from
	Memory   int64   `json:"memory"`  // peak, bytes
}

// QueryInfo is a query in a list.
type QueryInfo struct {
	ID         string      `json:"id"`
	Fabric     string      `json:"database"`
	User       string      `json:"user"`
	Bearer     string      `json:"-"`
	Worker     string      `json:"-"`
	Text       string      `json:"query"`
	Bind       value.Value `json:"bindVars"`
	StartedMs  int64       `json:"-"`
	RunTime    float64     `json:"runTime"` // seconds
	PeakMemory int64       `json:"peakMemoryUsage"`
	Spilled    int64       `json:"spilledBytes,omitempty"`
	State      string      `json:"state"` // "executing", "waiting", "finished", "killed", "failed"
	Stream     bool        `json:"stream"`
	Modifies   bool        `json:"modificationQuery"`
	Error      int         `json:"exitCode"`
	Warnings   int         `json:"warnings"`
}

// Parsed is what Parse tells of a text.
type Parsed struct {
	Collections []string
	BindVars    []string
	AST         value.Value // an array of one tree: objects with type, and name, value and subNodes where they have them
}

// Explanation is what Explain tells.
type Explanation struct {
	Plans     []value.Value // the best one first; one unless all were asked for
	Text      string        // the best one as a tree
	Warnings  []Warning
	Stats     value.Value
	Cacheable bool
}

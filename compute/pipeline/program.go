package pipeline

import (
	"time"

	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// Program is a parsed and checked pipeline, with all names and functions resolved. A pipeline is a job in streaming SQL: it declares streams
// and tables, and continuous queries that read some of them and write others.
type Program struct {
	Name, Description string // empty if the program declares none
	Placement         Placement
	Lateness          int64    // how late events may arrive, in milliseconds
	Earliest          bool     // the last subscription.initial.position option in the text says Earliest; see StartsEarliest
	LateStream        string   // the stream that gets late events; empty when they are dropped
	Mistakes          []string // warnings about constructs that compile but do not behave as written
	Streams           []*Stream
	Queries           []*Query // in dataflow order: the writers of a stream precede its readers

	Language         int    // the version of the pipeline language: 1 or 2
	IdleTimeout      int64  // the milliseconds after which a drained input stops holding back the watermark, or NeverIdle
	ExplicitIdle     bool   // the program declares its IdleTimeout
	OnLate           OnLate // empty if the program does not say
	ProvisionalDelay int64  // the milliseconds after which a window that waits only for unreachable locations emits early results; 0 for never
	LocalState       bool   // with the placement ByOrigin, operator state is not replicated
	AcrossRegions    bool   // windows and totals cover the events of all regions of a placed input
	Scripts          []Script
	NeedsWorkers     bool // it has a construct that came with 0.4.0, so rules that would break earlier programs apply
	ReferenceRules   bool // UNIQUE:DEDUPLICATE and the geo: functions have the meaning of the reference system
	UsesCache        bool // a query calls cache: or memcache:

	src              string
	explicitLanguage bool     // the program declares its language
	warnings         []string // found while checking
	ignoredClause    error    // see CheckNew
	deployErr        error    // see CheckDeploy
}

// NeverIdle is the IdleTimeout of a program whose inputs hold back the watermark until their next event.
const NeverIdle = -1

// FirstEventWait returns for how many milliseconds a location or Kafka partition without any event holds back the others. It is finite
// even with NeverIdle, because many never get one.
func (p *Program) FirstEventWait() int64 {
	if p.IdleTimeout == NeverIdle {
		return time.Minute.Milliseconds()
	}
	return p.IdleTimeout
}

// CheckNew returns an error if the program has a clause without effect. Such a program must not be deployed or run.
// Earlier versions stored such programs, so Read still accepts them: users must be able to view, replace and drop them.
func (p *Program) CheckNew() error { return p.ignoredClause }

// Script is a function in JavaScript that a program declares. Its body reads the arguments from the array data.
type Script struct {
	Name, Body string
	Returns    Type
}

// Placement specifies where events are processed, and which of them together, given that every location can publish to an input stream.
type Placement string

// The placements.
const (
	ByOrigin       Placement = "origin" // events that were published at one location, which handles them
	ByKey          Placement = "key"    // events with the same message key, from all locations
	SingleLocation Placement = "one"    // all events of all locations, handled at one location
	// Everywhere: each location handles all events that it has. Only rows from local streams can go to outputs that are not local.
	Everywhere Placement = "everywhere"
)

// Type is the type of a field.
type Type string

// The types.
const (
	String Type = "STRING"
	Int    Type = "INT"
	Long   Type = "LONG"
	Double Type = "DOUBLE"
	Float  Type = "FLOAT"
	Bool   Type = "BOOL"
	Object Type = "OBJECT"
)

// Field is a field of a stream.
type Field struct {
	Name      string
	Type      Type   // empty if no statement declares the stream
	qualifier string // the name of the pattern stage or join side that the field belongs to
}

// Stream is a stream or table that a program declares, or that a query writes without a declaration.
type Stream struct {
	Name      string
	Target    string // its name in the fabric
	ChangesOf string // the collection whose change events it carries; empty for other streams
	Table     bool   // a collection
	Local     bool   // not replicated: each location has its own
	Global    bool   // the program says that it is replicated, and does not leave that open
	Fields    []Field
	// Input and Output say whether the program reads or writes it in the fabric. Other streams exist only within the program.
	Input, Output bool
	Trigger       *Trigger // generates its rows, instead of the fabric; nil for other streams
	Topic         *Topic   // nil unless the source filters or reads the topics of messages
	Sink          Sink     // where its rows go, unless that is a stream or collection
	Key           int      // the field that is the key of messages, -1 for none
	Time          int      // the field that has the time of events, -1 for none

	WholeDocument bool // its field _json gets the changed document as text

	Aggregated   bool       // a table of CREATE AGGREGATION, whose documents expire at the time in their field expireAt
	Purged       bool       // such a table with a retention period
	Connector    *Connector // set for Kafka sources and sinks, and for the sinks and sources of calls with replies; otherwise nil
	TakesHTTP    bool       // a source of the type http
	mapping      mapping
	streamOption string // an option already applied with its meaning for ordinary streams; a later connector type is then an error

	// Faults is the error stream: it receives the rows of this stream on which a query fails, with the message in an extra last
	// field, _error. If it is nil, those rows become dead letters of the whole pipeline.
	Faults *Stream

	// Row holds the variables of a row: the fields, then EventTime.
	Row       []*ast.Variable
	EventTime *ast.Variable // the event time, in Unix milliseconds

	at               int // offset in the program text
	form             form
	privateTo        *partition // for a stream named #name, the PARTITION WITH block to which it is private; otherwise nil
	written, read    bool
	stored, inferred bool        // stored: declared as more than a plain STREAM, so never internal; inferred: a query defines its fields
	onError          bool        // it has OnError.action = 'stream'
	lookupFields     []string    // the fields by which queries look up documents of the table; an empty one for all documents
	keyName          string      // the name of the field Key, as it was written
	timeName         string      // the name of the field Time, as it was written
	initialPosition  string      // "earliest" or "latest"; empty without the option
	topicName        string      // the name in the option topic.field
	topicFilter      []string    // the levels of the option topic; nil for the whole stream
	window           *windowCall // the window of a CREATE WINDOW stream
}

// Trigger generates rows on a schedule.
type Trigger struct {
	Start bool // it fires once, when the pipeline is deployed
	At    schedule.Schedule
}

// SinkKind specifies where rows go.
type SinkKind string

// The kinds of sinks besides streams and collections.
const (
	ToLog   SinkKind = "log"
	ToHTTP  SinkKind = "http"
	ToMQTT  SinkKind = "mqtt"
	ToQuery SinkKind = "query-worker" // each row is the parameters of a saved query
)

// Sink is a destination of rows other than a stream or collection. Target can contain {{field}} placeholders.
type Sink struct {
	Kind     SinkKind // empty for streams and collections
	Target   string   // an address or topic, the name of a saved query, or the prefix of log lines
	Method   string
	Headers  []value.Member
	KeyField string // the field that is the Idempotency-Key of a request; empty for a generated key
	Secret   string // the name of the secret that signs requests; empty for none
}

// LookupFields lists the fields by which queries look up documents of the table. An empty one stands for all documents.
func (s *Stream) LookupFields() []string { return s.lookupFields }

// Query is INSERT INTO ... SELECT, UPDATE or DELETE.
type Query struct {
	From, Into    *Stream        // for a pattern, From is a synthetic stream with one row per match
	Pattern       *Pattern       // nil for none
	Join          *Join          // nil for none; otherwise From has the fields of both sides
	StreamJoin    *StreamJoin    // nil for none
	Each          *Each          // unnests a list or object, and From then includes the element; nil for none
	PartitionKeys []PartitionKey // inside PARTITION WITH, one for each stream that the query reads
	Filter        ast.Expr       // over a row of From; nil for none
	Window        *Window        // nil when each row gives one row
	Select        []Column       // one for each field of Into, over a row of From, or over one of the window
	Having        ast.Expr       // over the same row as Select; nil for none
	Rate          *Rate          // nil when rows are emitted at once
	Change        Change         // what rows do to a table
	Ordered       bool           // its running or sliding window needs rows in event-time order, in both language versions
	UsesCache     bool           // it calls cache: or memcache:, and has no state of its own
	ColumnOrder   []int          // with UsesCache, the indexes of the first columns of Select in the order in which they are computed

	changesTable bool // it is generated from UPDATE or DELETE
}

// Change is what a row does to a table.
type Change uint8

// The changes.
const (
	Put    Change = iota // the row is stored as a document, replacing any with the same key
	Patch                // the row's fields are set in the document with its _key, if that exists
	Remove               // the document with the row's _key is removed
)

// PartitionKey computes the key of a stream's rows for PARTITION WITH, a block whose queries keep separate state for each key. A row whose key
// is null is dropped.
type PartitionKey struct {
	Stream *Stream
	Key    ast.Expr // nil for a stream within PARTITION WITH, whose rows keep their key
}

// RateKind specifies which rows an output rate emits.
type RateKind string

// The kinds of output rates.
const (
	RateAll      RateKind = "ALL"      // all, together
	RateFirst    RateKind = "FIRST"    // the first one of each group
	RateLast     RateKind = "LAST"     // the last one of each group
	RateSnapshot RateKind = "SNAPSHOT" // the latest row of each group, in every period
)

// Rate limits how often a query emits rows.
type Rate struct {
	Kind   RateKind
	Every  int64 // milliseconds, or rows
	Events bool  // Every counts rows
}

// StreamJoin joins the rows of two streams.
type StreamJoin struct {
	Sides [2]Side
	On    ast.Expr // over the fields of both
}

// Side is one of the streams of a StreamJoin.
type Side struct {
	From   *Stream
	First  int        // the index of its first field in the joined row
	Filter ast.Expr   // over the joined row, using only this side's fields; nil for none
	Kind   WindowKind // Sliding, LastRows, or empty for a side whose rows are matched on arrival and not kept
	Size   int64
	Outer  bool // a row without a match is emitted with nulls: on arrival in language 1, on leaving its window in language 2
	// JoinField must equal the JoinField of the other side; On includes this condition. Nil for none.
	JoinField *ast.Variable
}

// Join adds the fields of documents to each row.
type Join struct {
	Stream, Table *Stream
	Field         string   // the document field that must equal Equals; empty for none
	Equals        ast.Expr // over the fields of Stream
	On            ast.Expr // over both
	Left          bool     // rows without a matching document are kept, with nulls
	// Periods is nil unless Table is that of an aggregation. It has the two times of WITHIN, and then the values that On equates
	// with the leading GROUP BY columns. All are over the fields of Stream.
	Periods   []ast.Expr
	eventTime *ast.Variable // the event time of the joined row
}

// Pattern matches rows that follow each other. `EVERY a=orders -> b=payments[id == a.id] WITHIN 5 sec` has the stages a and b.
type Pattern struct {
	Stages   []Stage
	Every    bool  // a match can begin with each row; otherwise there is one match
	Restarts bool  // a match can begin when the one before has ended
	Adjacent bool  // no other row of these streams comes between those of a match: it is a sequence
	Within   int64 // milliseconds from the first row to the last; 0 for any time
}

// Stage is a row that a pattern waits for.
type Stage struct {
	Name         string
	From         *Stream
	First        int      // the index of its first field in the row of a match
	Filter       ast.Expr // over the partial match; nil for none
	AbsentMillis int64    // for NOT ... FOR, the milliseconds in which no such row may arrive; otherwise 0
	// JoinField, a field of this row, must equal EarlierField, a field of an earlier row; Filter includes this condition. Nil for
	// none.
	JoinField, EarlierField *ast.Variable

	// Min and Max bound how many rows the stage takes. Both are 0 for a stage of exactly one row. For other stages, the row of
	// a match has the fields of the stage's last row, followed by an array of all its rows so far, as objects.
	Min, Max  int
	Pair      PairKind // the operator that pairs this stage with the next one
	Forbidden bool     // NOT in a pair: such a row ends the match if it arrives before the other stage's row
}

// PairKind is the logical operator between two stages.
type PairKind string

// The kinds of pairs. Stages that are not paired match in sequence.
const (
	Both   PairKind = "AND" // in any order
	Either PairKind = "OR"
)

// WindowKind specifies which rows a window holds.
type WindowKind string

// The kinds of windows. Sliding kinds emit a row for each input row; the others emit a row for each group when they close.
const (
	Tumbling WindowKind = "tumbling" // consecutive periods of time
	Hopping  WindowKind = "hopping"  // overlapping periods of time, one of which begins every Hop
	Batch    WindowKind = "batch"    // consecutive batches of a number of rows
	Sliding  WindowKind = "sliding"  // a period of time that ends with each row
	LastRows WindowKind = "last"     // a number of rows that ends with each row
	Session  WindowKind = "session"  // rows that follow each other with gaps shorter than Size
	Running  WindowKind = "running"  // all rows since the beginning, up to each row: there is no window
)

// Window collects rows into groups.
type Window struct {
	Kind       WindowKind
	Size       int64      // milliseconds, or rows
	Months     int64      // of a tumbling window that follows the calendar, whose Size is then approximate; otherwise 0
	Keys       []ast.Expr // the grouping expressions
	Aggregates []AggregateCall

	Latency int64 // the milliseconds for which a session waits for late rows, beyond the lateness

	Hop    int64              // of a hopping window, in milliseconds; it divides Size
	Zone   *time.Location     // of a tumbling or hopping window of whole days; nil for UTC
	Offset int64              // periods begin this many milliseconds after the multiples of Size or Hop, so that weeks begin on Monday
	Cron   *schedule.Schedule // ends the periods of a tumbling window, whose Size is then nominal; nil for none
	Shared bool               // a LastRows window counts the rows of all groups together
	Events Events             // of a Sliding or LastRows window
	// Unique is a key over a row of From: a row first removes the row with the same key from a Sliding or LastRows window,
	// whatever its group. Nil for none.
	Unique ast.Expr

	// Row holds the variables of a group's result row: its keys and aggregates. EventTime and Start follow them.
	Row              []*ast.Variable
	EventTime, Start *ast.Variable // the last millisecond of the window, and its first
}

// Events specifies when a sliding window emits a row.
type Events uint8

// The kinds of events. The result for an expired row has the aggregates without that row, and the time of the expiry.
const (
	CurrentEvents Events = iota // when a row arrives
	ExpiredEvents               // when a row leaves
	AllEvents                   // both
)

// OwnValue is the Kind of a pseudo-aggregate that yields its argument for the one row that is entering or leaving the window.
// Only windows that emit expired events have it.
const OwnValue = "own"

// AggregateCall is an aggregate over the rows of a group.
type AggregateCall struct {
	Kind string
	Arg  ast.Expr // nil for count()
}

// Column is a column of a result.
type Column struct {
	Name string
	Expr ast.Expr
}

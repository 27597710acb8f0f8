package dispatchtest

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/value"
)

// Gateway is a protocol under test.
type Gateway struct {
	Name     string
	Protocol func(*dispatch.Dispatcher) listen.Protocol   // nil if every location serves it anyway
	Dial     func(context.Context, Login) (Client, error) // a wrong credential fails the commands, not Dial
}

// Login says where a client connects, and as whom.
type Login struct {
	Address        string // HOST:PORT
	Tenant, Fabric string // an empty tenant is that of the key
	APIKey         string
	Session        string // the token of a session to continue
}

// Client is one session. It keeps its session token, its last cursor and its open transaction, and never repeats a request.
type Client interface {
	// Do returns the server's refusal as an *errcode.Error; see ParseError.
	Do(context.Context, Request) (value.Value, error)
	// Session returns the session token.
	Session() string
	Close() error
}

// Request is a command with its options.
type Request struct {
	Command        Command
	Collection     string
	Argument       value.Value
	Region         string
	IdempotencyKey string
	Deadline       time.Duration
}

// Command is the id of an operation, as the audit log shows it.
type Command string

// The commands, with their arguments and results. A receipt is {_key, _rev}, an entry {_key, value}, a page {after, limit}, and a batch
// {result, hasMore}. A failed item of an array is {errorCode}. The result is null where none is given.
const (
	Get        Command = "getDocument"        // key: document
	Insert     Command = "insertDocuments"    // document: receipt; or an array of each
	Update     Command = "updateDocument"     // patch with _key: receipt
	Replace    Command = "replaceDocument"    // document with _key: receipt
	Remove     Command = "removeDocument"     // key: receipt
	GetMany    Command = "readDocuments"      // keys: documents
	UpdateMany Command = "updateDocuments"    // patches: receipts
	RemoveMany Command = "removeDocuments"    // keys: receipts
	Atomic     Command = "writeAtomically"    // [{op, collection, key, document, value}]: receipts
	List       Command = "exportCollection"   // page: documents
	Count      Command = "countDocuments"     // null: number
	Truncate   Command = "truncateCollection" // null

	GetValue       Command = "getValue"          // key: entry
	GetValues      Command = "getValues"         // keys: the entries that exist
	SetValues      Command = "setValues"         // entries: receipts
	RemoveValue    Command = "removeValue"       // key: receipt
	RemoveValues   Command = "removeValues"      // keys: receipts
	ListKeys       Command = "listKeysOfValues"  // page: keys
	CountValues    Command = "countKeyValues"    // null: number
	TruncateValues Command = "truncateKeyValues" // null

	Points  Command = "insertPoints"    // series in columns: the number of points
	Publish Command = "publishMessages" // [{key, value}]: the number of messages

	Query Command = "runQuery"    // {query, bindVars, batchSize}: batch
	Next  Command = "nextBatch"   // null: batch
	Close Command = "closeCursor" // null

	Begin  Command = "beginTransaction"  // the collections to write
	Commit Command = "commitTransaction" // null
	Abort  Command = "abortTransaction"  // null
)

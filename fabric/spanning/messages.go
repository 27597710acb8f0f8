package spanning

import "github.com/selvedge-db/selvedge/region"

// Method names the call that carries a Request and its Reply as JSON. It ends with the version of both.
const Method = "unique.1"

// Op is the kind of a Request.
type Op uint8

// The requests to a registrar. Any other member of its scope answers with Reply.Redirect.
const (
	Reserve Op = iota + 1 // list Request.Scope for the items, unless other scopes are listed
	Read                  // return the reservations of the items
	Begin                 // return the term, once all members have it
	Advance               // store Request.Progress
	Fill                  // list Request.Scope for the items, beside any others
	Page                  // return the reservations from Request.From on
	Drop                  // remove scopes from unchanged reservations
)

// The requests that any member of a scope answers.
const (
	Status  Op = iota + 16 // return the term of the scope's registrar
	Look                   // report which tokens have rows
	Release                // like Look, but fence the writers of the tokens that have none
	Adopt                  // refuse the reservations that the registrar Request.Scope has made before Request.Term
	List                   // return the tokens of rows from Request.From to Request.To
	Keys                   // report which bare keys have rows or claims; Request.Collection is a name
)

// The requests about references. Request.Collection is the name of the parents' collection, and Request.Scope the sender's scope.
const (
	FindParents     Op = iota + 32 // report which keys have rows
	KeepParents                    // like FindParents, but register the sender for the foreign key Request.ID, and cancel the removals of the rows
	MarkParents                    // at the sender itself: mark the rows, and return the marks once all members have them
	FindChildren                   // report which rows of the sender are referred to
	FenceChildren                  // like FindChildren, but fence the writers of new references
	DetachChildren                 // fence those writers, and end the references
	RecheckChildren                // check the stored references again if they became active by Request.LostMs; needs feature.Repairs
)

// Selection says which references a request about children concerns, if its only item is empty.
type Selection struct {
	Subject  string `json:"subject,omitempty"`  // only those to the data subject with this hash
	AnyScope bool   `json:"anyScope,omitempty"` // also those to other scopes than the sender's
	OnlySelf bool   `json:"onlySelf,omitempty"` // only those within the collection
	SkipSelf bool   `json:"skipSelf,omitempty"` // only those of other collections
}

// PageSize bounds the items of a message.
const PageSize = 2048

// Request is a message about one unique key, or about the references to one collection.
type Request struct {
	Op         Op        `json:"op"`
	Collection string    `json:"collection"` // the key of its schema document
	ID         string    `json:"id"`         // schema.SpanningKey.ID
	Scope      string    `json:"scope,omitempty"`
	Term       int64     `json:"term,omitempty"` // the highest that the sender knows
	Items      []Item    `json:"items,omitempty"`
	From       string    `json:"from,omitempty"`
	To         string    `json:"to,omitempty"` // exclusive; empty for no limit
	Progress   *Progress `json:"progress,omitempty"`

	Fresh     bool              `json:"fresh,omitempty"`     // first catch up with the members that are reachable
	Settled   bool              `json:"settled,omitempty"`   // answer about parents only once all members have them
	Placement *region.Placement `json:"placement,omitempty"` // of the parents
	Selection Selection         `json:"selection,omitzero"`
	LostMs    int64             `json:"lost,omitempty"` // when the sender's scope may have lost rows
}

// Item is a token in a request or a reply. The items of a reply correspond to those of its request.
type Item struct {
	Token string `json:"token,omitempty"`
	// Scopes is what a reservation lists. In a request, these are to be removed if the reservation still has the Version. The reply to
	// Reserve has none if the token was granted, and that to Drop has no Version if the reservation had changed.
	Scopes  []string `json:"scopes,omitempty"`
	Version string   `json:"version,omitempty"`
	Shared  bool     `json:"shared,omitempty"` // as in Need

	Held    bool   `json:"held,omitempty"`    // a row has the value
	Leaving bool   `json:"leaving,omitempty"` // that row's data subject is being moved or erased
	Erased  bool   `json:"erased,omitempty"`  // there is no such parent, because its data subject was erased
	Key     string `json:"key,omitempty"`     // that row's key; only shards tell it
	Claimed bool   `json:"claimed,omitempty"` // to Keys: a writer may be about to store the key
	Field   string `json:"field,omitempty"`   // by which a child refers to the row, as in orders.customer
}

// Reply answers a Request.
type Reply struct {
	Err      error    `json:"-"`                  // the call has failed, and may have taken effect
	Redirect string   `json:"redirect,omitempty"` // the location of the registrar, or of a mark
	Busy     string   `json:"busy,omitempty"`     // why the request has to be repeated later
	Pending  bool     `json:"pending,omitempty"`  // to Look: the key is not active within the scope
	Term     Term     `json:"term,omitzero"`
	Scopes   []string `json:"scopes,omitempty"` // all scopes of the collection, if the caller needs them
	Items    []Item   `json:"items,omitempty"`
	Next     string   `json:"next,omitempty"` // Request.From of the next page, if there is one
}

// Term is the period in which one location is the registrar of a scope.
type Term struct {
	Number int64 `json:"number"`
	Progress
}

// Progress is what the audits of a term have found.
type Progress struct {
	Phase      Phase    `json:"phase"`
	Duplicates int64    `json:"duplicates,omitempty"` // the rows that have the value of a row in another scope
	Tokens     []string `json:"tokens,omitempty"`     // of the first few
}

// Phase is a stage of a term.
type Phase uint8

// The phases in their order. The first term of a key begins with Filling, and later ones skip it.
const (
	Fencing   Phase = iota // scopes may still accept the reservations of an earlier term, so nothing is reserved
	Refilling              // like Filling, but the key has held before, so writers have all scopes release their tokens
	Filling                // stored rows may lack reservations, so writers look into all scopes
	Checking               // no new duplicate can arise, but stored ones may exist
	Active
)

package redis

// Kind is the type of a reply. The numbers travel between machines.
type Kind uint8

// The kinds of reply, with their form in RESP2 where it differs.
const (
	KindNull      Kind = iota // a null bulk string
	KindNullArray             // a null array; Items, which no client sees, is for Resume
	KindStatus
	KindError // Text begins with the code, such as ERR
	KindInteger
	KindBulk
	KindDouble   // a bulk string; Text has the digits
	KindBoolean  // an integer
	KindVerbatim // a bulk string
	KindArray
	KindSet   // an array
	KindMap   // an array; Items has each name before its value
	KindPairs // like KindMap, but in RESP3 an array of arrays of two
	KindPush  // an array
	KindKeyed // like KindMap, but in RESP2 an array of arrays of two
)

// Reply is the result of a command, in no particular protocol.
type Reply struct {
	Kind  Kind
	Text  string
	Int   int64 // of KindInteger and KindBoolean
	Items []Reply
}

// Status returns a simple string.
func Status(text string) Reply { return Reply{Kind: KindStatus, Text: text} }

// OK returns the usual status.
func OK() Reply { return Status("OK") }

// Error returns an error, whose text begins with its code.
func Error(text string) Reply { return Reply{Kind: KindError, Text: text} }

// Integer returns an integer.
func Integer(n int64) Reply { return Reply{Kind: KindInteger, Int: n} }

// Bulk returns a binary string.
func Bulk(text string) Reply { return Reply{Kind: KindBulk, Text: text} }

// Array returns an array.
func Array(items ...Reply) Reply { return Reply{Kind: KindArray, Items: items} }

// Pairs returns the items two by two, as an array of arrays.
func (r Reply) Pairs() Reply {
	pairs := make([]Reply, len(r.Items)/2)
	for i := range pairs {
		pairs[i] = Array(r.Items[2*i : 2*i+2]...)
	}
	return Array(pairs...)
}

// Failed reports whether the reply is an error.
func (r Reply) Failed() bool { return r.Kind == KindError }

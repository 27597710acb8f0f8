package fabric

// SizeLimit tells apart the causes of TooLarge, which have different remedies.
type SizeLimit uint8

// The limits that a write can exceed.
const (
	DocumentLimit    SizeLimit = iota // the bytes of one document
	TransactionLimit                  // the writes or bytes of one transaction
	MessageLimit                      // the bytes of one message
	IndexLimit                        // the index entries of one document
	PositionLimit                     // the size or number of a stream's subscription positions
	TruncateLimit                     // the size of a collection that is truncated
)

// CollectionReadOnly tells a query that no row of the collection can be written.
func (e *Error) CollectionReadOnly() bool { return e.Code == CollectionReadOnly }

// TransactionFull reports whether the transaction has no room for a write, which says nothing against that write itself.
func (e *Error) TransactionFull() bool { return e.Code == TooLarge && e.Limit == TransactionLimit }

func tooLarge(limit SizeLimit, format string, args ...any) *Error {
	e := failure(TooLarge, format, args...)
	e.Limit = limit
	return e
}

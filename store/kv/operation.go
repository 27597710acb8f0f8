package kv

// Operation is one change in a batch. Its bytes are valid only while it is being visited.
type Operation struct {
	Kind  OperationKind
	Key   []byte
	Value []byte // for OpDeleteRange, the end of the range
}

// OperationKind names a method of Batch.
type OperationKind uint8

// The kinds of operations.
const (
	OpSet OperationKind = iota
	OpDelete
	OpDeleteRange
)

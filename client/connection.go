package client

// Connection is something that a pipeline reads or writes.
type Connection struct {
	Use     string `json:"use"`  // input, lookup or output
	Kind    string `json:"kind"` // stream, collection, or the type of a source or sink
	Name    string `json:"name"`
	Count   int64  `json:"count"`   // messages or documents at the answering location since it started
	Backlog int64  `json:"backlog"` // unprocessed messages of an input
}

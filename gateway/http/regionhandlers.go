package http

// spreadHandlers has, by operation, the handlers that split a request over the regions of a placed collection. One runs in the parent,
// in place of the ordinary handler, if the request names no region.
var spreadHandlers = map[string]func(*request) error{}

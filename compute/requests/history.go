package requests

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// User-defined functions and stream-processing programs (pipelines) send HTTP requests, such as webhooks, from a queue of messages. The
// latest attempts are kept so that a developer can see why they fail. A request's owner is the function or pipeline that made it.

// Delivery is one attempt to send a request. It has no path, query, header or body, because those can hold credentials.
type Delivery struct {
	At      int64 // Unix milliseconds
	Took    time.Duration
	ID      string // the id of the message that first held the request
	Attempt int
	Method  string
	Server  string // the scheme and the host
	Status  int    // 0 if there was no response
	Error   string // why the attempt failed; empty if Status explains it
}

// Limits of a History.
const (
	maxDeliveries = 50   // per owner
	maxOwners     = 2000 // beyond this, Add clears the history; a fabric reaches it only by counting deleted owners
)

// History keeps the latest deliveries of each function and pipeline of a fabric at this location, in memory. The zero value is empty. It is
// safe for concurrent use.
type History struct {
	mu      sync.Mutex
	byOwner map[string][]Delivery // the newest first
}

// Add records a delivery, and drops the owner's oldest one if it has too many.
func (h *History) Add(owner string, d Delivery) {
	d.Method = strings.Clone(d.Method) // it may share the memory of a large message
	d.Server, d.Error = fmt.Sprintf("%.300s", d.Server), fmt.Sprintf("%.300s", d.Error)
	h.mu.Lock()
	defer h.mu.Unlock()
	list, known := h.byOwner[owner]
	if !known && (h.byOwner == nil || len(h.byOwner) >= maxOwners) {
		h.byOwner = map[string][]Delivery{}
	}
	h.byOwner[owner] = slices.Insert(list[:min(len(list), maxDeliveries-1)], 0, d)
}

// List returns the deliveries of an owner, the newest first.
func (h *History) List(owner string) []Delivery {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.byOwner[owner])
}

package api

import (
	"slices"
	"sync"
)

// regionReads collects the regions whose rows a call has read. The text of a query cannot tell, because DOCUMENT and traversals follow
// ids in the data. It is safe for concurrent use, and nil collects nothing.
type regionReads struct {
	outer *regionReads // gets the same regions
	mu    sync.Mutex
	names []string
}

func (r *regionReads) add(name string) {
	for ; r != nil; r = r.outer {
		r.mu.Lock()
		if i, found := slices.BinarySearch(r.names, name); !found {
			r.names = slices.Insert(r.names, i, name)
		}
		r.mu.Unlock()
	}
}

func (r *regionReads) list() []string {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.names)
}

// TrackReads runs read, and returns in order the regions and shards that the call's reads across scopes have reached during it.
func (s *Scopes) TrackReads(c *Call, read func()) []string {
	reads := &regionReads{outer: c.regionReads}
	c.regionReads = reads
	defer func() { c.regionReads = reads.outer }()
	read()
	return reads.list()
}

package http

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// route is an operation as requests find it.
type route struct {
	openapi.Operation
	handle      func(*request) error
	instead     *route                 // what goes before it when its parameter is there
	about       int                    // the segment that names what the right is of, beyond the path when none does
	class       api.Class              // as tenants are charged for it
	forwardable bool                   // another location can answer it
	lease       int                    // the segment that names a cursor or transaction, or -1
	answered    [classes]atomic.Uint64 // requests by class of status
}

// node is a place in the tree of paths.
type node struct {
	next      map[string]*node // by the segment
	parameter *node            // for any segment
	routes    [methods]*route
	reserved  bool   // no parameter takes its word
	rest      *route // takes this path and longer ones that nothing else has
}

// routes finds operations. It never changes once it is made.
type routes struct {
	root node
	all  []*route
	byID map[string]*route
}

// anyMethod is where a node has the operation that takes every method.
const anyMethod = methods - 1

// newRoutes makes the tree of the operations and gives each its handler.
func newRoutes(operations []openapi.Operation, handlers map[string]func(*request) error) (*routes, error) {
	r := &routes{byID: make(map[string]*route, len(operations))}
	for i := range operations {
		made := &route{Operation: operations[i], handle: handlers[operations[i].ID], about: aboutOf(&operations[i]), class: classOfLimit(operations[i].Limit)}
		made.forwardable, made.lease = made.Forwardable(), made.LeaseSegment()
		if made.handle == nil || r.byID[made.ID] != nil {
			return nil, fmt.Errorf("http: operation %s has no handler, or is there twice", made.ID)
		}
		r.all, r.byID[made.ID] = append(r.all, made), made
		if made.Path == "" {
			continue
		}
		if err := r.add(made.Method, made.Path, made); err != nil {
			return nil, err
		}
		for form := range strings.SplitSeq(made.Also, ";") {
			if method, path, ok := strings.Cut(strings.TrimSpace(form), " "); ok {
				if err := r.add(method, path, made); err != nil {
					return nil, err
				}
			}
		}
	}
	for id := range handlers {
		if r.byID[id] == nil {
			return nil, fmt.Errorf("http: a handler for %s, which is no operation", id)
		}
	}
	for name, means := range openapi.Synonyms() {
		r.root.next[name] = r.root.next[means]
	}
	return r, nil
}

// aboutOf finds the segment of the path that names what the right to an operation is of.
func aboutOf(o *openapi.Operation) int {
	parameter := map[openapi.Scope]string{openapi.OfCollection: "{collection}", openapi.OfFabric: "{name}", openapi.OfWorker: "{name}"}[o.Scope]
	if at := slices.Index(strings.Split(o.Path, "/"), parameter); at > 0 {
		return at - 1
	}
	return mostSegments
}

func (r *routes) add(method, path string, made *route) error {
	path, longer := strings.CutSuffix(path, "/...")
	at := &r.root
	for segment := range strings.SplitSeq(path[1:], "/") {
		at = at.child(segment)
	}
	at.reserved = at.reserved || made.Reserved
	place := &at.routes[methodOf(method)]
	if longer {
		place = &at.rest
	}
	if had := *place; had != nil && had.When == "" && made.When != "" {
		had.instead = made
		return nil
	} else if had != nil {
		return fmt.Errorf("http: %s and %s both take %s %s", had.ID, made.ID, method, path)
	}
	*place = made
	return nil
}

func (n *node) child(segment string) *node {
	if strings.HasPrefix(segment, "{") {
		if n.parameter == nil {
			n.parameter = &node{}
		}
		return n.parameter
	}
	if n.next == nil {
		n.next = map[string]*node{}
	}
	if n.next[segment] == nil {
		n.next[segment] = &node{}
	}
	return n.next[segment]
}

// find gives the operation of a path that has the method. One that spells a segment out goes before one with a parameter.
func (n *node) find(path []string, method int) *route {
	for ; len(path) > 0; path = path[1:] {
		next := n.next[path[0]]
		if next != nil && n.parameter != nil && !next.reserved {
			if r := next.find(path[1:], method); r != nil {
				return r
			}
			next = nil
		}
		if next == nil {
			next = n.parameter
		}
		if next == nil {
			return nil
		}
		n = next
	}
	if r := n.routes[method]; r != nil {
		return r
	}
	return n.routes[anyMethod]
}

// others gives what there is for a path when no operation has its method: the methods that some have, by their numbers, and
// the one that takes longer paths.
func (n *node) others(path []string, have *[methods]*route) (rest *route) {
	if len(path) == 0 {
		for i, r := range n.routes {
			if r != nil {
				have[i] = r
			}
		}
		return n.rest
	}
	if next := n.next[path[0]]; next != nil {
		rest = next.others(path[1:], have)
	}
	if n.parameter != nil && (n.next[path[0]] == nil || !n.next[path[0]].reserved) {
		if r := n.parameter.others(path[1:], have); rest == nil {
			rest = r
		}
	}
	if rest == nil {
		rest = n.rest
	}
	return rest
}

// find looks for the operation of a request. Without one it tells which methods the path has, if any, and whether one of
// those needs no credential.
func (r *routes) find(p *path, method string, given query) (found *route, allowed string, open bool) {
	if found = r.root.find(p.seg[:p.n], methodOf(method)); found != nil {
		if found.instead != nil && given.get(found.instead.When) != "" {
			found = found.instead
		}
		return found, "", false
	}
	var have [methods]*route
	rest := r.root.others(p.seg[:p.n], &have)
	var names []string
	for i, one := range have {
		if one != nil {
			names, open = append(names, methodNames[i]), open || one.Right == openapi.Open
		}
	}
	if len(names) > 0 {
		return nil, strings.Join(names, ", "), open
	}
	return rest, "", false
}

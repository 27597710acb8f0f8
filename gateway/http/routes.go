package http

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// route is an API endpoint (an OpenAPI operation) with its handler. Segments are the parts of the URL path, counted from 0.
type route struct {
	openapi.Operation
	handle       func(*request) error
	rows         rowAddress             // the path segments that name the collection, key and geo-partition
	override     *route                 // takes precedence if the request has the query parameter override.When
	resource     int                    // the segment that names the resource whose permission is checked; mostSegments if none
	forwardable  bool                   // another location can answer it
	leaseSegment int                    // the segment that names an open cursor or transaction, or -1
	answered     [classes]atomic.Uint64 // requests by status class, such as 2xx
}

// node is a node in the tree of path segments.
type node struct {
	children  map[string]*node // by literal segment
	parameter *node            // for any segment
	routes    [methods]*route
	reserved  bool   // its segment never matches a parameter
	catchAll  *route // matches this path and longer ones that have no other route
}

// routes is the routing table, which finds the operation of a request. It is immutable.
type routes struct {
	root node
	all  []*route
	byID map[string]*route
}

// anyMethod is the index in node.routes of an operation that accepts every method.
const anyMethod = methods - 1

// newRoutes makes the tree of the operations and gives each its handler. With nil handlers the table only finds operations.
func newRoutes(operations []openapi.Operation, handlers map[string]func(*request) error) (*routes, error) {
	r := &routes{byID: make(map[string]*route, len(operations))}
	for i := range operations {
		added := &route{Operation: operations[i], handle: handlers[operations[i].ID], resource: resourceSegment(&operations[i])}
		added.forwardable, added.leaseSegment = added.Forwardable(), added.LeaseSegment()
		added.rows = rowAddressOf(&added.Operation)
		if added.handle == nil && handlers != nil || added.Right == "" || r.byID[added.ID] != nil {
			return nil, fmt.Errorf("http: operation %s has no handler, has no row in package operation, or is declared twice", added.ID)
		}
		r.all, r.byID[added.ID] = append(r.all, added), added
		if added.Path == "" {
			continue
		}
		if err := r.add(added.Method, added.Path, added); err != nil {
			return nil, err
		}
		for form := range strings.SplitSeq(added.Also, ";") { // Also lists aliases, as "METHOD PATH; METHOD PATH"
			if method, path, ok := strings.Cut(strings.TrimSpace(form), " "); ok {
				if err := r.add(method, path, added); err != nil {
					return nil, err
				}
			}
		}
	}
	for id := range handlers {
		if r.byID[id] == nil {
			return nil, fmt.Errorf("http: handler %s has no operation", id)
		}
	}
	for name, canonical := range openapi.Synonyms() {
		r.root.children[name] = r.root.children[canonical]
	}
	return r, nil
}

// resourceSegment returns the index of the path segment that names the resource on which the operation needs a permission: a
// collection, a fabric or stored code (a worker). If there is none, it returns mostSegments, the limit on the number of segments.
func resourceSegment(o *openapi.Operation) int {
	parameter := map[operation.Scope]string{operation.OfCollection: "{collection}", operation.OfFabric: "{name}", operation.OfWorker: "{name}"}[o.Scope]
	if at := slices.Index(strings.Split(o.Path, "/"), parameter); at > 0 {
		return at - 1
	}
	return mostSegments
}

func (r *routes) add(method, path string, added *route) error {
	path, hasWildcard := strings.CutSuffix(path, "/...")
	at := &r.root
	for segment := range strings.SplitSeq(path[1:], "/") {
		at = at.child(segment)
	}
	at.reserved = at.reserved || added.Reserved
	slot := &at.routes[methodOf(method)]
	if hasWildcard {
		slot = &at.catchAll
	}
	if existing := *slot; existing != nil && existing.When == "" && added.When != "" {
		existing.override = added
		return nil
	} else if existing != nil {
		return fmt.Errorf("http: %s and %s both take %s %s", existing.ID, added.ID, method, path)
	}
	*slot = added
	return nil
}

func (n *node) child(segment string) *node {
	if strings.HasPrefix(segment, "{") {
		if n.parameter == nil {
			n.parameter = &node{}
		}
		return n.parameter
	}
	if n.children == nil {
		n.children = map[string]*node{}
	}
	if n.children[segment] == nil {
		n.children[segment] = &node{}
	}
	return n.children[segment]
}

// find returns the operation for a path and a method. A literal segment takes precedence over a parameter.
func (n *node) find(path []string, method int) *route {
	for ; len(path) > 0; path = path[1:] {
		next := n.children[path[0]]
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

// findAlternatives handles a path that has no operation for the request's method. It
// collects the operations of other methods in byMethod, and returns the operation
// that matches longer paths.
func (n *node) findAlternatives(path []string, byMethod *[methods]*route) (rest *route) {
	if len(path) == 0 {
		for i, r := range n.routes {
			if r != nil {
				byMethod[i] = r
			}
		}
		return n.catchAll
	}
	if next := n.children[path[0]]; next != nil {
		rest = next.findAlternatives(path[1:], byMethod)
	}
	if n.parameter != nil && (n.children[path[0]] == nil || !n.children[path[0]].reserved) {
		if r := n.parameter.findAlternatives(path[1:], byMethod); rest == nil {
			rest = r
		}
	}
	if rest == nil {
		rest = n.catchAll
	}
	return rest
}

// find returns the operation of a request. If there is none, it returns the methods that the path allows, and whether one of them
// needs no authentication.
func (r *routes) find(p *path, method string, params query) (found *route, allowed string, public bool) {
	if found = r.root.find(p.seg[:p.n], methodOf(method)); found != nil {
		if found.override != nil && params.selects(found.override.When) {
			found = found.override
		}
		return found, "", false
	}
	var byMethod [methods]*route
	rest := r.root.findAlternatives(p.seg[:p.n], &byMethod)
	var names []string
	for i, candidate := range byMethod {
		if candidate != nil {
			names, public = append(names, methodNames[i]), public || candidate.Right == operation.Public
		}
	}
	if len(names) > 0 {
		return nil, strings.Join(names, ", "), public
	}
	return rest, "", false
}

// selects reports whether a parameter chooses the operation that names it in When. onlyget is a flag, so it must not be false.
func (s query) selects(name string) bool {
	if name != "onlyget" {
		return s.get(name) != ""
	}
	on, err := s.flag(name, false)
	return on || err != nil
}

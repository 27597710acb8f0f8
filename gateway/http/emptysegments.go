package http

import "net/http"

// lacksName reports whether an empty segment of a path stands where a route takes a name or key. Without that segment the request
// has found another route: DELETE /graph/g/edge/e/ would remove the edge definition e instead of one edge.
func (r *routes) lacksName(p *path, method string, found *route) bool {
	if p.gaps>>1 == 0 { // no route begins with a name
		return false
	}
	asSent := make([]string, 0, 2*mostSegments)
	for i, segment := range p.seg[:p.n] {
		if i > 0 && p.gaps&(1<<i) != 0 {
			asSent = append(asSent, "")
		}
		asSent = append(asSent, segment)
	}
	innerGap := len(asSent) > p.n
	if innerGap && r.root.find(asSent, methodOf(method)) != nil {
		return true
	}
	if p.gaps&(1<<p.n) == 0 || !innerGap && allowsTrailingSlash(method, found) {
		return false
	}
	return r.root.find(append(asSent, ""), methodOf(method)) != nil
}

// allowsTrailingSlash reports whether a request does no harm if it was meant for a name after the slash: it reads, or its body says
// what it writes. jsC8 ends its bulk requests with a slash.
func allowsTrailingSlash(method string, found *route) bool {
	switch method {
	case http.MethodGet, http.MethodHead:
		return true
	case http.MethodPost:
		return found.Body != ""
	}
	return found.Tag == "documents"
}

package call

import (
	"reflect"

	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/region"
)

// Declaration is a Call without its types, for the transport and for the test that sends every call.
type Declaration struct {
	Method   string
	From     Sender
	To       Target
	Shows    region.Data
	AsCaller bool
	Tunnel   bool

	// Example encodes a request that fill has set, and says what it shows. ok is false if the request is not valid.
	Example func(fill func(request reflect.Value)) (body []byte, shows region.Data, ok bool)
}

func (q Call[R, T]) declaration() Declaration {
	invariant.Check(q.Method != "" && q.From != 0 && q.To != 0 && (q.Shows != 0) != q.Tunnel, "the call %q must declare From, To and Shows", q.Method)
	invariant.Check(q.Tunnel || reflect.TypeFor[R]() != reflect.TypeFor[[]byte](), "the call %q must declare the type of its request", q.Method)
	invariant.Check(q.To&(Machine|Location) == 0 || q.To&Region == 0 && q.From != Members && (q.From == ThisLocation || region.Refuse.Releases(q.Shows)),
		"the call %q has a target at which neither members nor the policy are checked", q.Method)
	return Declaration{q.Method, q.From, q.To, q.Shows, q.As != nil, q.Tunnel, func(fill func(reflect.Value)) ([]byte, region.Data, bool) {
		var request R
		fill(reflect.ValueOf(&request).Elem())
		body, err := q.Request.Marshal(request)
		if err == nil {
			request, _, err = q.decode(body)
		}
		if err != nil {
			return nil, 0, false
		}
		return body, q.shows(&request), true
	}}
}

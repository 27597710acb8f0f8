package api

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/value"
)

// A command names the rows of its transaction in its Target. A request with a Codec is routed before its handler has decoded it, so
// these functions also read JSON. They leave what is malformed for the handler to report.

func (s scopeRouter) resolveBatch(resolver regional.Resolver) (string, error) {
	body, err := s.readObject()
	if err != nil {
		return "", err
	}
	typed := s.request.Target.Operations
	list, _ := body.Get("operations")
	steps := make([]regional.Step, 0, len(typed)+len(list.Items()))
	for i := range typed {
		steps = append(steps, typed[i].step())
	}
	for _, op := range list.Items() {
		steps = append(steps, stepOfJSON(op))
	}
	for i := range steps {
		s.request.scope.publishes = s.request.scope.publishes || steps[i].Kind == "publish"
		if name, _ := regionfeed.Unqualify(steps[i].Lease); name != "" && steps[i].Kind == "ack" { // the batch must run where the messages are held
			resolver.RequestedRegion = cmp.Or(resolver.RequestedRegion, name)
			s.request.scope.location = cmp.Or(s.request.scope.location, s.memberOfLease(s.request.Call, steps[i].Lease))
		}
	}
	return resolver.OfBatch(steps)
}

func (p *Operation) step() regional.Step {
	switch p.Kind {
	case "publish":
		return regional.Step{Kind: p.Kind, Collection: p.Collection, Key: p.Message.Key}
	case "ack":
		return regional.Step{Kind: p.Kind, Collection: p.Handled.Stream, Lease: p.Handled.Lease}
	}
	return regional.Step{Kind: p.Kind, Collection: p.Collection, Key: p.Key, Document: p.Document}
}

func stepOfJSON(op value.Value) regional.Step {
	get := func(name string) value.Value {
		v, _ := op.Get(name)
		return v
	}
	key := get("key")
	step := regional.Step{Kind: get("op").Str(), Collection: get("collection").Str(), Key: key.Str(), Document: get("document")}
	if step.Kind == "publish" || step.Kind == "ack" {
		step.Collection, step.Lease = get("stream").Str(), get("lease").Str()
	}
	if step.Kind == "publish" && !key.IsNull() && key.Kind() != value.KindString { // the message has the JSON text as its key
		step.Key = string(value.AppendJSON(nil, key))
	}
	return step
}

func (s scopeRouter) resolveDeclaration(resolver regional.Resolver) (string, error) {
	if d := s.request.Target.Declared; d != nil {
		return s.regionOfDeclaration(resolver, slices.Concat(d.Write, d.Exclusive), d.Read)
	}
	body, err := s.readObject()
	if err != nil {
		return "", err
	}
	return s.regionOfDeclaration(resolver, declaredInJSON(body, "write", "exclusive"), declaredInJSON(body, "read"))
}

func (s scopeRouter) regionOfDeclaration(resolver regional.Resolver, written, read []string) (string, error) {
	name, err := resolver.OfTransaction(written, read)
	if err != nil && resolver.RequestedRegion == "" && (s.request.Operation.FindsRegion || s.request.Call.findsScope()) {
		return "", nil // see prepareRedirect and followTransaction
	}
	return name, err
}

func declaredInJSON(body value.Value, modes ...string) (names []string) {
	collections, _ := body.Get("collections")
	for _, mode := range modes {
		list, _ := collections.Get(mode)
		if list.Kind() == value.KindString {
			names = append(names, list.Str())
		}
		for _, name := range list.Items() {
			names = append(names, name.Str())
		}
	}
	return names
}

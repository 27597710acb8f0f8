package regionschema

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Before a collection gets a new constraint, such as a unique key, its existing documents must be checked. A geo-partitioned
// collection has its definition in one fabric, the parent, and its documents in regions: separate fabrics that only certain locations
// may store. So Check asks each region by RPC, and handleCheck answers there. The answers name no key or value, because those must not
// leave the region.

var checkCall = call.Call[checkRequest, refusal]{Method: "definition-check", From: call.AnyLocation, To: call.Region, Shows: region.HashData}

// checkRequest asks a region whether its documents satisfy new constraints, which package fabric calls promises.
type checkRequest struct {
	Collection  string
	Declaration *fabric.Declaration // the change of the constraints, or nil
	Counters    map[string]string   // the declarations of new bounded counters (with a min or max) as JSON, by field
	Sample      sampleRequest
}

// refusal says why the rows of a region violate a new constraint. The zero value means that they do not.
type refusal struct {
	Code    fabric.Code
	Message string
	Samples [][]byte `json:",omitempty"` // the answer to checkRequest.Sample; older versions give none
}

// Check refuses new constraints and bounded counters that the documents of a region violate. It also fails if a region does not answer.
func (d *Definitions) Check(ctx context.Context, f *fabric.Fabric, parent Parent, coll *fabric.Collection, change fabric.Properties) error {
	request := checkRequest{Collection: coll.Name, Declaration: change.Declaration, Counters: addedBoundedCounters(coll, change.CRDT)}
	if len(request.Counters)+len(addedConstraints(coll, change.Declaration)) == 0 {
		return nil
	}
	defer deadline.Suspend(ctx)()
	request.Sample = d.newSampleRequest(f, parent, coll, change.Declaration)
	seen := map[string]string{}
	for _, r := range callRegions(ctx, d, parent, []*fabric.Collection{coll}, checkCall, request) {
		refused := r.answer
		if r.err != nil {
			return errcode.Fail(errcode.RegionUnreachable, "nothing was declared, because region %s did not check its documents: %v", r.region, r.err)
		}
		if refused.Code == "" {
			refused = request.Sample.compare(seen, r.region, refused.Samples)
		}
		if refused.Code != "" {
			return &fabric.Error{Code: refused.Code, Index: -1, Collection: coll.Name, Message: refused.Message}
		}
	}
	return nil
}

// addedConstraints returns the names of the constraints that d introduces.
func addedConstraints(coll *fabric.Collection, d *fabric.Declaration) []string {
	if d == nil {
		return nil
	}
	next := coll.Promises.WithDeclaration(*d) // the constraints after d; the added ones have d.Number as their id
	return slices.DeleteFunc(next.Names(), func(name string) bool { return next.Numbers[name] != d.Number })
}

func addedBoundedCounters(coll *fabric.Collection, declarations map[string]value.Value) map[string]string {
	out := map[string]string{}
	for field, shape := range declarations {
		path, err := value.ParsePath(field)
		if err != nil || coll.Declared.At(path).Type != crdt.Register { // a field without a CRDT declaration is a register
			continue // the parent refuses a bad or changed declaration
		}
		if d, err := crdt.ParseDeclaration(path, shape); err == nil && d.Sides != 0 { // it has a min or a max
			out[field] = string(value.AppendJSON(nil, shape))
		}
	}
	return out
}

func (d *Definitions) handleCheck(ctx context.Context, in call.Inbound, request checkRequest) (refusal, error) {
	refused, err := request.checkConstraints(ctx, in)
	if err == nil && refused.Code == "" {
		refused, err = request.checkCounters(in, d.clock.WallMs())
	}
	if err == nil && refused.Code == "" {
		refused.Samples, err = request.Sample.answer(ctx, in, request.Collection)
	}
	if err != nil { // its text may name a key
		return refusal{}, errcode.Fail(errcode.RegionUnreachable, "its documents could not be read: see the health of its members")
	}
	return refused, nil
}

func (r *checkRequest) checkConstraints(ctx context.Context, in call.Inbound) (refusal, error) {
	coll, ok := in.Fabric.Collection(r.Collection)
	if !ok || r.Declaration == nil {
		return refusal{}, nil
	}
	err := in.Fabric.Promises().CheckDeclaration(ctx, r.Collection, r.Declaration)
	var broken *fabric.Error
	if !errors.As(err, &broken) || broken.Code != fabric.InvariantBroken {
		return refusal{}, err
	}
	names := slices.DeleteFunc(addedConstraints(coll, r.Declaration), func(name string) bool { return name != broken.Constraint })
	return refusal{Code: broken.Code, Message: fmt.Sprintf("documents in region %s break %s, and nothing was declared: find them with a query in that region, and correct or remove them",
		in.Region, strings.Join(names, ", "))}, nil
}

// checkCounters validates each new bounded counter by preparing its schema change without committing it.
func (r *checkRequest) checkCounters(in call.Inbound, wallMs int64) (refusal, error) {
	for _, field := range slices.Sorted(maps.Keys(r.Counters)) {
		shape, err := value.Parse([]byte(r.Counters[field]), value.DefaultLimits)
		if err != nil {
			return refusal{}, err
		}
		change := fabric.Properties{CRDT: map[string]value.Value{field: shape}, Declaration: r.Declaration}
		_, err = in.Fabric.Core().PrepareSchema(fabric.SetProperties(r.Collection, change), wallMs)
		var refused *fabric.Error
		switch {
		case err == nil:
		case !errors.As(err, &refused) || refused.Code == fabric.Failed:
			return refusal{}, err
		case refused.Key != "": // other refusals are about the definition, and the parent gives them too
			return refusal{Code: refused.Code, Message: fmt.Sprintf("crdt declaration of %q: documents in region %s have this field already, and a counter with min or max must begin "+
				"with its declaration: declare a new field, and copy the values", field, in.Region)}, nil
		}
	}
	return refusal{}, nil
}

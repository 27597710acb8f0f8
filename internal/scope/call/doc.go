// Package call is the one way in which a scope is called from another scope, machine or location. A scope is a fabric's global data
// (the parent), a region or a shard.
//
// A Call is a value that declares who may send it, as whom it runs, and what it shows of the region. Its handler runs only after
// the function admit has checked the sender, decoded the request, applied the region's policy, rebuilt the caller and waited for its
// session. A handler therefore sees no bytes, and compares no policy.
//
// # Declaring a call
//
//	var stateCall = call.Call[stateRequest, state]{
//		Method: "definition-state", From: call.AnyLocation, To: call.Region, Shows: region.NoData,
//	}
//
//	stateCall.Handle(directory, func(ctx context.Context, in call.Inbound, r stateRequest) (state, error) { ... })
//
//	s, err := stateCall.Send(ctx, directory, ref, stateRequest{...})
//
// Call.SendAt chooses the member, and Call.Over takes any function that carries the bytes. Both directions are JSON unless Call.Request
// and Call.Reply name another Codec. A released method keeps its name and its bytes: Gob, Text, Empty and VerbatimJSON cover most of
// them, and a Codec of two functions the rest.
//
// A call that runs as its caller says where the request has the Caller, and is registered with HandleAs. The handler then gets the
// rebuilt caller, which in package api is an *api.Call:
//
//	var rowsCall = call.Call[rowsRequest, rows]{
//		Method: "rows", From: call.AnyLocation, To: call.Region, Shows: region.RowData,
//		As:       func(r *rowsRequest) (*call.Caller, error) { return call.DecodeCaller(r.Caller) },
//		ShowsFor: func(r *rowsRequest) region.Data { return call.Unless(r.Close, region.RowData) },
//	}
//
//	call.HandleAs(rowsCall, directory, scopes.ResumeCaller, func(ctx context.Context, c *api.Call, in call.Inbound, r rowsRequest) (rows, error) { ... })
//
// A handler whose errors or counts could show more than it declares asks Inbound.MayShow, and leaves them out. Code that plans or
// sends asks region.Region.Releases, the only function that compares a policy.
//
// # Errors
//
// A sender or target that the declaration excludes gets errcode.Forbidden, a request that does not decode errcode.BadParameter, and one
// that the policy forbids errcode.OutsideRegion. Declined means that the call has not run, and that another member may be asked. The
// errors of a handler pass unchanged. No call is repeated after an unknown outcome.
//
// Package internal/location/meshcall declares the calls that concern a location and not a scope.
//
// # Imports
//
// The packages of internal/scope lie below api, compute, cluster and internal/location. Those of internal/location lie below node.
// Each package states the small interface that it needs, and gets neither a node.Node nor an
// api.Service. ARCHITECTURE.md has the table, in which a package can have a row of its own.
package call

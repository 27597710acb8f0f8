package functions

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// This file has the methods with which a function decides something for all locations: db.consistency, db.seal and db.erase.

// sealPattern matches a call of a method seal, except Object.seal. A bundler may have renamed db.
var sealPattern = regexp.MustCompile(`([^t]|[^c]t|[^e]ct)\.seal\(`)

// usesSeals reports whether code may call db.seal, whose later call arrives in the stream of timers.
func usesSeals(d *DeployRequest) bool {
	return d.matches(sealPattern) || d.Language == function.WebAssembly && strings.Contains(d.Source, "seal")
}

// requireLevel implements db.consistency.
func (h *functionHost) requireLevel(level string) error {
	if h.trigger.IsNull() {
		return errOnlyInFunctions("consistency")
	}
	kind, _ := h.trigger.Get("type")
	err := h.call.RequireLevel(level, kind.Str() != "call" && kind.Str() != "http")
	if err == nil && h.function.RunAsCaller { // the caller may have lost access during the wait
		return h.service.CheckRightsUnchanged(h.call)
	}
	return err
}

func errOnlyInFunctions(method string) error {
	return api.Fail(api.BadParameter, "db.%s works only in the call of a function", method)
}

// seal implements db.seal.
func (h *functionHost) seal(collection, key string, options value.Value) ([]byte, error) {
	field, notify := "", true
	for _, o := range options.Members() {
		switch {
		case o.Name == "field" && o.Value.Kind() == value.KindString:
			field = o.Value.Str()
		case o.Name == "notify" && o.Value.Kind() == value.KindBool:
			notify = o.Value.Bool()
		default:
			return nil, api.Fail(api.BadParameter, "db.seal: the option %s: want field (a string) or notify (a boolean)", errcode.Quote(o.Name))
		}
	}
	if h.trigger.IsNull() {
		return nil, errOnlyInFunctions("seal")
	}
	if err := h.call.CheckStorage(); err != nil {
		return nil, err
	}
	if notify {
		if err := h.checkFinalCall(collection); err != nil {
			return nil, err
		}
	}
	key, field, err := h.service.SealInTx(h.call, collection, key, field)
	if err != nil || key == "" {
		return []byte("false"), err
	}
	h.recordSubject(key)
	if _, exists := h.call.Fabric.Collection(function.Timers); !notify || !exists && h.trial != nil { // a dry run may precede the first deployment
		return []byte("true"), nil
	}
	// The call has the document's key and value, so it belongs to the document's subject, which need not be the call's.
	call := function.FinalCall{Collection: collection, Key: key, Field: field, Subject: scope.Subject(h.call.Fabric.Scope.Region, key), Routed: h.router.timerRegion() != ""}
	if _, err := h.call.Tx().Write(h.function.AwaitFinal(&call, h.service.Now())); err != nil {
		h.conflict = api.AsError(err) // the seal must not commit without its call
		return nil, h.conflict
	}
	return []byte("true"), nil
}

// checkFinalCall refuses a seal whose later call could not be made.
func (h *functionHost) checkFinalCall(collection string) error {
	if err := h.call.CheckVisible(collection); err != nil {
		return err
	}
	f := h.call.Fabric
	coll, exists := f.Collection(collection)
	_, hasTimers := f.Collection(function.Timers)
	_, hasStream := f.Collection(h.function.Name + trigger.TimersSuffix)
	switch {
	case h.function.RunAsCaller:
		return api.Fail(api.Forbidden, "db.seal: the function runs with the rights of its caller, and the call with the final value would have none: pass {notify: false}, or give the function roles")
	case exists && coll.Local:
		return api.Fail(api.BadParameter, "db.seal: %s is local, so its value is final with the seal: pass {notify: false}, and read the document", errcode.Quote(collection))
	case h.trial == nil && (!hasTimers || !hasStream):
		return api.Fail(api.BadParameter, "db.seal: the function has no stream %s for the call with the final value: write db.seal(...) in its code, and deploy it again",
			errcode.Quote(h.function.Name+trigger.TimersSuffix))
	case feature.Lacks(f.FeatureLevel(), feature.Repairs):
		return api.Fail(api.UpgradeNeeded, "db.seal: the call with the final value needs %s at all locations", feature.Release(feature.Repairs))
	}
	return nil
}

func errEraseInTransaction() error {
	return api.Fail(api.BadParameter, "db.erase cannot be undone, so it cannot be part of a transaction: deploy the function as an action, and call it outside db.transaction")
}

// askErase answers db.erase for an action.
func (h *functionHost) askErase(arguments []byte) []byte {
	receipt, err := h.erase(arguments)
	if err != nil {
		return failureOf(err)
	}
	return value.AppendJSON(nil, receipt)
}

func (h *functionHost) erase(arguments []byte) (value.Value, error) {
	if h.action.InTransaction() {
		return value.Null(), errEraseInTransaction()
	}
	e, err := parseErasure(arguments)
	if err = cmp.Or(err, h.action.Context().Err()); err != nil {
		return value.Null(), err
	}
	restore, err := h.service.RunAs(h.call, h.function)
	if err != nil {
		return value.Null(), err
	}
	defer restore()
	if e.Function, e.DryRun = h.function.Name, h.trial != nil; h.scopes != nil {
		h.scopes.hasEffects = true
	}
	receipt, err := h.service.EraseInFunction(h.action.Context(), h.call, e)
	if err == nil && e.DryRun {
		err = h.recordWrite("erase", arguments)
	}
	return receipt, err
}

func parseErasure(arguments []byte) (e api.Erasure, _ error) {
	list, err := value.Parse(arguments, value.Limits{Bytes: len(arguments)})
	if err != nil {
		return e, err
	}
	args := list.Items()
	if _, err := checkArguments("erase", args); err != nil {
		return e, err
	}
	for _, o := range args[1].Members() {
		if o.Name != "now" || o.Value.Kind() != value.KindBool {
			return e, api.Fail(api.BadParameter, "db.erase: the option %s: want now (a boolean)", errcode.Quote(o.Name))
		}
		e.Now = o.Value.Bool()
	}
	e.Subject = strings.Clone(args[0].Str())
	return e, nil
}

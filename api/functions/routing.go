package functions

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Routing says how a transaction that names no region finds its scope. It begins again in the region of its first regional key, and
// then in the scope of its first write.
type Routing struct {
	Moves    int  // how often it has begun again
	Confined bool // it is one of a schedule's runs in each region, and sees no other
	MaySplit bool // it belongs to a schedule that may run in each region instead
	// MayRunOnce lets a confined run end with restart.Plain.
	MayRunOnce bool `json:",omitempty"`
	// EventRegion is the region of the message that has triggered it. The policy of that region decides whether it may run elsewhere.
	EventRegion string
	// RegionalQueries keeps its queries to EventRegion while it runs there.
	RegionalQueries bool
	// Read lists the regions whose rows the earlier transactions of an action have handed to its code.
	Read []string `json:",omitempty"`
	// Scanned says that a query over several regions has returned such rows, some of which must stay in their region.
	Scanned bool `json:",omitempty"`
}

// restart is why an attempt was rolled back, whether or not the function has caught the error.
type restart struct {
	Scope   string // where it runs next
	ForScan bool   // Scope is only one of the regions that a query reads
	Split   bool   // it runs in each region instead
	Skip    bool   // a confined run has found that its collection is not placed in this region
	Plain   bool   `json:",omitempty"` // with Skip: its collection has no placement, so the schedule runs once
}

// router checks the host calls of one attempt against its scope.
type router struct {
	Routing
	host *functionHost
	here string

	restart *restart
	refusal error // fails the attempt, even if the function catches it

	written      string             // a collection whose write ties the attempt to this scope
	queryTarget  *rows.Collection   // a placed collection that a query may write, whether or not it has found rows
	scanned      []*rows.Collection // placed collections that queries have read in all regions
	usedPlaced   bool
	informed     bool   // the code or the choice of its scope may depend on stored data or on this location
	readsHere    bool   // it may have read rows of its own region
	rowQuery     string // see checkSplit
	readsRegions bool   // it may have read rows of a region other than its own, apart from shards
	restricted   string // such a region whose rows may not be stored here

	reached      []string // the regions and shards of its reads across scopes
	readAsMember []string // those of the reads that an outsider could not have made
}

// findsScope reports whether the transactions of functions in f can need another scope.
func findsScope(f *fabric.Fabric) bool {
	return f.Schema().HasPlaced()
}

// route lets the host's transaction find its scope. With nil it stays in that of its call.
func (h *functionHost) route(routing *Routing) {
	if h.router = nil; routing != nil {
		h.router = &router{Routing: *routing, host: h, here: h.call.Fabric.Scope.Region}
		h.subject = scope.Subject(h.router.here, h.subject)
	}
}

func errRestart() error {
	return api.Fail(api.WrongScope, "the transaction begins again where its rows are stored")
}

// stopped returns an error once the attempt cannot commit. Like the next three methods, it accepts a nil router.
func (r *router) stopped() error {
	switch {
	case r == nil:
		return nil
	case r.restart != nil:
		return errRestart()
	}
	return r.refusal
}

// next returns where the transaction begins again, or nil.
func (r *router) next() *restart {
	if r == nil {
		return nil
	}
	return r.restart
}

// noteAnswer follows a host call. Only the choice of a scope by the first one, unless that is a query, needs no stored data.
func (r *router) noteAnswer(method string) {
	if r != nil && method != binding.ID && method != binding.Trigger && (r.restart == nil || method == "query") {
		r.informed = true
	}
}

// hasForeignRows reports whether results and logs may show rows that this scope must not store.
func (r *router) hasForeignRows() bool { return r != nil && r.readsRegions }

// finish returns the error of an attempt whose code has ended with err.
func (r *router) finish(err error) error {
	// A call that has only published to global streams needs no outbox, which would delay its messages.
	if r != nil && err == nil && r.stopped() == nil && r.host.exports != nil && r.written == "" && r.queryTarget == nil && r.EventRegion == "" && !r.Confined {
		return r.restartWith(restart{})
	}
	return cmp.Or(r.stopped(), err)
}

func (r *router) restartWith(next restart) error {
	r.restart = &next
	return errRestart()
}

// refuse fails the attempt. A trigger in its own region can catch the error, as can a call that names its region.
func (r *router) refuse(err error) error {
	err = withScheduleAdvice(err, r.host.function)
	if r.here == "" || r.Moves > 0 {
		r.refusal = err
	}
	return err
}

func (r *router) parent() *api.Call { return r.host.service.Scopes.Parent(r.host.call) }

func (r *router) scopes() api.TxScopes { return r.host.service.Scopes.OfTx(r.host.call) }

// isFree reports whether a read decides the scope.
func (r *router) isFree() bool { return r.here == "" && r.Moves == 0 && r.written == "" }

func (r *router) stores(p *region.Placement) bool { return r.here != "" && p.Includes(r.here) }

// before prepares a host call other than a query. It answers a read of another scope itself, and may complete the key in args.
func (r *router) before(m *binding.Method, args []value.Value) (answer []byte, err error) {
	switch method := m.Key(); {
	case len(m.Params) > 1 && m.Params[0].Name == "collection", method == "publish":
		answer, err = r.beforeRow(m, args)
	case r.Confined:
	case method == "tickets.revoke":
		err = r.write("", "tickets", nil)
	case method == "timers.cancel":
		err = r.beforeCancel(args[0].Str())
	case method == "request":
		if stream, _ := args[1].Get("reply"); stream.Str() != "" {
			err = r.write("", stream.Str(), nil)
		} else {
			err = r.followEarlierReads()
		}
	case method == "timers.after", method == "timers.at":
		err = r.followEarlierReads()
	}
	if err == nil && !m.ReadOnly {
		err = r.checkStorable()
	}
	return answer, err
}

func (r *router) beforeRow(m *binding.Method, args []value.Value) ([]byte, error) {
	name := args[0].Str()
	coll, exists := r.parent().Fabric.Collection(name)
	switch {
	case !exists || r.host.call.CheckVisible(name) != nil: // the method reports that
		return nil, nil
	case r.Confined && coll.Placement == nil && !m.ReadOnly && m.Name != "publish":
		return nil, r.runOnceIfPlain()
	case r.Confined:
		return nil, r.skipUnlessStored(coll.Placement)
	case coll.Placement == nil && m.ReadOnly:
		return nil, nil
	case coll.Placement == nil && m.Name == "publish" && !coll.Local: // a region publishes through its outbox
		return nil, r.checkEarlierReads("")
	case coll.Placement == nil:
		return nil, r.write("", name, nil)
	}
	if r.host.call.Rights.Collection(name).Right() == 0 { // the caller must not learn the regions
		return nil, r.scopes().CheckRight(name, !m.ReadOnly)
	}
	target, err := r.regionOfRow(coll.Placement, m, args)
	switch {
	case err != nil:
		return nil, err
	case target == "" && m.ReadOnly:
		return []byte("null"), nil
	case target == "" && m.Object == "kv":
		return []byte("false"), nil
	case target == "":
		return nil, api.Fail(api.DocumentNotFound, "%s", errcode.Quote(name+"/"+args[1].Str()))
	case !m.ReadOnly:
		return nil, r.write(target, name, coll.Placement)
	case target == r.here:
		r.readsHere = true
		return nil, nil
	case r.isFree():
		return nil, r.restartWith(restart{Scope: target})
	}
	return r.get(coll.Placement, m, name, args[1].Str())
}

// regionOfRow returns the region of the row that a host call names, or "" if no region can have a row with its key.
func (r *router) regionOfRow(p *region.Placement, m *binding.Method, args []value.Value) (string, error) {
	resolver := r.host.service.Scopes.Resolver(r.parent())
	key, doc := args[1].Str(), value.Object()
	switch m.Name {
	case "publish":
		messageKey, _ := args[2].Get("key")
		if p.Field() == "" && r.stores(p) {
			return r.here, nil
		}
		return resolver.OfValue(p, value.String(messageKey.Str()))
	case "insert", "upsert", "increment":
		given, _ := args[1].Get(region.KeyField)
		key, doc = given.Str(), args[1]
	case "set":
	default:
		return r.regionOfKey(resolver, p, args)
	}
	if key == "" && p.ShardBy == region.KeyField {
		return r.anyRegion(p)
	}
	if target, err := p.Target(key, doc); err == nil && target == "" && r.stores(p) {
		return r.here, nil
	}
	return resolver.OfNewRow(p, key, doc)
}

func (r *router) regionOfKey(resolver regional.Resolver, p *region.Placement, args []value.Value) (string, error) {
	target, err := resolver.OfExistingRow(p, args[1].Str())
	if err == nil || resolver.ListErr != nil {
		return target, err
	}
	if p.ShardBy == "" {
		return "", nil
	}
	// The key lacks its shard, which another field has chosen.
	r.informed = true
	doc, found, err := r.scopes().Get(r.host.ctx, args[0].Str(), args[1].Str())
	if !found {
		return "", err
	}
	args[1] = value.String(doc.Key)
	return resolver.OfExistingRow(p, doc.Key)
}

// anyRegion returns a region of a collection: this one, the shard that follows from the call's id, or preferably a region at this location.
func (r *router) anyRegion(p *region.Placement) (string, error) {
	if r.stores(p) {
		return r.here, nil
	}
	if p.Shards > 0 {
		id := r.host.id()
		if a := r.host.scopes; a != nil { // the rows of a long action must not fill one shard
			id += strconv.Itoa(a.transactions)
		}
		return region.ShardName(effect.Shard(id, p.Shards), p.Shards), nil
	}
	r.informed = true
	resolver, best := r.host.service.Scopes.Resolver(r.parent()), regional.Info{}
	for _, info := range resolver.Regions {
		if p.Includes(info.Name) && (best.Name == "" || info.Member && !best.Member) {
			best = info
		}
	}
	if best.Name == "" {
		return "", cmp.Or[error](resolver.ListErr, api.Fail(api.RegionNotFound, "the collection has no region yet"))
	}
	return best.Name, nil
}

// beforeCancel takes the transaction to the scope that has a timer.
func (r *router) beforeCancel(id string) error {
	h := r.host
	prefixes, movedTo := h.function.TimerPrefixes(), ""
	for _, prefix := range prefixes {
		to, err := function.MovedTimerRegion(h.ctx, h.call.Fabric, prefix, id)
		if err != nil {
			return err
		}
		movedTo = cmp.Or(movedTo, to)
	}
	if name := cmp.Or(movedTo, function.TimerRegion(id)); name != "" {
		if _, err := h.service.Scopes.Find(h.call, name); err != nil {
			return errcode.Ignore(err, api.RegionNotFound)
		}
		return r.write(name, "timers", nil)
	}
	for _, prefix := range prefixes {
		if _, global, err := r.parent().Fabric.Get(h.ctx, function.Timers, prefix+id); global {
			return r.write("", "timers", nil)
		} else if err != nil {
			return errcode.Ignore(err, api.CollectionNotFound)
		}
	}
	return nil
}

// write admits a write to a collection in the scope target. p is its placement, or nil.
func (r *router) write(target, collection string, p *region.Placement) error {
	if target == r.here {
		r.written = collection
		return nil
	}
	first := r.written
	if q := r.queryTarget; q != nil && (target == "" || !q.Placement.Includes(target)) {
		first = q.Name
	}
	if first != "" {
		if r.MaySplit && r.here != "" && p != nil && r.followsScan(collection, p) {
			return r.restartWith(restart{Split: true})
		}
		return r.refuse(twoScopesError(describeWrite(first, r.here), describeWrite(collection, target)))
	}
	if r.EventRegion != "" && target != r.EventRegion {
		info, err := r.host.service.Scopes.Find(r.host.call, r.EventRegion)
		if err != nil {
			return err
		}
		if !info.Releases(region.RowData) {
			return r.refuse(policyError(info.Name, describeWrite(collection, target)))
		}
	}
	return r.restartWith(restart{Scope: target})
}

// followsScan reports whether a collection is partitioned like one that the function has read whole. Only then can each region do
// its share of the work.
func (r *router) followsScan(collection string, p *region.Placement) bool {
	return slices.ContainsFunc(r.scanned, func(c *rows.Collection) bool {
		return c.Name == collection || c.Placement.Shards == p.Shards && c.Placement.ShardBy == p.ShardBy && p.ShardBy != region.KeyField
	})
}

// checkStorable refuses a write after a read of rows that must stay in another region.
func (r *router) checkStorable() error {
	switch {
	case r.restricted == "":
		return r.checkEarlierReads(r.here)
	case r.MaySplit && len(r.scanned) > 0:
		return r.restartWith(restart{Split: true})
	}
	return r.refuse(policyError(r.restricted, "outside it"))
}

// checkEarlierReads refuses a write of an action whose variables may hold rows that must stay in a region other than target.
func (r *router) checkEarlierReads(target string) error {
	if r.MaySplit && r.Scanned { // after its first write the schedule could no longer run in each region
		return r.restartWith(restart{Split: true})
	}
	name, err := r.restrictedEarlierRead(target)
	if name != "" {
		return r.refuse(policyError(name, "outside it"))
	}
	return err
}

// followEarlierReads takes a timer or a request, which any scope can store, to a region in which an action's rows must stay.
func (r *router) followEarlierReads() error {
	if !r.isFree() {
		return nil
	}
	name, err := r.restrictedEarlierRead("")
	if name != "" {
		return r.restartWith(restart{Scope: name})
	}
	return err
}

// restrictedEarlierRead returns the first region in Read whose rows may not be stored in the scope target, or "".
func (r *router) restrictedEarlierRead(target string) (string, error) {
	for _, name := range r.Read {
		info, err := r.host.service.Scopes.Find(r.host.call, name)
		if err != nil {
			return "", err
		}
		if name != target && !info.Releases(region.RowData) {
			return name, nil
		}
	}
	return "", nil
}

// regionsRead returns the regions, apart from shards, whose rows the attempt may have handed to the code. It accepts a nil router.
func (r *router) regionsRead() (names []string) {
	if r == nil || r.Confined {
		return nil
	}
	if r.readsHere {
		names = append(names, r.here)
	}
	return slices.DeleteFunc(append(names, r.readAsMember...), func(name string) bool { return !hasResidency(name) })
}

// sources returns the regions and shards that the attempt has read across scopes. It accepts a nil router.
func (r *router) sources() []string {
	if r == nil {
		return nil
	}
	return r.reached
}

// skipUnlessStored ends a confined run whose first placed collection has no rows in this region.
func (r *router) skipUnlessStored(p *region.Placement) error {
	if p == nil || r.usedPlaced {
		return nil
	}
	if r.usedPlaced = true; !r.stores(p) {
		return r.restartWith(restart{Skip: true})
	}
	return nil
}

// runOnceIfPlain ends a confined run that writes a global collection before it has used a placed one.
func (r *router) runOnceIfPlain() error {
	if !r.MayRunOnce || r.usedPlaced {
		return nil // the write is refused
	}
	return r.restartWith(restart{Skip: true, Plain: true})
}

func describeWrite(collection, regionName string) string {
	if regionName == "" {
		return "the global " + errcode.Quote(collection)
	}
	return errcode.Quote(collection) + " in region " + regionName
}

func twoScopesError(first, second string) error {
	return api.Fail(api.WrongScope, "a transaction writes one region, or only global collections, but the function writes %s and %s", first, second).
		WithHelp("Place the rows together, or deploy the function as an action with one transaction for each scope.")
}

func policyError(regionName, target string) error {
	return api.Fail(api.WrongScope, "the function uses rows of region %s, whose policy forbids it to write %s", regionName, target).
		WithHelp("Write to a collection that is placed in that region, or give the region the policy `forward`.")
}

package sets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// The successor of a replaced first set copies each tenant's system fabric from another location, and so lacks its local collections and
// subscriptions. A further set writes them back from its old copy, which it has salvaged by then. Only the set that creates a collection
// fills it, so that a set which returns late brings no removed documents back.
const (
	callCreateLocal        = "system.create-local"        // takes a localCollection; the reply says whether the first set has created it
	callFillLocal          = "system.fill-local"          // takes localDocuments
	callReturnSubscription = "system.return-subscription" // takes a localSubscription
)

// localSource is the old copy of a system fabric.
type localSource struct {
	FirstSetID string // of the set that had the data
	Scope      ScopeID
}

type localCollection struct {
	localSource
	Spec         fabric.CollectionSpec
	Declarations []byte // a JSON object with the merge rules
	Indexes      []fabric.IndexSpec
}

type localDocuments struct {
	localSource
	Writes []systemWrite
}

type localSubscription struct {
	localSource
	stream.Transfer
}

// returnBatchBytes is about how much one commit writes back.
const returnBatchBytes = 256 << 10

// returnLocalData does nothing unless the first set was replaced.
func (p *passiveCopy) returnLocalData(ctx context.Context) error {
	s, h := p.set, p.open.Load()
	if h == nil || p.reg.Name != registry.SystemID {
		return nil
	}
	firstSetID := s.catalog().Sets[registry.FirstSet].ID
	reg, _, err := s.registry.Fabric(p.reg.ID)
	if err == nil && p.reg.ID == registry.SystemID {
		err = s.rememberFirstSet(firstSetID)
	}
	if err != nil {
		return err
	}
	from, v := localSource{cmp.Or(reg.FirstSetID, firstSetID), scopeIDOf(p.reg.Named())}, h.Fabric().View()
	defer func() { _ = v.Close() }()
	for _, c := range v.Collections() {
		if salvage.HoldsLocalUserData(&c) && c.HoldsDocuments() {
			if err := s.returnLocal(ctx, from, v, &c); err != nil {
				s.log.Error("a local collection of a system fabric is only in the salvage file: import it from there", "fabric", p.reg.ID, "collection", c.Name, "error", err)
			}
		} else if c.Stream != nil && !c.Local {
			if err := s.returnSubscriptions(ctx, from, h.Fabric(), v, &c); err != nil {
				return err // the copy stays, because no salvage file has subscriptions
			}
		}
	}
	return nil
}

// rememberFirstSet precedes a new copy of the directory, which may name another first set than the tenants' system fabrics are from.
// It is a guess for the copies that noteSource has not marked.
func (s *Set) rememberFirstSet(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	regs, err := s.registry.Fabrics()
	for _, reg := range regs {
		if reg.Name == registry.SystemID && reg.ID != registry.SystemID && reg.FirstSetID == "" {
			reg.FirstSetID = id
			err = errors.Join(err, s.registry.Set(reg))
		}
	}
	return err
}

// noteSource marks the copy of a tenant's system fabric with the set that serves the same replica. A successor's replica has another id.
func (p *passiveCopy) noteSource(replica clock.Origin, source *scopeState) error {
	if p.reg.Name != registry.SystemID || p.reg.ID == registry.SystemID || source.SetID == "" || source.Fabric.Self != replica {
		return nil
	}
	s := p.set
	s.mu.Lock()
	defer s.mu.Unlock()
	reg, found, err := s.registry.Fabric(p.reg.ID)
	if !found || reg.Number != p.reg.Number || reg.FirstSetID == source.SetID {
		return err
	}
	reg.FirstSetID = source.SetID
	return s.registry.Set(reg)
}

// returnSubscriptions leaves out those of pipelines, whose positions are of no use without their state.
func (s *Set) returnSubscriptions(ctx context.Context, from localSource, f *fabric.Fabric, v *fabric.View, c *fabric.Collection) error {
	var positions []fabric.Position
	if err := v.Positions(c, func(p fabric.Position) bool { positions = append(positions, p); return true }); err != nil {
		return err
	}
	for _, p := range positions {
		if r, err := stream.DecodeRecord(p.Data); err != nil || r.Spec.Pipeline != "" {
			continue
		}
		transfer, err := stream.ExportSubscription(f, v, c, p)
		if err == nil {
			_, err = Call[any](ctx, s, registry.FirstSet, callReturnSubscription, localSubscription{from, transfer})
		}
		if _, isOlder := errors.AsType[rpc.RemoteError](err); isOlder { // the errors of a known call are in its reply
			s.log.Warn("the first set runs an older version: if it was replaced, create this local subscription again", "fabric", from.Scope.ID, "subscription", p.Name)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) returnLocal(ctx context.Context, from localSource, v *fabric.View, c *fabric.Collection) error {
	request := localCollection{from, c.CollectionSpec, value.AppendJSON(nil, c.Declared.Value()), nil}
	request.Spec.CRDT = crdt.Declarations{}
	for _, index := range c.Indexes {
		if !index.Reference {
			request.Indexes = append(request.Indexes, index.IndexSpec)
		}
	}
	if created, err := Call[bool](ctx, s, registry.FirstSet, callCreateLocal, request); !created {
		return err
	}
	var batch []systemWrite
	var size int
	var failure error
	flush := func() bool {
		_, failure = Call[any](ctx, s, registry.FirstSet, callFillLocal, localDocuments{from, batch})
		batch, size = nil, 0
		return failure == nil
	}
	err := v.Each(c.Name, "", false, func(d fabric.Document) bool {
		write := fabric.NewWrite(fabric.Insert, c.Name, d.Key, value.Null())
		write.IgnoreExisting = true // a client has been faster
		batch, size = append(batch, systemWrite{write, append([]byte(nil), d.Text...)}), size+len(d.Key)+len(d.Text)
		return size < returnBatchBytes && len(batch) < 1000 || flush()
	})
	if err == nil && len(batch) > 0 {
		flush()
	}
	return cmp.Or(err, failure)
}

// successorOf returns the fabric that this first set serves in place of a copy, or nil unless the copy is from a replaced set.
func (s *Set) successorOf(ctx context.Context, from localSource) (Scope, error) {
	id, _, idErr := s.registry.Identity()
	_, replaced, err := s.directory.System().Get(ctx, directory.LocationsCollection, replacedSetKey(s.location.Name, from.FirstSetID))
	if err := cmp.Or(idErr, err); err != nil || !replaced || id.SetID == from.FirstSetID {
		return nil, err
	}
	h := s.scopes.ByID(from.Scope.ID)
	if h == nil {
		return nil, local.NoFabric(from.Scope.Name)
	}
	return h, nil
}

func (s *Set) fillLocal(ctx context.Context, d localDocuments) (any, error) {
	h, err := s.successorOf(ctx, d.localSource)
	if h != nil {
		_, err = commitSystemWrites(ctx, h.Fabric(), d.Writes)
	}
	return nil, err
}

// LocalData is the part of the first set.
type LocalData struct {
	*Set
	Subscriptions Subscriptions
}

// Subscriptions creates a subscription from its copy, once for each source.
type Subscriptions interface {
	Import(ctx context.Context, scope registry.Named, source string, t *stream.Transfer) (created bool, err error)
}

// HandleCalls implements Handler.
func (s LocalData) HandleCalls(conn *rpc.Conn) {
	Handle(conn, callCreateLocal, s.createLocal)
	Handle(conn, callFillLocal, s.fillLocal)
	Handle(conn, callReturnSubscription, s.takeSubscription)
}

// takeSubscription reports a refusal as an event, because its caller would repeat the call for ever.
func (s LocalData) takeSubscription(ctx context.Context, sub localSubscription) (any, error) {
	h, err := s.successorOf(ctx, sub.localSource)
	if h == nil {
		return nil, err
	}
	name := fmt.Sprintf("local subscription %q of stream %q in %s", sub.Name, sub.Stream, registry.SystemID)
	switch created, err := s.Subscriptions.Import(ctx, h.Named(), sub.FirstSetID, &sub.Transfer); {
	case errors.Is(err, stream.ErrRepeatedTransfer): // the first arrival has had its event
	case err != nil && (ctx.Err() != nil || api.AsError(err).Status == http.StatusServiceUnavailable):
		return nil, err
	case err != nil:
		s.location.Note(local.Warn, "salvage", h.Named().Tenant, "%s does not return from the copy in another set, so create it again or check its position: %v", name, err)
	case !created:
		s.location.Note(local.Warn, "salvage", h.Named().Tenant, "%s exists already, and keeps its position: if a consumer has created it anew, seek to the messages that it has missed", name)
	case sub.Restart:
		s.location.Note(local.Warn, "salvage", h.Named().Tenant, "%s had too many parked messages to return with its position, and begins with the oldest message", name)
	default:
		s.location.Note(local.Info, "salvage", h.Named().Tenant, "%s returns from the copy in another set", name)
	}
	return nil, nil
}

// createLocal runs on the first set.
func (s *Set) createLocal(ctx context.Context, c localCollection) (created bool, err error) {
	h, err := s.successorOf(ctx, c.localSource)
	rules, parseErr := value.Parse(c.Declarations, value.DefaultLimits)
	if err := cmp.Or(err, parseErr); err != nil || h == nil {
		return false, err
	}
	system := h.Fabric()
	declarations := map[string]value.Value{}
	for _, m := range rules.Members() {
		declarations[m.Name] = m.Value
	}
	// A set that comes later must not create the collection again, because it may have been dropped since.
	arrival, v := "\x01returned/"+c.FirstSetID+"/"+c.Spec.Name, system.View()
	_, isRepeated, err := system.Streams().Record(v, arrival)
	if err = errors.Join(err, v.Close()); err != nil || isRepeated {
		return false, err
	}
	_, err = system.CreateCollection(ctx, c.Spec, declarations)
	exists := fabric.CodeOf(err) == fabric.CollectionExists
	if err == nil || exists {
		_, err = system.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: arrival, Data: []byte{1}}}})
	}
	if exists {
		return false, err
	}
	for i := 0; err == nil && i < len(c.Indexes); i++ {
		_, _, err = system.CreateIndex(ctx, c.Spec.Name, c.Indexes[i])
	}
	if err == nil {
		s.location.Note(local.Info, "salvage", h.Named().Tenant, "local collection %q of %s returns from the copy in another set", c.Spec.Name, registry.SystemID)
	}
	return err == nil, err
}

package api

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/throttle"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

// SetTransport reaches the other replica sets of the location.
type SetTransport interface {
	Count() int
	// SeveralSinceMs returns the Unix time at which the location has last gone from one set to two.
	SeveralSinceMs(ctx context.Context) (int64, error)
	// EachOther calls a function for all other sets concurrently, and waits for the calls.
	EachOther(func(set string))
	// Call passes a message from this owner to Sets.Serve on that of another set. It fails with ShuttingDown if there is no answer.
	Call(ctx context.Context, set string, message []byte) ([]byte, error)
}

// Sets fetches what a request needs from a replica set in which it does not run. The first set has the state of the whole location,
// such as wrong passwords. The set that serves a fabric has its token issuers, revocations and memberships.
type Sets struct {
	Transport SetTransport // nil in a location of one machine

	Name string // of this set
	// CallOwner passes a message to Serve on the owner of this set. Only a follower has it.
	CallOwner func(ctx context.Context, message []byte) ([]byte, error)
	// ReportUsage returns when the first set has counted the usage of this further set.
	ReportUsage func(context.Context) error

	service *Service
	stored  sync.Map // by tenant, a *sync.Map with an *atomic.Int64 for each set; see lastStored
}

const (
	methodLogin       = "login"
	methodCountLogin  = "count-login"
	methodUsePassword = "use-password"
	methodUsage       = "usage"
	methodStorage     = "storage"
	methodTakeRoom    = "take-room"
	methodShareRoom   = "share-room"
	methodVerifyToken = "verify-token"
	methodRevocation  = "revocation"
	methodFingerprint = "fingerprint"
	methodLimits      = "subject-limits"
	methodFound       = "found-shard"

	setTimeout       = 10 * time.Second
	loginTimeout     = 2 * time.Second // leaves time for the request if a set hangs
	setRetryInterval = 20 * time.Millisecond
)

// setRequest and setReply travel in gob, because names need not be UTF-8, and a history has NaN.
type setRequest struct {
	Method         string
	Tenant, Fabric string
	Span, Purpose  string
	Memo           string // see foundRegions
	Login          throttle.Key
	WrongPassword  bool
	Credential     enduser.Credential
	Identity       access.Identity
	Set            string // that takes room
	Demand         metering.Demand
	Share          metering.Share
}

type setReply struct {
	Usage       Usage
	StoredBytes int64
	Identity    access.Identity
	Expires     time.Time
	Fingerprint string
	Shard       string
	Limits      ratelimit.Limits
	ShareUse    metering.ShareUse
	NoCopy      bool // stands for enduser.ErrFabricNotLocal
}

func (r *setRequest) route() machineroute.Fabric {
	return machineroute.Fabric{Tenant: r.Tenant, Name: r.Fabric}
}

// Several reports whether the location has more than one set.
func (s *Sets) Several() bool { return s.Transport != nil && s.Transport.Count() > 1 }

// maySpread reports whether the requests for a fabric can run in several sets.
func (s *Sets) maySpread(tenant, fabric string) bool {
	return s.Several() && s.service.Scopes.mayHaveRegions(tenant, fabric)
}

func (s *Sets) ask(ctx context.Context, set string, r setRequest) (reply setReply, err error) {
	if s.service.Routes.Follower() {
		return reply, Fail(ShuttingDown, "this machine no longer owns its set")
	}
	return r.send(func(message []byte) ([]byte, error) { return s.Transport.Call(ctx, set, message) })
}

var setMethod = rpc.Method[setRequest, setReply]{Name: "service", Request: call.Gob[setRequest](), Reply: call.Gob[setReply]()}

func (r *setRequest) send(carry func(message []byte) ([]byte, error)) (setReply, error) {
	reply, err := setMethod.Over(*r, carry)
	if hasCode(err, ShuttingDown) { // the request that asks has written nothing, so it is not in doubt
		e := *AsError(err)
		e.InDoubt = false
		return reply, &e
	}
	return reply, err
}

func (s *Sets) askFirst(r setRequest, timeout time.Duration) (setReply, error) {
	return s.askWithin(machineroute.FirstSet, r, timeout)
}

// askWithin takes no context, so that a client's short deadline cannot keep a wrong password from being counted.
func (s *Sets) askWithin(set string, r setRequest, timeout time.Duration) (setReply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.ask(ctx, set, r)
}

// mayAsk reports whether this is an owner, and another set serves the request's fabric.
func (s *Sets) mayAsk(r setRequest) bool {
	return s.Several() && !s.service.Routes.Follower() && s.service.Routes.OtherSet(r.route()) != ""
}

// askServing follows the request's fabric through a move. It fails at once if the set is down.
func (s *Sets) askServing(ctx context.Context, r setRequest) (reply setReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, setTimeout)
	defer cancel()
	for routes := s.service.Routes; ; {
		if set := routes.OtherSet(r.route()); set == "" || routes.InSet(set) {
			reply, err = s.answerInFabric(ctx, r)
		} else {
			reply, err = s.ask(ctx, set, r)
		}
		if !hasCode(err, Overloaded) || env.Sleep(ctx, s.service.clock, setRetryInterval) != nil {
			return reply, err
		}
	}
}

// Serve answers a message of another set.
func (s *Sets) Serve(ctx context.Context, message []byte) ([]byte, error) {
	reply, err := setMethod.Serve(ctx, message, s.answer)
	if err != nil {
		return nil, AsError(err)
	}
	return reply, nil
}

func (s *Sets) answer(ctx context.Context, r setRequest) (reply setReply, err error) {
	switch service := s.service; r.Method {
	case methodLogin, methodCountLogin:
		err = service.logins.Check(r.Login, service.clock.Monotonic(), func() error {
			if r.WrongPassword {
				return access.ErrUnauthorized
			}
			return nil
		})
	case methodUsePassword:
		err = service.passwords.markUsed(r.Purpose, service.clock.Monotonic())
	case methodUsage:
		reply.Usage, err = service.Usage(&Call{Tenant: r.Tenant}, r.Tenant, r.Span)
	case methodStorage:
		reply.StoredBytes = estimateStoredBytes(service, r.Tenant)
	case methodTakeRoom:
		err = s.takeRoom(ctx, r)
	case methodShareRoom:
		reply.ShareUse, err = service.tenants.SetShare(r.Tenant, r.Share, func() error { return s.ReportUsage(ctx) })
	case methodFound:
		reply.Shard = service.found.get(&Call{Tenant: r.Tenant, FabricName: r.Fabric, Identity: r.Identity}, r.Memo)
	case methodVerifyToken, methodRevocation, methodFingerprint, methodLimits:
		return s.answerInFabric(ctx, r)
	default:
		err = Fail(errcode.UpgradeNeeded, "a set of this location does not know the call %s: upgrade its machines", quote(r.Method))
	}
	return reply, err
}

func (s *Sets) answerInFabric(ctx context.Context, r setRequest) (reply setReply, err error) {
	service := s.service
	var visit machineroute.Visit
	if service.Routes.Enter(&visit, r.route(), machineroute.NeedOwnerCopy) != nil {
		return reply, Fail(Overloaded, "the fabric is moving to another machine")
	}
	defer visit.Leave()
	switch r.Method {
	case methodVerifyToken:
		r.Credential.ReadReplica = false
		reply.Identity, reply.Expires, err = service.endUsers.Identify(ctx, r.Credential)
	case methodRevocation:
		if err = service.endUsers.Check(&r.Identity, "", nil); errors.Is(err, enduser.ErrFabricNotLocal) {
			return setReply{NoCopy: true}, nil
		}
	case methodLimits:
		_, reply.Limits, err = service.SubjectLimits.find(ctx, &Call{Tenant: r.Tenant, Identity: r.Identity})
	case methodFingerprint:
		reply.Fingerprint, err = service.Entitled(&Call{Tenant: r.Tenant, Identity: r.Identity}, r.Fabric)
	}
	return reply, err
}

// checkLogin throttles a password. It shows the outcome only after the other sets that answer have counted it.
func (s *Sets) checkLogin(key throttle.Key, signIn func() error) error {
	logins, now := &s.service.logins, s.service.clock.Monotonic()
	if !s.Several() {
		return logins.Check(key, now, signIn)
	}
	others := func(wrong, everywhere bool) (bool, error) { return s.countLogin(key, wrong, everywhere) }
	return logins.CheckAmong(s.Transport.Count(), others, key, now, signIn)
}

// countLogin implements throttle.Others.
func (s *Sets) countLogin(key throttle.Key, wrong, everywhere bool) (complete bool, _ error) {
	var refusal atomic.Pointer[Error]
	var missed atomic.Bool
	count := func(set string) {
		r := setRequest{Method: methodCountLogin, Login: key, WrongPassword: wrong}
		if set == machineroute.FirstSet {
			r.Method = methodLogin // a further set of 0.4.0 would pass this one on, so that it counts twice
		}
		if _, err := s.askWithin(set, r, loginTimeout); hasCode(err, errcode.PasswordLimit) {
			refusal.Store(AsError(err))
		} else if err != nil && !hasCode(err, errcode.Unauthorized) {
			missed.Store(true)
		}
	}
	if !everywhere && !s.service.Routes.InFirstSet() {
		count(machineroute.FirstSet)
	}
	if everywhere || missed.Load() {
		s.Transport.EachOther(func(set string) {
			if everywhere || set != machineroute.FirstSet {
				count(set)
			}
		})
	}
	if err := refusal.Load(); err != nil {
		return !missed.Load(), err
	}
	return !missed.Load(), nil
}

// verifyToken identifies the holder of a provider token. A request on a read replica goes to the fabric's machine by itself if that fails.
func (s *Sets) verifyToken(ctx context.Context, e *Envelope, onReadReplica bool) (access.Identity, time.Time, error) {
	c := e.providerCredential(s.service, onReadReplica)
	r := setRequest{Method: methodVerifyToken, Tenant: c.Tenant, Fabric: c.Fabric, Credential: c}
	mayAsk := !onReadReplica && s.mayAsk(r)
	c.ReadReplica = c.ReadReplica || mayAsk // a passive copy cannot store new keys
	id, expires, err := s.service.endUsers.Identify(ctx, c)
	if err == nil || !mayAsk {
		return id, expires, err
	}
	reply, err := s.askServing(ctx, r)
	return reply.Identity, reply.Expires, err
}

// checkRevocation implements enduser.Config.CheckElsewhere.
func (s *Sets) checkRevocation(id access.Identity) error {
	r := setRequest{Method: methodRevocation, Tenant: id.Tenant, Fabric: id.ScopeFabric(), Identity: id}
	if s.mayAsk(r) {
		if reply, err := s.askServing(context.Background(), r); !reply.NoCopy {
			return err
		}
	}
	return enduser.ErrFabricNotLocal
}

// foundShard returns the shard in which another set has found a row for an earlier attempt of the request, or "".
func (s *Sets) foundShard(ctx context.Context, c *Call, memo string) string {
	ctx, cancel := context.WithTimeout(ctx, replySearchTimeout)
	defer cancel()
	s.Transport.EachOther(func(set string) {
		if reply, _ := s.ask(ctx, set, setRequest{Method: methodFound, Tenant: c.Tenant, Fabric: c.FabricName, Identity: c.Identity, Memo: memo}); reply.Shard != "" {
			s.service.found.put(c, memo, reply.Shard)
		}
	})
	return s.service.found.get(c, memo)
}

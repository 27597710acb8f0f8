package api

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/internal/purgewatch"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// The sources of a kept result are the other regions and shards whose rows it may show. They hold the secrets that encrypt it (see
// resultseal.go), and tell its repeats of erasures.

// erasureMarginMs allows for the clocks of two locations.
const erasureMarginMs = 60_000

// sourceCall shows no rows, so a region answers it under every policy.
const sourceCall RegionCall[sourceRequest, sourceReply] = "result-source/1"

type sourceRequest struct {
	Issue     bool   // asks for the member's current secret
	SecretID  string // asks for an earlier one
	SinceMs   int64  // the reply need not be exact about erasures before this time
	LastPurge bool   // asks for nothing else
}

type sourceReply struct {
	SecretID, Secret string // Secret is empty if it is gone
	// The last steps of any erasure, and of one with the option now, in Unix milliseconds.
	ErasedMs, ErasedNowMs int64
	Creations             []string // see regional.Info
	LastPurge             purgewatch.Answer
}

// sourceCaller returns the caller for sourceCall, which needs neither the rights nor the consistency level of c.
func sourceCaller(s *Service, c *Call) *RegionCaller {
	return s.Scopes.Caller(&Call{Tenant: c.Tenant, FabricName: c.FabricName, InFunction: true, token: c.token})
}

func askSource(ctx context.Context, rc *RegionCaller, name string, request sourceRequest) (sourceReply, error) {
	out, err := sourceCall.send(ctx, rc, name, "", &regionRequest[sourceRequest]{Caller: rc.caller, Request: request})
	return out.Result, withRegion(err, name)
}

// Reads says which regions and shards a request has read across scopes.
type Reads struct {
	Regions []string
	BeganMs int64 // a time before its first read
}

// resultSources describes what a kept result has read.
type resultSources struct {
	names      []string
	aggregated []string // those that were hidden from the first request too, which has therefore got no rows of them
	readAtMs   int64
	creations  map[string]string // by name; see regional.Info
}

// unknownCreation stands for a source that was dropped during the request.
const unknownCreation = "-"

func newResultSources(s *Service, c *Call, read Reads) resultSources {
	names := slices.DeleteFunc(slices.Clone(read.Regions), func(name string) bool { return name == "" || name == c.Fabric.Scope.Region })
	_, hidden, _ := s.Scopes.Caller(c).Regions(nil) // a missing name only makes check stricter
	creations := map[string]string{}
	for _, name := range names {
		creations[name] = unknownCreation
		if info, _ := s.Scopes.Find(c, name); len(info.Creations) > 0 && info.RecreatedMs <= read.BeganMs {
			creations[name] = info.Creations[0]
		}
	}
	return resultSources{names, slices.DeleteFunc(hidden, func(name string) bool { return !slices.Contains(names, name) }), read.BeganMs, creations}
}

// isReplaced reports whether a reply comes from a later region with the name of a source. That one does not know the source's erasures.
func (r resultSources) isReplaced(name string, reply sourceReply) bool {
	return r.creations[name] != "" && len(reply.Creations) > 0 && !slices.Contains(reply.Creations, r.creations[name])
}

// check refuses to repeat a result if a source is dropped or hidden, has had an erasure with the option now since it was read, or cannot
// tell. It also fetches the secrets that secretIDs has by source.
func (r resultSources) check(ctx context.Context, s *Service, c *Call, secretIDs map[string]string) ([]sourceReply, error) {
	rc := s.Scopes.Caller(c)
	for _, name := range r.names {
		info, err := s.Scopes.Find(rc.call, name)
		if err == nil && !rc.mayRead(info) && (!info.Releases(region.AggregateData) || !slices.Contains(r.aggregated, name)) {
			return nil, resultNotKept("the policy of region " + name + " keeps it from this location")
		}
	}
	var replies []sourceReply
	var errs []error
	caller := sourceCaller(s, c)
	c.work.Wait(ctx, func() {
		replies, errs = regionfeed.Each(r.names, func(name string) (sourceReply, error) {
			return askSource(ctx, caller, name, sourceRequest{SecretID: secretIDs[name], SinceMs: r.readAtMs - erasureMarginMs})
		})
	})
	var failure error
	for i, err := range errs {
		switch {
		case hasCode(err, RegionNotFound), r.isReplaced(r.names[i], replies[i]):
			return nil, resultNotKept("a region or shard that it has read was dropped")
		case err != nil:
			failure = sourceUnreachable(err)
		case replies[i].ErasedNowMs > 0 && replies[i].ErasedNowMs >= r.readAtMs-erasureMarginMs:
			return nil, resultNotKept("personal data was erased in a region or shard that it has read")
		}
	}
	return replies, failure
}

func sourceUnreachable(cause error) error {
	e := Fail(RegionUnreachable, "the request is committed, but its result needs the regions that it has read: repeat it with the same idempotency key")
	e.Region, e.InDoubt = AsError(cause).Region, true
	return e
}

// sourceMember serves sourceCall. It keeps each secret as the result of a document in reserved.FunctionReplies, with the key
// secret-ORIGIN-PERIOD. A purge thus treats it like the results that the region has stored itself.
type sourceMember struct {
	service *Service
	purges  *purgewatch.Notes
}

func (m sourceMember) serve(ctx context.Context, c *Call, r sourceRequest) (reply sourceReply, err error) {
	info, err := m.service.Scopes.Find(c, c.Fabric.Scope.Region)
	if err != nil {
		return reply, err
	}
	if r.LastPurge {
		reply.LastPurge, err = m.lastPurge(c, info)
		return reply, orNil(err)
	}
	reply.Creations = info.Creations
	if reply.SecretID = r.SecretID; r.Issue {
		reply.SecretID, err = m.issue(ctx, c.Fabric)
	}
	if err == nil && reply.SecretID != "" {
		reply.Secret, err = readSecret(ctx, c.Fabric, reply.SecretID)
	}
	if err == nil {
		err = m.findErasures(c.Fabric, r.SinceMs, &reply) // last, so that it finds all that precede the secret
	}
	return reply, orNil(err)
}

// issue creates this member's secret for the current period, unless it exists.
func (m sourceMember) issue(ctx context.Context, f *fabric.Fabric) (id string, err error) {
	if err := reserved.Ensure(ctx, f, reserved.FunctionReplies); err != nil {
		return "", err
	}
	self, _ := f.Membership()
	nowMs := m.service.Now()
	id = fmt.Sprintf("%s-%d", self, nowMs/secretPeriodMs)
	doc := value.Object().With("result", value.String(newSecret(m.service.rand))).With("expireAt", value.Int((nowMs+secretLifeMs)/1000))
	_, err = f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, reserved.FunctionReplies, secretPrefix+id, doc)}})
	if fabric.CodeOf(err) == fabric.KeyExists {
		err = nil
	}
	return id, err
}

const secretPrefix = "secret-"

func newSecret(r env.Rand) string { return hex.EncodeToString(env.Bytes(r, 32)) }

// readSecret returns "" for a secret that is gone, and fails for one that may still arrive.
func readSecret(ctx context.Context, f *fabric.Fabric, id string) (string, error) {
	if _, exists := f.Collection(reserved.FunctionReplies); exists {
		d, found, err := f.Get(ctx, reserved.FunctionReplies, secretPrefix+id)
		if err != nil {
			return "", err
		}
		if found {
			content, err := d.Value()
			secret, _ := content.Get("result")
			return strings.Clone(secret.Str()), err
		}
	}
	self, members := f.Membership()
	issuer, _, _ := strings.Cut(id, "-")
	if slices.ContainsFunc(members.Counted(), func(m member.Member) bool { return m.Origin != self && m.Origin.String() == issuer }) {
		return "", regionfeed.Interruption(f.Scope.Region)
	}
	return "", nil
}

func (m sourceMember) findErasures(f *fabric.Fabric, sinceMs int64, reply *sourceReply) error {
	v := f.View()
	defer shut(v)
	if _, exists := v.Collection(reserved.Subjects); !exists {
		return nil
	}
	return v.Each(reserved.Subjects, "", false, func(d fabric.Document) bool {
		stepMs := d.Stamp.Time.Millis()
		if stepMs < sinceMs && bytes.Contains(d.Text, []byte(`"removed":true`)) { // most records; it does no harm to count an old move
			reply.ErasedMs = max(reply.ErasedMs, stepMs)
			return true
		}
		field := func(name string) value.Value { v, _ := value.Lazy(d.Text).Get(name); return v }
		if field("state").Str() != region.Closed || field("to").Str() != "" {
			return true
		}
		if field("now").Bool() {
			reply.ErasedNowMs = max(reply.ErasedNowMs, stepMs)
		}
		if !field("removed").Bool() { // another member may be taking the next step
			stepMs = m.service.Now()
		}
		reply.ErasedMs = max(reply.ErasedMs, stepMs)
		return true
	})
}

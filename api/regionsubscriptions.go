package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/stream"
)

// A subscription over several regions is a subscription of the same name in each. A region that lacks it, because it is new or has
// changed its locations, gets it with the next consumer, and begins with its oldest message.
//
// Each location has its own local subscriptions. A location outside a region keeps them at one member, under names with its own.

const subscriptionCall RegionCall[subscriptionRequest, subscriptionReply] = "subscription/1"

const outsiderMark = stream.OutsiderMark

type subscriptionVerb uint8

const (
	verbList subscriptionVerb = iota + 1
	verbPeek
	verbDeclare
	verbRemove
	verbSeek
	verbSkip
	verbPull
	verbAcknowledge
	verbExtend
	verbComplete // verbDeclare on behalf of a consumer
)

type subscriptionRequest struct {
	Verb         subscriptionVerb
	Stream, Name string
	Location     string // of the client's request
	After        string
	DryRun       bool
	Spec         SubscriptionSpec
	Limit        int         // of listed MQTT sessions, or the window of a consumer
	Pull         PullRequest // also has the duration of verbExtend
	Lease        string
	Acks         []Acknowledgement
}

type subscriptionReply struct {
	List     []SubscriptionInfo
	Latest   string // the end of the stream before verbPeek counted the backlog
	Lease    string
	Messages []wireMessage
}

// suffixOf returns what a region adds to the names of a location's local subscriptions.
func (s Streams) suffixOf(location string) string {
	if location == s.service.Scopes.location {
		return ""
	}
	return outsiderMark + location
}

// storedName returns the name of a subscription in the region of the call.
func (s Streams) storedName(c *Call, r *subscriptionRequest) (string, error) {
	suffix := s.suffixOf(r.Location)
	if suffix == "" || r.Name == "" || r.Spec.Scope == ScopeGlobal {
		return r.Name, nil
	}
	ref, err := s.resolve(c, r.Stream, r.Name, func(*Call, *stream.Cursor, *SubscriptionSpec) error { return nil })
	if err != nil || ref.global != nil {
		return r.Name, err
	}
	return r.Name + suffix, nil
}

func (s Streams) serveSubscription(ctx context.Context, c *Call, r subscriptionRequest) (out subscriptionReply, _ error) {
	name, err := s.storedName(c, &r)
	if err != nil {
		return out, err
	}
	var info SubscriptionInfo
	switch consumers := ConsumersOf(s.service); r.Verb {
	case verbList:
		out.List, err = s.subscriptions(ctx, c, r.Stream, name, r.Limit)
	case verbPeek:
		out, err = consumers.servePeek(ctx, c, r.Stream, name)
	case verbComplete:
		if err := checkNotRemoved(ctx, c, &r); err != nil {
			return out, err
		}
		fallthrough
	case verbDeclare:
		c.subscriber = r.Spec.Creator
		info, err = s.Declare(ctx, c, r.Stream, name, r.After, func(p *SubscriptionSpec) { *p = r.Spec })
		out.List = append(out.List, info)
	case verbRemove:
		if err = s.markRemoved(ctx, c, r.Stream, name); err == nil {
			_, err = s.Unsubscribe(ctx, c, r.Stream, name)
		}
	case verbSeek:
		info, err = s.Seek(ctx, c, SeekRequest{r.Stream, name, r.After, r.DryRun})
		out.List = append(out.List, info)
	case verbSkip:
		err = s.SkipBacklog(ctx, c, r.Stream, name, r.After)
	case verbPull:
		out, err = consumers.servePull(ctx, c, r.Pull, name)
	case verbAcknowledge:
		err = consumers.Acknowledge(ctx, c, r.Stream, r.Name, r.Lease, r.Acks)
	case verbExtend:
		err = consumers.Extend(ctx, c, r.Stream, r.Name, r.Lease, r.Pull.Lease)
	}
	out.List = ownSubscriptions(out.List, s.suffixOf(r.Location), r.Name != "")
	return out, err
}

// ownSubscriptions leaves out the local subscriptions of other locations, unless the request has named one.
func ownSubscriptions(all []SubscriptionInfo, suffix string, named bool) (out []SubscriptionInfo) {
	for _, info := range all {
		name, own := strings.CutSuffix(info.Name, suffix)
		if info.Name = name; named || info.Scope == ScopeGlobal || own && !strings.Contains(name, outsiderMark) {
			out = append(out, info)
		}
	}
	return out
}

// ask sends a request to regions, each with its own position.
func (p *streamSpan) ask(ctx context.Context, regions []string, r subscriptionRequest, after tail.Position) ([]subscriptionReply, []error) {
	r.Stream, r.Location = p.stream, p.service.Scopes.location
	return subscriptionCall.Each(ctx, p.caller, regions, func(name string) subscriptionRequest {
		own := r
		own.After = cmp.Or(after[name], FromEarliest)
		return own
	})
}

// keeperPrefix and a region make the key of a record in the parent: the member that has this location's subscriptions.
const keeperPrefix = "keeper/"

// recordedKeeper returns the member of a region at which this location has left subscriptions as an outsider, or "".
func (s *Scopes) recordedKeeper(c *Call, info regional.Info) string {
	f, err := s.service.planet.Fabric(c.Tenant, parentName(c.FabricName))
	if err != nil || len(info.Locations) == 0 {
		return ""
	}
	v := f.View()
	defer shut(v)
	member, _, _ := f.Streams().Record(v, keeperPrefix+info.Name) // noteKeepers fails on a store that cannot be read
	if !slices.Contains(info.Locations, string(member)) {
		return ""
	}
	return string(member)
}

// keeper returns the member that an outsider uses for its subscriptions. It stays the same when the region gets more members.
func (s *Scopes) keeper(c *Call, info regional.Info) string {
	return cmp.Or(s.recordedKeeper(c, info), slices.Min(info.Locations))
}

// noteKeepers records the keepers of some regions, before they get a subscription. c is a call in the parent.
func (s *Scopes) noteKeepers(ctx context.Context, c *Call, regions []string) error {
	var t fabric.Transaction
	for _, name := range regions {
		if info, err := s.Find(c, name); err == nil && !info.Member && len(info.Locations) > 0 && s.recordedKeeper(c, info) == "" {
			t.Records = append(t.Records, fabric.RecordWrite{Key: keeperPrefix + name, Data: []byte(s.keeper(c, info))})
		}
	}
	if len(t.Records) == 0 {
		return nil
	}
	_, err := c.Fabric.Commit(ctx, t)
	return orNil(err)
}

// formerKeeper returns a caller for the keeper that this location has used before it became a member, or nil.
func (p *streamSpan) formerKeeper(name string) *RegionCaller {
	scopes := &p.service.Scopes
	info, err := scopes.Find(p.caller.call, name)
	if err != nil || !info.Member {
		return nil
	}
	member := scopes.recordedKeeper(p.caller.call, info)
	if member == "" {
		return nil
	}
	rc := *p.caller
	rc.members, rc.observe, rc.caller.Session = map[string]string{name: member}, nil, ""
	return &rc
}

// find is ask for a request that describes subscriptions, and adds those at former keepers. If the request names one, later requests
// go to the member that has it. A silent keeper fails the request, because the subscription would otherwise be created again.
func (p *streamSpan) find(ctx context.Context, r subscriptionRequest) ([]subscriptionReply, []error) {
	replies, errs := p.ask(ctx, p.regions, r, nil)
	r.Stream, r.Location = p.stream, p.service.Scopes.location
	holders, _ := regionfeed.Each(p.regions, func(name string) (string, error) {
		i := slices.Index(p.regions, name)
		if errs[i] != nil || r.Name != "" && len(replies[i].List) > 0 {
			return "", nil
		}
		rc := p.formerKeeper(name)
		if rc == nil {
			return "", nil
		}
		reply, err := subscriptionCall.Call(ctx, rc, name, r)
		if regionfeed.Interrupted(err) {
			errs[i] = err
		}
		reply.List = slices.DeleteFunc(reply.List, func(info SubscriptionInfo) bool {
			return info.Scope == ScopeGlobal || slices.ContainsFunc(replies[i].List, func(known SubscriptionInfo) bool { return known.Name == info.Name })
		})
		if r.Name != "" && len(reply.List) > 0 {
			replies[i] = reply
			return rc.members[name], nil
		}
		replies[i].List = append(replies[i].List, reply.List...)
		return "", nil
	})
	for i, member := range holders {
		p.caller.members[p.regions[i]] = cmp.Or(member, p.caller.members[p.regions[i]])
	}
	return replies, errs
}

// addUp merges what regions say of their subscriptions.
func addUp(regions []string, replies []subscriptionReply) (out []SubscriptionInfo) {
	index := map[string]int{}
	for i, reply := range replies {
		for _, info := range reply.List {
			if _, known := index[info.Name]; !known {
				index[info.Name], out = len(out), append(out, SubscriptionInfo{Name: info.Name, SubscriptionSpec: info.SubscriptionSpec, Worker: info.Worker})
			}
			sum := &out[index[info.Name]]
			sum.Backlog, sum.Skipped = sum.Backlog+info.Backlog, sum.Skipped+info.Skipped
			sum.Consumers = max(sum.Consumers, info.Consumers) // a connection is a consumer in each region
			sum.Partitions = AppendPartitions(sum.Partitions, regions[i], info.Partitions)
		}
	}
	slices.SortFunc(out, func(a, b SubscriptionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// AppendPartitions adds the partitions of a region to those of others, under names such as eu/fra.
func AppendPartitions(all []PartitionInfo, regionName string, more []PartitionInfo) []PartitionInfo {
	for _, part := range more {
		part.Name = regionfeed.Qualify(regionName, part.Name)
		all = append(all, part)
	}
	return all
}

func (p *streamSpan) subscriptions(ctx context.Context, only string, maxSessions int) ([]SubscriptionInfo, error) {
	replies, errs := p.find(ctx, subscriptionRequest{Verb: verbList, Name: only, Limit: maxSessions})
	return addUp(p.regions, replies), cmp.Or(errs...)
}

// spannedSubscription is what the regions have of a subscription.
type spannedSubscription struct {
	*streamSpan
	name    string
	stored  *SubscriptionInfo // nil if no region has it
	missing []string          // the regions that lack it
}

// edit changes a subscription once all regions have answered. Changes take turns, so that none completes what another is removing.
func (p *streamSpan) edit(ctx context.Context, name string, change func(*spannedSubscription) error) error {
	unlock, err := p.service.Compute.DeployLocks.Lock(ctx, p.call.Work(), p.call.Fabric, "subscription", p.stream+"/"+name)
	if err != nil {
		return AsError(err)
	}
	defer unlock()
	replies, errs := p.find(ctx, subscriptionRequest{Verb: verbList, Name: name, Limit: 1})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	s := &spannedSubscription{streamSpan: p, name: name}
	if all := addUp(p.regions, replies); len(all) > 0 {
		s.stored = &all[0]
	}
	for i, reply := range replies {
		if len(reply.List) == 0 {
			s.missing = append(s.missing, p.regions[i])
		}
	}
	return change(s)
}

// run sends a change to regions. A failure leaves it in effect in the others, and a repeat completes it.
func (s *spannedSubscription) run(ctx context.Context, regions []string, r subscriptionRequest, after string) (info SubscriptionInfo, _ error) {
	reader := &spanningReader{streamSpan: s.streamSpan, position: tail.Position{}}
	if tail.ParsePosition(after) != nil || strings.Contains(after, "-") && !strings.Contains(after, ":") { // latest-N or an id, but no time
		if err := reader.seek(ctx, after); err != nil {
			return info, err
		}
	} else {
		for _, name := range regions {
			reader.position[name] = after
		}
	}
	if r.Name = s.name; r.Spec.DeadLetter == DefaultDeadLetter(s.stream, s.name) {
		r.Spec.DeadLetter = "" // naming it would need the right to write it
	}
	if (r.Verb == verbDeclare || r.Verb == verbComplete) && r.Spec.Scope != ScopeGlobal {
		if err := s.service.Scopes.noteKeepers(ctx, s.call, regions); err != nil {
			return info, err
		}
	}
	replies, errs := s.ask(ctx, regions, r, reader.position)
	if all := addUp(regions, replies); len(all) > 0 {
		info = all[0]
	}
	return info, cmp.Or(errs...)
}

// authorize applies authorizeManage or authorizeConsume before any region is changed.
func (s *spannedSubscription) authorize(check func(*Call, *stream.Cursor, *SubscriptionSpec) error) error {
	if s.stored == nil {
		return stream.NoSubscription(s.stream, s.name)
	}
	return check(s.call, stream.NewLog(s.call.Fabric, s.stream, "").Cursor(s.name), &s.stored.SubscriptionSpec)
}

func (s *spannedSubscription) checkIdle() error {
	if s.stored.Consumers > 0 {
		return Fail(SubscriptionInUse, "the subscription %s has consumers", quote(s.name))
	}
	return nil
}

// holders lists the regions that have the subscription.
func (s *spannedSubscription) holders() []string {
	return slices.DeleteFunc(slices.Clone(s.regions), func(name string) bool { return slices.Contains(s.missing, name) })
}

// complete creates the subscription in the regions that lack it. An MQTT session chooses its regions itself.
func (s *spannedSubscription) complete(ctx context.Context) error {
	if s.stored != nil && (len(s.missing) == 0 || IsSessionSubscription(s.name)) {
		return nil
	}
	if err := s.authorize(authorizeConsume); err != nil {
		return err
	}
	_, err := s.run(ctx, s.missing, subscriptionRequest{Verb: verbComplete, Spec: s.stored.SubscriptionSpec}, FromEarliest)
	s.missing = nil
	return err
}

// declare is Streams.Declare.
func (s *spannedSubscription) declare(ctx context.Context, from string, change SubscriptionChange) (info SubscriptionInfo, err error) {
	if len(s.regions) == 0 {
		return info, Fail(RegionNotFound, "the stream %s has no region yet to store a subscription", quote(s.stream))
	}
	spec := SubscriptionSpec{Private: s.call.RestrictsReading(s.stream) || s.call.Has(edition.PrivateSubscriptions)}
	if s.stored != nil {
		spec, from = s.stored.SubscriptionSpec, FromEarliest
	}
	before := spec
	change(&spec)
	spec.Creator, spec.RestrictedTo = before.Creator, before.RestrictedTo
	if spec.Normalize(); spec.Attempts == 0 && spec.DeadLetter == before.DeadLetter {
		spec.DeadLetter = ""
	} else if spec.Attempts > 0 {
		spec.DeadLetter = cmp.Or(spec.DeadLetter, DefaultDeadLetter(s.stream, s.name))
	}
	switch {
	case s.stored == nil && strings.Contains(s.name, outsiderMark):
		err = Fail(BadName, "the name of a subscription over several regions cannot contain %s", outsiderMark)
	case s.stored == nil:
	case spec == before:
		err = s.authorize(authorizeConsume)
	case spec.Scope != before.Scope:
		err = Fail(BadParameter, "the scope of the subscription %s cannot change: remove it first, or use another name", quote(s.name))
	case spec.Scope == ScopeGlobal:
		err = s.authorize(authorizeManage)
	default:
		err = cmp.Or(s.authorize(authorizeManage), s.checkIdle())
	}
	if err != nil {
		return info, err
	}
	return s.run(ctx, s.regions, subscriptionRequest{Verb: verbDeclare, Spec: spec}, cmp.Or(from, FromLatest))
}

func (p *streamSpan) declare(ctx context.Context, name, from string, change SubscriptionChange) (info SubscriptionInfo, err error) {
	err = p.edit(ctx, name, func(s *spannedSubscription) error {
		info, err = s.declare(ctx, from, change)
		return err
	})
	return info, err
}

func (p *streamSpan) unsubscribe(ctx context.Context, name string) (found bool, err error) {
	err = p.edit(ctx, name, func(s *spannedSubscription) error {
		if found = s.stored != nil; !found {
			return nil
		}
		if err := cmp.Or(s.authorize(authorizeManage), s.checkIdle()); err != nil {
			return err
		}
		_, err := s.run(ctx, s.holders(), subscriptionRequest{Verb: verbRemove}, "")
		if err == nil && IsSessionSubscription(name) && !strings.Contains(name[strings.LastIndexByte(name, ':'):], outsiderMark) {
			err = p.service.Sessions.removeFilters(ctx, p.call, p.stream, PartName(name))
		}
		return err
	})
	return found && err == nil, err
}

// move is Streams.Seek or Streams.SkipBacklog.
func (p *streamSpan) move(ctx context.Context, verb subscriptionVerb, r SeekRequest) (info SubscriptionInfo, err error) {
	err = p.edit(ctx, r.Subscription, func(s *spannedSubscription) (err error) {
		if !r.DryRun || s.stored == nil {
			if err = s.authorize(authorizeManage); err == nil {
				err = s.complete(ctx)
			}
		}
		if err == nil && verb == verbSkip && s.stored.Scope != ScopeGlobal {
			err = s.checkIdle()
		}
		if err == nil {
			info, err = s.run(ctx, s.holders(), subscriptionRequest{Verb: verb, DryRun: r.DryRun}, r.After)
		}
		return err
	})
	return info, err
}

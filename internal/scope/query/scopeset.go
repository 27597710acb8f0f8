package query

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// scopeSet holds the snapshots of regions that belong to one snapshot or transaction of a Union. It implements union.Source.
type scopeSet struct {
	*Union
	own     rows.Snapshot
	ownErr  error
	remotes sync.Map                    // the open *remoteSnapshot by region
	copied  atomic.Int64                // bytes, see rowCopy
	secrets atomic.Pointer[[]call.Info] // the open regions whose values may not leave them

	namedOnce sync.Once
	named     []call.Info // such regions whose keys the query's text or parameters may contain

	opening  waitlock.Mutex // guards the rest
	opened   []*openScope
	forecast forecast // under which the marks of opened were read
}

type openScope struct {
	*Scope   // nil for a region that a partial result leaves out
	name     string
	failure  error // why it is left out
	compared bool  // rows that can move were read from it, so its mark must fit those of the others
}

func (s *scopeSet) mayHaveRows(c *rows.Collection, name string) bool {
	return c.Placement.Includes(name) && (name == s.Own || !slices.Contains(s.OwnOnly, c.Name)) && !rulesExclude(s.own, c, name)
}

// Scopes implements union.Source.
func (s *scopeSet) Scopes(c *rows.Collection) ([]string, error) {
	scanned, pruned := s.Scanned[c.Name]
	if !pruned {
		scanned, pruned = s.Pruned[c.Name]
	}
	names := make([]string, 0, len(s.Regions))
	for i := range s.Regions {
		if name := s.Regions[i].Name; (!pruned || slices.Contains(scanned, name)) && s.mayHaveRows(c, name) {
			names = append(names, name)
		}
	}
	return names, s.ListErr
}

// Sample implements union.Source.
func (s *scopeSet) Sample(name string) rows.Snapshot {
	if !s.region(name).Member {
		return nil
	}
	return s.Machine.Sample(s.context(), name)
}

func (s *scopeSet) find(name string) *openScope {
	if i := slices.IndexFunc(s.opened, func(o *openScope) bool { return o.name == name }); i >= 0 {
		return s.opened[i]
	}
	return nil
}

// Open implements union.Source.
func (s *scopeSet) Open(c *rows.Collection, names []string, byKey bool) ([]rows.Snapshot, error) {
	if err := cmp.Or(s.ListErr, s.ownErr); err != nil {
		return nil, err
	}
	var wanted []string
	for _, name := range names {
		if info := s.region(name); info.Name != "" && s.mayHaveRows(c, name) {
			wanted = append(wanted, info.Name)
		}
	}
	defer s.idle()()
	s.opening.Lock()
	defer s.opening.Unlock()
	if err := s.openConsistent(c, wanted, mayMove(c) && !byKey); err != nil {
		return nil, err
	}
	snapshots := make([]rows.Snapshot, len(names))
	for _, name := range wanted {
		o := s.find(name)
		if o.Scope == nil {
			continue
		}
		if err := s.checkRead(o.Scope, c.Name); err != nil {
			return nil, err
		}
		if s.OnRead != nil {
			s.OnRead(name)
		}
		snapshots[slices.Index(names, name)] = o.Snapshot
	}
	return snapshots, nil
}

// checkRead is for the regions of this machine. Other members check each page.
func (s *scopeSet) checkRead(scope *Scope, collection string) error {
	if scope.IsFresh != nil {
		if fresh, err := scope.IsFresh(collection); err != nil {
			return err
		} else if !fresh {
			return s.staleError(collection)
		}
	}
	if scope.Check == nil {
		return nil
	}
	incomplete, err := scope.Check(collection)
	if incomplete {
		return s.warnIncomplete(collection)
	}
	return err
}

// openConsistent opens the regions that are not open yet, such that with compare all show each data subject once.
func (s *scopeSet) openConsistent(c *rows.Collection, names []string, compare bool) error {
	collections := s.expect(c.Name)
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return s.find(name) != nil })
	for attempt := 0; ; attempt++ {
		added, err := s.openAll(missing, names, collections)
		consistent := err == nil
		if consistent && compare {
			consistent, err = s.compareMarks(added, names)
		}
		if consistent {
			s.keep(added)
			return nil
		}
		s.closeAll(added)
		if err != nil {
			return err
		}
		if err := s.prepareRetry(s.context(), s.scanning, attempt); err != nil {
			return err
		}
		if err := s.renewForecast(); err != nil {
			return err
		}
	}
}

// scannedNames lists the open and added regions whose marks are compared.
func (s *scopeSet) scannedNames(added []*openScope) (names []string) {
	for _, o := range slices.Concat(s.opened, added) {
		if o.compared && o.Scope != nil {
			names = append(names, o.name)
		}
	}
	return names
}

// compareMarks checks the forecast for the named regions, together with those that were compared before.
func (s *scopeSet) compareMarks(added []*openScope, names []string) (bool, error) {
	compared := slices.DeleteFunc(slices.Concat(s.opened, added), func(o *openScope) bool {
		o.compared = o.compared || slices.Contains(names, o.name)
		return !o.compared || o.Scope == nil
	})
	s.scanning = s.scannedNames(added)
	var marks []regionMark
	for _, o := range compared {
		if o.name == s.Own && len(compared) > 1 { // a transaction may be older than the forecast
			if err := s.renewMark(o); err != nil {
				return false, err
			}
		}
		marks = append(marks, regionMark{o.name, o.Moves})
	}
	return s.showsSubjectsOnce(s.context(), s.forecast, marks), nil
}

func (s *scopeSet) renewForecast() error {
	s.forecast = s.Moves.forecast()
	for _, o := range s.opened {
		if o.Scope != nil {
			if err := s.renewMark(o); err != nil {
				return err
			}
		}
	}
	return nil
}

// renewMark lets a snapshot that has been read count as a new one, if no subject has entered or left its region since.
func (s *scopeSet) renewMark(o *openScope) (err error) {
	var reply RowsReply
	if o.name == s.Own {
		reply.Moves, _, err = s.Machine.OwnMark(s.forecast.hint, true)
	} else {
		reply, err = s.callRows(s.context(), "", o.name, RowsRequest{Op: OpProbe, Caller: s.Caller(), Moves: s.forecast.hint})
	}
	if err != nil {
		return s.clientError(s.context(), o.name, nil, err)
	}
	if !o.Moves.showsSameSubjects(reply.Moves) {
		s.Moves.learn([]regionMark{{o.name, reply.Moves}})
		s.outdated.Store(true)
		return movedError()
	}
	o.Moves = reply.Moves
	return nil
}

// openAll opens some of the regions that a read needs, in parallel. It returns them also with an error.
func (s *scopeSet) openAll(names, needed, collections []string) ([]*openScope, error) {
	added, failures := make([]*openScope, len(names)), make([]error, len(names))
	for i, name := range names {
		s.crossed.Store(true)
		if s.forbidsSpill(name) {
			s.noSpill.Store(true)
		}
		info := s.region(name)
		added[i], failures[i] = &openScope{name: name}, (&Member{Request: &Request{}, Region: info.Region, Outsider: !info.Member}).Admit()
		if failures[i] != nil && !mayOmit(&s.options, failures[i]) {
			return nil, s.clientError(s.context(), name, s.withOpened(needed), failures[i])
		}
	}
	ctx := s.context()
	if s.options.Partial {
		var cancel context.CancelFunc
		ctx, cancel = openingContext(ctx, &s.options)
		defer cancel()
	}
	var all sync.WaitGroup
	for i, o := range added {
		switch open := func() { o.Scope, failures[i] = s.openOne(ctx, o.name, collections) }; {
		case failures[i] != nil:
		case i == len(added)-1 || s.planned.Plan != nil: // a snapshot on this machine costs less than a goroutine
			open()
		default:
			all.Go(open)
		}
	}
	all.Wait()
	for i, err := range failures {
		switch {
		case err == nil:
		case !mayOmit(&s.options, err):
			return added, s.clientError(ctx, names[i], s.withOpened(needed), err)
		default:
			added[i].failure = err
		}
	}
	return added, nil
}

// withOpened adds the open regions to names.
func (s *scopeSet) withOpened(names []string) []string {
	for _, o := range s.opened {
		names = append(slices.Clip(names), o.name)
	}
	return names
}

func (s *scopeSet) openOne(ctx context.Context, name string, collections []string) (*Scope, error) {
	if scope, err := s.Machine.Open(ctx, name, collections, s.forecast.hint); scope != nil || err != nil {
		return scope, err
	}
	opening, cancel := call.WithCancelGrace(ctx)
	defer cancel()
	reply, err := s.callRows(opening, "", name, RowsRequest{Op: OpOpen, Caller: s.Caller(), Collections: collections, Moves: s.forecast.hint})
	if err != nil {
		return nil, err
	}
	open, end := context.WithCancel(context.Background())
	remote := &remoteSnapshot{Snapshot: s.own, Searcher: rows.Searches(s.own), set: s, end: end, region: name,
		location: reply.Location, lease: reply.Lease, copies: map[[2]string]*rowCopy{}}
	s.remotes.Store(name, remote)
	go remote.keepLease(open)
	restricted, err := s.Machine.Restrict(ctx, remote)
	if err != nil {
		return nil, cmp.Or(err, remote.Close())
	}
	return &Scope{Snapshot: restricted, Moves: reply.Moves, Session: reply.Session}, nil
}

func (s *scopeSet) keep(added []*openScope) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range added {
		if s.opened = append(s.opened, o); o.Scope == nil {
			s.omitted = append(s.omitted, omission(o.name, errcode.From(o.failure)))
			continue
		}
		if s.Observe != nil {
			o.Snapshot = s.Observe(o.name, o.Snapshot)
		}
		if s.noteSecret(o.name); o.Session != (Session{}) {
			s.sessions = append(s.sessions, o.Session)
		}
	}
}

func (s *scopeSet) noteSecret(name string) {
	if info := s.region(name); !info.Releases(region.RowData) {
		s.secrets.Store(new(append(slices.Clip(s.openSecrets()), info)))
	}
}

func (s *scopeSet) openSecrets() []call.Info {
	if list := s.secrets.Load(); list != nil {
		return *list
	}
	return nil
}

// secretFrom returns a region whose values the reader may hold and a location must not get, or "".
func (s *scopeSet) secretFrom(location string) string {
	s.namedOnce.Do(func() {
		constants := s.text + s.bind.String()
		for _, info := range s.Regions {
			if !info.Releases(region.RowData) && strings.Contains(constants, info.Name+":") {
				s.named = append(s.named, info)
			}
		}
	})
	for _, info := range slices.Concat(s.openSecrets(), s.named) {
		if !slices.Contains(info.Locations, location) {
			return info.Name
		}
	}
	return ""
}

// Confirm implements union.Source. It refuses a write that would store what was read from a region outside its locations.
func (s *scopeSet) Confirm(wrote bool) error {
	for _, info := range s.openSecrets() {
		isOutside := func(location string) bool { return !slices.Contains(info.Locations, location) }
		if wrote && (s.Own == "" || slices.ContainsFunc(s.region(s.Own).Locations, isOutside)) {
			return errcode.Fail(errcode.OutsideRegion, "the query reads region %s and writes outside it, which the policy of that region forbids", info.Name).
				WithHelp("Leave that region out with a FILTER on the placing field.")
		}
	}
	if s.OnConfirm != nil {
		s.OnConfirm()
	}
	return nil
}

// Release implements union.Source.
func (s *scopeSet) Release() {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.closeAll(s.opened)
	s.opened = nil
}

func (s *scopeSet) closeAll(scopes []*openScope) {
	for _, o := range scopes {
		if o.Scope != nil && o.name != s.Own {
			_ = o.Close() // it was only read
		}
	}
}

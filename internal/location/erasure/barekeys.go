package erasure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Where documents are sharded by a field, an erasure cannot tell whether a message with a bare key is its subject's. So its purge does not
// begin while such a message is stored, or anything that came from one (see scope.SubjectOfMessage). The purge then cuts the log after both.

// bareKeysCall asks a shard for a problem of each subject that has to wait.
var bareKeysCall = call.Call[bareKeyQuery, map[string]string]{Method: "bare-keys.1", From: call.AnyLocation, To: call.Region, Shows: region.HashData}

type bareKeyQuery struct {
	Shard    string   `json:"shard"`    // the one that asks
	Subjects []string `json:"subjects"` // the hashes of their names there, sorted
}

// withoutBareKeys returns the subjects that wait for no bare key, and adds the rest to held.
func (p Purger) withoutBareKeys(ctx context.Context, hashes []string, held map[string]string) (free []string, waitsFor string, err error) {
	f, shard := p.fabric, p.fabric.Scope.Region
	if s := f.Schema(); !s.HasUnclearKeys(shard) || !s.SpreadsSubjects(shard) {
		return hashes, "", nil
	}
	unmarked, err := local.InView(f, fabric.Erasure{Subjects: hashes}.Unmarked)
	erasedAt, erasedErr := subject.ErasedAtWithAliases(f, unmarked.Subjects)
	if err = cmp.Or(err, erasedErr); err != nil || len(erasedAt) == 0 {
		return hashes, "", err
	}
	query := bareKeyQuery{Shard: shard, Subjects: slices.Sorted(maps.Keys(erasedAt))}
	problems, err := p.bareKeysElsewhere(ctx, query) // first, so that the search here finds what has arrived from there
	if err != nil {
		return nil, "", err
	}
	own, err := searchBareKeys(ctx, f, query)
	maps.Copy(problems, own)
	maps.Copy(held, problems)
	return slices.DeleteFunc(hashes, func(hash string) bool {
		waitsFor = cmp.Or(problems[hash], waitsFor)
		return problems[hash] != ""
	}), waitsFor, err
}

// bareKeysElsewhere asks the other shards if a pipeline could still carry their messages here, by gathering them or as its output.
func (p Purger) bareKeysElsewhere(ctx context.Context, query bareKeyQuery) (map[string]string, error) {
	problems := map[string]string{}
	pipelines, err := pipelinerunner.ListInherited(p.fabric)
	if err != nil || !slices.ContainsFunc(pipelines, func(d pipelinerunner.Definition) bool { return d.Scope.Regional() }) {
		return problems, err
	}
	ref := p.parent.region.Named().Ref()
	for _, ref.Region = range region.ShardsWith(query.Shard) {
		if ref.Region == query.Shard || len(problems) == len(query.Subjects) {
			continue
		}
		found, err := bareKeysCall.Send(ctx, p.Regions, ref, query)
		maps.Copy(problems, found)
		if err != nil && errcode.From(err).Code != errcode.RegionNotFound {
			for _, hash := range query.Subjects {
				problems[hash] = cmp.Or(problems[hash], fmt.Sprintf("shard %s has not searched its bare keys, for which a member must be up and upgraded: %v", ref.Region, err))
			}
		}
	}
	return problems, nil
}

// bareKeySearch collects the subjects that have to wait for something in one shard.
type bareKeySearch struct {
	fabric   *fabric.Fabric
	view     *fabric.View // one shows all, because a message and what it causes replace each other in one commit
	query    bareKeyQuery
	homes    []string // all shards
	problems map[string]string
}

// searchBareKeys answers a query in the shard f. It removes the timers with placeholders that never fire.
func searchBareKeys(ctx context.Context, f *fabric.Fabric, query bareKeyQuery) (map[string]string, error) {
	parent, err := scope.DefiningFabric(f)
	if err != nil {
		return nil, err
	}
	functions, err := function.All(parent)
	if err != nil {
		return nil, err
	}
	s := bareKeySearch{fabric: f, query: query, homes: region.ShardsWith(query.Shard), problems: map[string]string{}}
	removals, err := local.InView(f, func(v *fabric.View) (removals []fabric.Write, err error) {
		s.view = v
		for _, coll := range v.Ground().Schema.All() {
			if coll.Stream != nil {
				err = cmp.Or(err, s.messages(coll))
			}
		}
		removals, timersErr := s.timers(functions)
		return removals, cmp.Or(err, timersErr, s.state(), s.exports())
	})
	if err == nil && len(removals) > 0 {
		_, err = f.Commit(ctx, fabric.Transaction{Writes: removals, IgnoreSubjects: true})
	}
	return s.problems, err
}

// holdName makes the subjects wait whom a bare name may mean. "" means all.
func (s *bareKeySearch) holdName(name, place, remedy string) {
	hashes, owner := s.query.Subjects, "is too long to tell whose it is"
	if name != "" {
		hashes, owner = nil, "can be the data subject's or another's"
		for _, home := range s.homes {
			hashes = append(hashes, region.RecordKey(region.SubjectInShard(s.query.Shard, home+":"+name)))
		}
	}
	for _, hash := range hashes {
		if _, asked := slices.BinarySearch(s.query.Subjects, hash); asked && s.problems[hash] == "" {
			s.problems[hash] = place + " in " + s.fabric.Scope.Region + " has data from a bare key that " + owner +
				", because documents are sharded by a field: publish with whole keys, and " + remedy
		}
	}
}

// holdPlaceholders is holdName for all placeholders in some stored bytes.
func (s *bareKeySearch) holdPlaceholders(place, remedy string, stored ...[]byte) {
	for _, text := range stored {
		for name := range scope.PlaceholderNames(s.fabric.Scope.Region, text) {
			s.holdName(name, place, remedy)
		}
	}
}

// messages searches the keys of a sharded stream, and all of a derived message, such as a request, a fired timer, a fault or a log line.
func (s *bareKeySearch) messages(coll *fabric.Collection) error {
	place, remedy := "the stream "+coll.Name, "let its messages expire, or truncate it"
	visit := func(m *delivery.Message) error {
		if coll.Placement == nil {
			s.holdPlaceholders(place, "let its messages expire", m.Key, m.Properties, m.Payload)
		} else if _, name := region.StatedSubject(s.fabric.Scope.Region, string(m.Key), m.Payload); name != "" {
			s.holdName(name, place, remedy)
		}
		return nil
	}
	readers, err := partition.ReadersOf(stream.NewLog(s.fabric, coll.Name, coll.ID()), s.view, coll)
	if err == nil {
		_, err = readers.HaveParked(func(m *delivery.Message) bool { return visit(m) != nil })
	}
	return cmp.Or(err, stream.EachMessage(s.view, coll, visit))
}

func (s *bareKeySearch) state() error {
	tables := s.fabric.Streams().Tables()
	return tables.EachOfPipelines(s.view, func(id fabric.TableID, subscription string) error {
		name, _, _ := strings.Cut(strings.TrimPrefix(subscription, pipelinerunner.SubscriptionPrefix), ":")
		place := "the state of pipeline " + name
		return tables.Reader(s.view, id).Scan(nil, nil, false, func(key, cell []byte) bool {
			s.holdPlaceholders(place, "let its windows close, or drop it and deploy it again", key, cell)
			return true
		})
	})
}

// timers searches the timers, and returns the removals of those from before their function was dropped and deployed again.
func (s *bareKeySearch) timers(functions []function.Function) (removals []fabric.Write, err error) {
	byName := map[string]*function.Function{}
	for i := range functions {
		byName[functions[i].Name] = &functions[i]
	}
	err = s.eachDocument(function.Timers, func(d fabric.Document) {
		name, tag := function.TimerOwner(d.Key)
		for bareName := range scope.PlaceholderNames(s.fabric.Scope.Region, d.Text) {
			if fn := byName[name]; fn != nil && fn.Succeeds(tag) && len(removals) < maxRemovalsPerCommit {
				removals = append(removals, function.DropTimer("", strings.Clone(d.Key)))
				return
			}
			s.holdName(bareName, "a timer of function "+name, "let it fire, cancel it, or drop the function and deploy it again, which deletes its timers")
		}
	})
	return removals, err
}

func (s *bareKeySearch) exports() error {
	return s.eachDocument(reserved.Exports, func(d fabric.Document) {
		s.holdPlaceholders("the outbox of pipelines and functions", "wait until it is sent", d.Text)
	})
}

func (s *bareKeySearch) eachDocument(collection string, visit func(fabric.Document)) error {
	if _, exists := s.view.Collection(collection); !exists {
		return nil
	}
	return s.view.Each(collection, "", false, func(d fabric.Document) bool { visit(d); return true })
}

package spanning

import (
	"cmp"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
)

// Directory describes the scopes of a database, as one location knows them.
type Directory interface {
	// Schema returns the schema of the parent fabric, which has all collections, or nil while there is no copy.
	Schema() *schema.Schema
	// Policy returns the policy of a region, or "" if there is no such region.
	Policy(name string) (region.Policy, error)
}

// RowToken returns the hash that stands for a row in marks and fences. A key gives the same one with and without its shard.
func RowToken(collection, key string) string {
	token := schema.Token(collection+"/", []byte(region.BareKey(key)))
	return hex.EncodeToString(token[:])
}

// Reference is a new reference to a row of another scope. Its transaction must conflict with any change of the Fence.
type Reference struct {
	Declaration     string // schema.ForeignKey.ID
	Collection, Key string // of the parent
	Fence           string // the content of its fences in the referring scope
}

// Removal is a row that a transaction removes. That must conflict with any change of Scopes or Mark, and remove the mark.
type Removal struct {
	Collection *schema.Collection
	Key        string
	Scopes     []string // those that may refer to it, sorted
	Mark       string   // the version of this location's mark on it, or empty
}

// Verdict is what other scopes have said about a Reference or a Removal. The zero value means that they must be asked.
type Verdict struct {
	Allowed bool
	Refusal string
	Erased  bool   // the parent's data subject was erased
	Closed  string // the parent's region, if its policy forbids the question
}

// ReferenceCheck asks other scopes about the references and removals of one transaction, through all its attempts. The zero value
// is ready for use.
type ReferenceCheck struct {
	// Settled accepts only parents that all members of their scope have. An evicted member answers until it learns of its eviction, but
	// can never give that assurance for the rows that the eviction has lost.
	Settled bool

	references map[Reference]Verdict
	removals   map[[2]string]*Search // by collection and key
	rounds     int
}

// OfReference returns the verdict on a reference. A refusal continues the sentence "the field refers to the row, ".
func (c *ReferenceCheck) OfReference(r Reference) Verdict { return c.references[r] }

// OfRemoval returns the verdict on a removal. A refusal is a Search.Child.
func (c *ReferenceCheck) OfRemoval(r *Removal) Verdict {
	s := c.removals[[2]string{r.Collection.Name, r.Key}]
	if s == nil {
		return Verdict{}
	}
	return Verdict{Allowed: s.Child == "" && r.Mark != "" && r.Mark == s.Mark && slices.Equal(r.Scopes, s.Scopes), Refusal: s.Child}
}

// Secure begins a round for all that has no verdict. A removal is allowed only after its transaction is prepared again, with the mark.
// Whatever has no verdict then has lost a race, and needs another round.
func (c *ReferenceCheck) Secure(d Directory, scope string, references []Reference, removals []Removal) Step {
	searches, asker := c.openSearches(removals), Asker{Directory: d, Scope: scope}
	step := c.findParents(asker, KeepParents, references, func() Step {
		return asker.find(searches, func() Step {
			return asker.mark(searches, func() Step {
				return asker.ask(Request{Op: FenceChildren}, searches, func() Step { return c.record(searches) })
			})
		})
	})
	step.Pause = backoff(c.rounds)
	c.rounds++
	return step
}

// Probe finds what would be refused, and writes nothing. No commit may rely on it.
func (c *ReferenceCheck) Probe(d Directory, scope string, references []Reference, removals []Removal) Step {
	searches, asker := c.openSearches(removals), Asker{Directory: d, Scope: scope}
	return c.findParents(asker, FindParents, references, func() Step {
		return asker.find(searches, func() Step { return c.record(searches) })
	})
}

// Register tells the parent fabric that a scope may refer to a global collection, so that its first reference needs no other location.
func Register(f *schema.ForeignKey, scope string) Step {
	call := Call{Request: Request{Op: KeepParents, Collection: f.To.Name, ID: f.ID, Scope: scope}}
	return ask([]Call{call}, func([]Reply) Step { return Step{} })
}

// Recheck tells a scope that the sender's may have lost rows of a collection at a time, by an eviction or a restore.
func Recheck(collection, scope string, lostMs int64) Step {
	call := Call{Target: scope, Request: Request{Op: RecheckChildren, Collection: collection, LostMs: lostMs}}
	return ask([]Call{call}, func([]Reply) Step { return Step{} })
}

func (c *ReferenceCheck) openSearches(removals []Removal) (open []*Search) {
	for i := range removals {
		if c.OfRemoval(&removals[i]) == (Verdict{}) {
			open = append(open, &Search{Removal: removals[i]})
		}
	}
	return open
}

func (c *ReferenceCheck) record(searches []*Search) Step {
	if c.removals == nil && len(searches) > 0 {
		c.removals = map[[2]string]*Search{}
	}
	for _, s := range searches {
		c.removals[[2]string{s.Collection.Name, s.Key}] = s
	}
	return Step{}
}

// NoSuchParent is the refusal of a reference to a row that does not exist.
const NoSuchParent = "which does not exist: insert that document first"

// findParents asks twice before it refuses, because the client may have written the parent at another location.
func (c *ReferenceCheck) findParents(a Asker, op Op, references []Reference, then func() Step) Step {
	if c.references == nil {
		c.references = map[Reference]Verdict{}
	}
	verdicts := map[Reference]Verdict{}
	request := Request{Op: op, Scope: a.Scope, Settled: c.Settled}
	first, second := batch[Reference]{request: request}, batch[Reference]{request: request}
	second.request.Fresh = true
	for _, r := range references {
		if _, listed := verdicts[r]; listed || c.references[r] != (Verdict{}) {
			continue
		}
		home, verdict, err := a.locate(r, op)
		if err != nil {
			return Step{Err: err}
		}
		if verdicts[r] = verdict; verdict == (Verdict{}) {
			first.addTo(r.Collection, r.Declaration, home, Item{Key: r.Key}, r)
		}
	}
	decide := func(r Reference, _ string, _ *Reply, answer *Item) {
		if verdicts[r] = (Verdict{Allowed: answer.Held}); !answer.Held {
			verdicts[r] = Verdict{Refusal: NoSuchParent, Erased: answer.Erased}
		}
	}
	return first.send(func(r Reference, home string, reply *Reply, answer *Item) {
		if decide(r, home, reply, answer); !answer.Held {
			second.addTo(r.Collection, r.Declaration, home, Item{Key: r.Key}, r)
		}
	}, func() Step {
		return second.send(decide, func() Step {
			maps.Copy(c.references, verdicts)
			return then()
		})
	})
}

// UnknownShard is the refusal of a bare key of a collection that is sharded by a field.
const UnknownShard = "whose shard is unknown: use the key that its insert returned"

// locate returns the scope of a parent, or a verdict if none needs to be asked.
func (a Asker) locate(r Reference, op Op) (home string, v Verdict, err error) {
	all := a.Directory.Schema()
	if all == nil || op == KeepParents && all.Newest(r.Collection) == 0 {
		return "", v, Busy("the collection has not reached this location")
	}
	coll, exists := all.Collection(r.Collection)
	if !exists || coll.Placement == nil {
		return "", Verdict{Allowed: !exists}, nil // as in a plain fabric, a concurrent drop ends the reference
	}
	keys := coll.Placement.WholeKeys(r.Key)
	if len(keys) > 1 {
		return "", Verdict{Refusal: UnknownShard}, nil
	}
	if home, err = coll.Placement.RegionOfKey(keys[0]); err != nil {
		return "", Verdict{Refusal: NoSuchParent}, nil
	}
	policy, err := a.Directory.Policy(home)
	if policy == "" {
		v.Refusal = NoSuchParent
	} else if !policy.Releases(region.RowData) {
		v.Closed = home
		v.Refusal = "which belongs to region " + home + ", whose policy forbids references from outside: store both documents there, or set its policy to forward"
	}
	return home, v, err
}

// Search is the search for a child of a row. Without a Key it covers all rows of the collection that the Asker selects.
type Search struct {
	Removal
	Child string // describes a child that was found, without its key
}

// Asker asks other scopes about the children of rows in Scope.
type Asker struct {
	Directory Directory
	Scope     string
	Selection Selection
}

// Find sets the Child of the searches, including one that a client has just written at another location.
func (a Asker) Find(searches []*Search) Step {
	return a.ask(Request{Op: FindChildren, Fresh: true}, searches, finished)
}

// Fence is like Find, but no child can appear afterwards if the rows' own scope confirms no new references to them.
func (a Asker) Fence(searches []*Search) Step {
	return a.find(searches, func() Step { return a.ask(Request{Op: FenceChildren}, searches, finished) })
}

// Detach is like Fence, but ends the references that it finds.
func (a Asker) Detach(searches []*Search) Step {
	return a.ask(Request{Op: DetachChildren}, searches, finished)
}

func finished() Step { return Step{} }

// find asks again about a child that it has found, because the client may have removed it at another location.
func (a Asker) find(searches []*Search, then func() Step) Step {
	return a.ask(Request{Op: FindChildren}, searches, func() Step {
		found := slices.DeleteFunc(slices.Clone(searches), func(s *Search) bool { return s.Child == "" })
		for _, s := range found {
			s.Child = ""
		}
		return a.ask(Request{Op: FindChildren, Fresh: true}, found, then)
	})
}

func (a Asker) mark(searches []*Search, then func() Step) Step {
	b := batch[*Search]{request: Request{Op: MarkParents}}
	for _, s := range searches {
		if s.Child == "" {
			b.addTo(s.Collection.Name, "", a.Scope, Item{Key: s.Key}, s)
		}
	}
	return b.send(func(s *Search, _ string, _ *Reply, answer *Item) { s.Mark = answer.Version }, then)
}

// ask sends a request about the searches that have found no child yet.
func (a Asker) ask(r Request, searches []*Search, then func() Step) Step {
	r.Scope, r.Selection = a.Scope, a.Selection
	b, policies := batch[*Search]{request: r}, map[string]region.Policy{"": region.Forward}
	var failed error
	policyOf := func(scope string) region.Policy {
		if _, known := policies[scope]; !known && failed == nil {
			policies[scope], failed = a.Directory.Policy(scope)
		}
		return policies[scope]
	}
	for _, s := range searches {
		item := Item{Key: s.Key}
		if s.Key != "" && !policyOf(a.Scope).Releases(region.RowData) { // the policy has changed, and keys may no longer leave
			item = Item{Token: RowToken(s.Collection.Name, s.Key)}
		}
		for _, scope := range s.Scopes {
			if s.Child == "" && policyOf(scope) != "" { // a dropped region has no children
				call := b.addTo(s.Collection.Name, "", scope, item, s)
				call.Placement, call.Scans = s.Collection.Placement, item.Key == ""
			}
		}
	}
	if failed != nil {
		return Step{Err: failed}
	}
	return b.send(func(s *Search, scope string, _ *Reply, answer *Item) {
		if answer.Held {
			s.Child = answer.Field + " in " + cmp.Or(scope, "the global data")
		}
	}, then)
}

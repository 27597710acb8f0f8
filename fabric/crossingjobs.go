package fabric

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
)

// Crossings does the jobs that concern many references between scopes at once.
type Crossings struct {
	Fabric *Fabric
	// OnBroken, if set, is called when Run finds that stored documents lack their parents in other scopes.
	OnBroken func(collection, reference string, documents int64)
	// OnUnchecked, if set, is called when Run may not check references again, after an eviction or a restore.
	OnUnchecked func(UncheckedReference)
	// OnTwins, if set, is called when Run finds that concurrent inserts have put keys of a collection into this shard and another.
	OnTwins func(collection string, keys int64)
}

// UncheckedReference counts the documents whose parents are in a region that no longer answers references from outside.
type UncheckedReference struct {
	Reference string // such as orders.customer
	Parents   string // the collection
	Region    string
	Documents int64
}

func (x Crossings) isConnected() bool {
	return x.Fabric.cfg.Peers != nil
}

// search runs a method of spanning.Asker, and describes a child that it has found.
func (x Crossings) search(ctx context.Context, machine func([]*spanning.Search) spanning.Step, searches ...*spanning.Search) (child string, _ error) {
	if len(searches) == 0 {
		return "", nil
	}
	if x.Fabric.cfg.Peers == nil {
		return "", failure(HomeUnreachable, "%v", errNoPeers)
	}
	if err := x.Fabric.pipeline.drive(ctx, machine(searches)); spanning.IsBusy(err) {
		return "", failure(HomeUnreachable, "the references between shards or regions could not be checked: %v", err)
	} else if err != nil {
		return "", err
	}
	for _, s := range searches {
		if s.Child != "" {
			return s.Child, nil
		}
	}
	return "", nil
}

func (x Crossings) asker(selection spanning.Selection) spanning.Asker {
	return spanning.Asker{Directory: x.Fabric.cfg.Peers, Scope: x.Fabric.Scope.Region, Selection: selection}
}

func searchOf(parents *Collection, scopes ...string) *spanning.Search {
	return &spanning.Search{Removal: spanning.Removal{Collection: parents, Scopes: scopes}}
}

// searchRegistered is search for the scopes that have referred to this one's rows of some collections.
func (x Crossings) searchRegistered(ctx context.Context, machine func([]*spanning.Search) spanning.Step, collections ...*Collection) (string, error) {
	core := x.Fabric.Core()
	var searches []*spanning.Search
	for _, parents := range collections {
		scopes, err := referringScopes(core, core.begin(0, false), parents)
		if err != nil {
			return "", err
		}
		if len(scopes) > 0 {
			searches = append(searches, searchOf(parents, scopes...))
		}
	}
	return x.search(ctx, machine, searches...)
}

// FenceSubject describes a child in another scope of a data subject that all members know to be moving. Without one, none can appear.
func (x Crossings) FenceSubject(ctx context.Context, hash string) (child string, _ error) {
	return x.searchRegistered(ctx, x.asker(spanning.Selection{Subject: hash}).Fence, x.Fabric.Schema().All()...)
}

// DetachSubject ends the references of other scopes to a data subject that all members know to be erased.
func (x Crossings) DetachSubject(ctx context.Context, hash string) error {
	_, err := x.searchRegistered(ctx, x.asker(spanning.Selection{Subject: hash}).Detach, x.Fabric.Schema().All()...)
	return err
}

// DetachInherited is DetachSubject for an erasure that a dropped region has left unfinished. The list of referring scopes was dropped
// too, so it asks all that can refer. It reads the parent's schema, which a new region may not have yet.
func (x Crossings) DetachInherited(ctx context.Context, hash string) error {
	name, parent := x.Fabric.Scope.Region, x.Fabric.Scope.Parent()
	if parent == nil || !parent.Here() || !x.isConnected() {
		return errNoPeers
	}
	if _, err := x.Fabric.cfg.Peers.Regions(); err != nil {
		return err
	}
	var searches []*spanning.Search
	for _, parents := range parent.Schema().All() {
		scopes := slices.DeleteFunc(x.scopesOf(parents.ReferencedBy, (*schema.ForeignKey).MayCross), func(scope string) bool { return scope == name })
		if len(scopes) > 0 && parents.Placement != nil && parents.Placement.Includes(name) {
			searches = append(searches, searchOf(parents, scopes...))
		}
	}
	_, err := x.search(ctx, x.asker(spanning.Selection{Subject: hash}).Detach, searches...)
	return err
}

// scopesOf lists, in a parent fabric, the scopes that store the referring collections of the foreign keys that are wanted.
func (x Crossings) scopesOf(keys []*schema.ForeignKey, wanted func(*schema.ForeignKey) bool) []string {
	if len(keys) == 0 || !x.isConnected() {
		return nil
	}
	names, _ := x.Fabric.cfg.Peers.Regions() // the callers do without scopes that they cannot ask
	return slices.DeleteFunc(append(names, ""), func(name string) bool {
		return !slices.ContainsFunc(keys, func(fk *schema.ForeignKey) bool {
			return wanted(fk) && isStoredIn(fk.From, name)
		})
	})
}

func truncationRefusal(parents *Collection, child string) error {
	if child == "" {
		return nil
	}
	return failure(StillReferenced, "%s refers to a document of this collection: empty the referring collection first", child).in(parents.Name, "")
}

// CheckTruncation refuses, before any scope is emptied, to empty a placed collection that another one refers to. If a scope does not
// answer, it leaves the decision to the removals.
func (x Crossings) CheckTruncation(ctx context.Context, parents *Collection) error {
	ctx, cancel := context.WithTimeout(ctx, ownershipTimeout)
	defer cancel()
	child, _ := x.findOtherChild(ctx, parents)
	return truncationRefusal(parents, child)
}

func (x Crossings) findOtherChild(ctx context.Context, parents *Collection) (string, error) {
	scopes := x.scopesOf(parents.ReferencedBy, func(fk *schema.ForeignKey) bool { return fk.From != fk.To })
	return x.search(ctx, x.asker(spanning.Selection{AnyScope: true, SkipSelf: true}).Find, searchOf(parents, scopes...))
}

// DetachSelf ends all references between the rows of a placed collection, so that its scopes can be emptied one by one. It refuses if
// another collection may prevent that. began is false if it has changed no row.
func (x Crossings) DetachSelf(ctx context.Context, coll *Collection, scopes []string) (began bool, err error) {
	if !x.isConnected() {
		return false, errNoPeers
	}
	if child, err := x.findOtherChild(ctx, coll); child != "" || err != nil {
		return false, cmp.Or(err, truncationRefusal(coll, child))
	}
	_, err = x.search(ctx, x.asker(spanning.Selection{AnyScope: true, OnlySelf: true}).Detach, searchOf(coll, scopes...))
	return true, err
}

// CheckRegionDrop refuses to drop a region that another scope refers to. It needs all members of the scopes that may.
// It fails with HomeUnreachable if it has found no reference, and lacks an answer.
func (x Crossings) CheckRegionDrop(ctx context.Context, name string) error {
	asker := spanning.Asker{Directory: x.Fabric.cfg.Peers, Scope: name}
	byScope := map[string][]*spanning.Search{}
	for _, parents := range x.Fabric.Schema().All() {
		if len(parents.ReferencedBy) > 0 && x.isConnected() {
			if _, err := x.Fabric.cfg.Peers.Regions(); err != nil {
				return err
			}
		}
		for _, scope := range x.scopesOf(parents.ReferencedBy, (*schema.ForeignKey).MayCross) {
			if scope != name && parents.Placement != nil && parents.Placement.Includes(name) {
				byScope[scope] = append(byScope[scope], searchOf(parents, scope))
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, ownershipTimeout/2)
	defer cancel()
	refusals := make(chan error, len(byScope))
	for scope, searches := range byScope {
		go func() {
			_, err := x.search(ctx, asker.Fence, searches...)
			if i := slices.IndexFunc(searches, func(s *spanning.Search) bool { return s.Child != "" }); i >= 0 { // also if another search has failed
				err = failure(StillReferenced, "%s refers to a document of region %s: remove or change what refers to it first", searches[i].Child, name)
			} else if err != nil {
				err = failure(HomeUnreachable, "rows in %s may refer to %s in region %s, and not all members there answer",
					cmp.Or(scope, "the global data"), searches[0].Collection.Name, name)
			}
			refusals <- err
		}()
	}
	var refusal error
	for range byScope {
		if err := <-refusals; refusal == nil || CodeOf(err) == StillReferenced {
			refusal = err
		}
	}
	return refusal
}

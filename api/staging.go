package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

const maxStagedIDBytes = 32

// IsStaged reports whether a name is that of a staged collection, NAME.staged-ID. See fabric.Staging.
func IsStaged(name string) bool {
	_, _, staged := policy.StagedTarget(name)
	return staged
}

// checkName accepts the name of an ordinary or a staged collection.
func (r *CollectionRequest) checkName() error {
	target, id, staged := policy.StagedTarget(r.Name)
	switch {
	case !staged:
	case reserved.Hidden(target) || len(id) > maxStagedIDBytes || checkName("id", "a"+id, false) != nil:
		return Fail(BadName, "collection %s", quote(r.Name))
	case r.Placement != nil:
		return Fail(BadParameter, "a placed collection cannot be staged, because no commit spans its regions: create it under its final name")
	}
	return checkName("collection", target, r.System)
}

// PublishStaged gives a staged collection its final name. With replace, the same commit drops the collection that has that name.
func PublishStaged(ctx context.Context, s *Service, c *Call, name, to string, replace bool) (CollectionInfo, error) {
	if _, err := s.Collection(ctx, c, name); err != nil { // only administrators of the target find it
		return CollectionInfo{}, err
	}
	if target, _, _ := policy.StagedTarget(name); to != target {
		return CollectionInfo{}, Fail(RenameRefused, "%s can only become %s", quote(name), quote(target))
	}
	catalog := SearchCatalog(s, c)
	target := fabric.CollectionSpec{Name: to}
	err := cmp.Or(separateFromStream(ctx, c, &target, false), checkNoReaders(c.Fabric, name), catalog.PrepareCollection(ctx, to))
	if _, exists := c.Fabric.Collection(to); exists && replace && !target.Separate {
		if !c.Rights.AllowsOperation("dropCollection") {
			return CollectionInfo{}, Fail(Forbidden, "a role of the caller denies the operation dropCollection, which replacing %s needs", quote(to))
		}
		err = cmp.Or(err, checkNoReaders(c.Fabric, to))
	}
	if err == nil {
		publish := func() error {
			return fabric.Staging{Fabric: c.Fabric, Target: to, Separate: target.Separate}.Publish(ctx, name, replace)
		}
		err = s.after(c, catalog.WithLinksCopied(ctx, to, name, publish))
	}
	if err != nil {
		return CollectionInfo{}, err
	}
	return s.Collection(ctx, c, to)
}

package function

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A stored copy of a shared module has three documents in _functioncode:
//
//	@module:DIGEST:CREATED  {retired}  small, so that listing the copies is cheap
//	@code:DIGEST:CREATED    {text}
//	@map:DIGEST:CREATED     {text}
//
// A location cannot simply remove a copy that no version uses, because another location may be deploying a function that uses it.
// It retires the copy first. A deployment that sees only retired copies stores a new one. So once the retirement is stable, every
// version that relies on the copy has arrived, and the copy can go if there is none.
const (
	moduleHeadPrefix = "@module:"
	moduleCodePrefix = "@code:"
	moduleMapPrefix  = "@map:"
)

// retirementDelay outlasts a deployment that has seen a copy before its retirement, and has not committed yet.
const retirementDelay = time.Hour

type moduleCopy struct {
	digest           string
	created, retired int64       // Unix milliseconds; retired is 0 for a copy that deployments may use
	stamp            clock.Stamp // of the last change
}

func (c moduleCopy) key(prefix string) string { return fmt.Sprint(prefix, c.digest, ":", c.created) }

// moduleCopies lists the copies of a module, or of all modules if digest is empty.
func moduleCopies(fab *fabric.Fabric, digest string) (copies []moduleCopy, err error) {
	if fab, err = scope.DefiningFabric(fab); err != nil {
		return nil, err
	}
	if _, ok := fab.Collection(codeCollection); !ok {
		return nil, nil
	}
	v := fab.View()
	defer func() { _ = v.Close() }()
	var decodeErr error
	err = v.Each(codeCollection, moduleHeadPrefix+digest, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, moduleHeadPrefix+digest) {
			return false
		}
		name, created, _ := strings.Cut(d.Key[len(moduleHeadPrefix):], ":")
		c := moduleCopy{digest: strings.Clone(name), stamp: d.Stamp}
		c.created, _ = strconv.ParseInt(created, 10, 64)
		var head value.Value
		head, decodeErr = d.Value()
		retired, _ := head.Get("retired")
		c.retired, _ = retired.Int64()
		copies = append(copies, c)
		return decodeErr == nil
	})
	return copies, cmp.Or(err, decodeErr)
}

// ReadModules returns the modules with the given digests.
func ReadModules(ctx context.Context, fab *fabric.Fabric, digests ...string) (modules []*Module, err error) {
	for _, digest := range digests {
		copies, err := moduleCopies(fab, digest)
		if err != nil || len(copies) == 0 {
			return nil, cmp.Or(err, ErrVersionNotFound)
		}
		m, newest := &Module{Digest: digest}, copies[len(copies)-1]
		for prefix, target := range map[string]*string{moduleCodePrefix: &m.Source, moduleMapPrefix: &m.SourceMap} {
			doc, found, err := read(ctx, fab, codeCollection, newest.key(prefix))
			if err != nil || !found {
				return nil, cmp.Or(err, ErrVersionNotFound)
			}
			text, _ := doc.Get("text")
			*target = text.Str()
		}
		modules = append(modules, m)
	}
	return modules, nil
}

// moduleWrites returns the writes that store the modules of which the fabric has no copy, or only retired ones.
func moduleWrites(fab *fabric.Fabric, modules []*Module, now int64) (writes []fabric.Write, err error) {
	for _, m := range modules {
		copies, err := moduleCopies(fab, m.Digest)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(copies, func(c moduleCopy) bool { return c.retired == 0 }) {
			continue
		}
		next := moduleCopy{digest: m.Digest, created: now}
		for _, c := range copies {
			next.created = max(next.created, c.created+1)
		}
		writes = append(writes, fabric.NewWrite(fabric.Upsert, codeCollection, next.key(moduleHeadPrefix), singleField("retired", value.Int(0))),
			fabric.NewWrite(fabric.Upsert, codeCollection, next.key(moduleCodePrefix), singleField("text", value.String(m.Source))),
			fabric.NewWrite(fabric.Upsert, codeCollection, next.key(moduleMapPrefix), singleField("text", value.String(m.SourceMap))))
	}
	return writes, nil
}

// storeModules commits the missing modules at once, so that the other functions of the same change set find them.
func (c *Code) storeModules(ctx context.Context, fab *fabric.Fabric, now int64) error {
	modules, err := c.LoadModules()
	if err != nil {
		return err
	}
	writes, err := moduleWrites(fab, modules, now)
	if len(writes) > 0 {
		_, err = fab.Commit(ctx, fabric.Transaction{Writes: writes})
	}
	return err
}

// keepModules is moduleWrites for a version that is already stored.
func keepModules(ctx context.Context, fab *fabric.Fabric, f *Function, now int64) ([]fabric.Write, error) {
	modules, err := ReadModules(ctx, fab, f.Modules...)
	if err != nil {
		return nil, err
	}
	return moduleWrites(fab, modules, now)
}

// usedModules returns the digests that any version of a function names.
func usedModules(fab *fabric.Fabric) (map[string]bool, error) {
	used := map[string]bool{}
	return used, scan(fab, Collection, "", func(_ string, doc value.Value) bool {
		list, _ := doc.Get("modules")
		for _, digest := range list.Items() {
			used[strings.Clone(digest.Str())] = true
		}
		return true
	})
}

// CollectModules retires the modules that no version uses, and removes those that an earlier call has retired.
// isStable reports whether all locations have seen some commits, and this one has all that are concurrent with them.
func CollectModules(ctx context.Context, fab *fabric.Fabric, now int64, isStable func(clock.Vector) bool) error {
	copies, err := moduleCopies(fab, "")
	copies = slices.DeleteFunc(copies, func(c moduleCopy) bool {
		return c.retired > 0 && (now-c.retired < retirementDelay.Milliseconds() || !isStable(clock.Vector{}.With(c.stamp.Origin, c.stamp.Time)))
	})
	if err != nil || len(copies) == 0 {
		return err
	}
	used, err := usedModules(fab) // only now, so that it includes the versions that are concurrent with a stable retirement
	if err != nil {
		return err
	}
	for _, c := range copies {
		if used[c.digest] {
			continue
		}
		var t fabric.Transaction
		if c.retired == 0 {
			t.Writes = append(t.Writes, fabric.NewWrite(fabric.Update, codeCollection, c.key(moduleHeadPrefix), singleField("retired", value.Int(now))))
		} else {
			for _, prefix := range []string{moduleHeadPrefix, moduleCodePrefix, moduleMapPrefix} {
				t.Writes = append(t.Writes, fabric.NewWrite(fabric.Remove, codeCollection, c.key(prefix), value.Null()))
			}
		}
		if _, err := fab.Commit(ctx, t); err != nil && fabric.CodeOf(err) != fabric.NotFound { // another location may have removed it
			return err
		}
	}
	return nil
}

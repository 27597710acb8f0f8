package scope

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Before feature.Repairs, pipelines and functions did not record all data subjects of what they stored, and that can outlast their
// definitions. The collection of the definitions is never dropped, so it can say whether a fabric may have such leftovers.

// extraTraced is the option of a collection of definitions that was created when all members were known to be upgraded, and none had
// created it before its upgrade. A concurrent creation would keep the option, so a location that lacks part of a log must not set it.
const extraTraced = "traced"

// EnsureDefinitions is reserved.Ensure for reserved.Pipelines and reserved.Functions.
func EnsureDefinitions(ctx context.Context, f *fabric.Fabric, name string) error {
	if _, exists := f.Collection(name); exists || f.Primary() != nil || !f.AwaitUpgraded(ctx) {
		return reserved.Ensure(ctx, f, name)
	}
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", System: true, Extra: map[string]string{extraTraced: "true"}}
	if _, err := f.CreateCollection(ctx, spec, nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
		return err
	}
	return nil
}

// extraUntraced overrides extraTraced. It is an option of its own, so that it survives a merge with a concurrent creation.
const extraUntraced = "untraced"

// NoteRecreated is fabric.Recommit.OnRecreated. An evicted location can bring back definitions of which no member knew, with their
// timers and messages.
func NoteRecreated(ctx context.Context, f *fabric.Fabric, name string, options value.Value) error {
	if _, traced := options.Get(extraTraced); traced || name != reserved.Pipelines && name != reserved.Functions {
		return nil
	}
	return f.SchemaUpdate(ctx, fabric.SetProperties(name, fabric.Properties{Extra: map[string]string{extraUntraced: "true"}}))
}

// IsTraced reports whether EnsureDefinitions has created a collection when no older version ran.
func IsTraced(c *fabric.Collection) bool { return c.Extra[extraTraced] != "" }

// HadOlder reports whether an older version may have run the pipelines or functions of a fabric. name is as for EnsureDefinitions.
func HadOlder(f *fabric.Fabric, name string) bool {
	c, exists := f.Collection(name)
	return exists && (!IsTraced(c) || c.Extra[extraUntraced] != "")
}

// OnceUpgraded ends a receipt's advice to deploy again. Any other deployment gets no TraceMark.
const OnceUpgraded = " while all locations are upgraded and connected"

// TraceMark returns the mark of a definition with some time of creation. sinceMs is from fabric.Fabric.UpgradedSince: no location runs an
// older version or an earlier definition of that name from then on. If it is 0, the mark is empty.
func TraceMark(createdMs, sinceMs int64) string {
	if sinceMs == 0 {
		return ""
	}
	return fmt.Sprint(createdMs, " ", sinceMs)
}

// TracedSince returns the time in a TraceMark, or 0. A merge can leave a definition with the mark of another one, which does not count.
func TracedSince(mark string, createdMs int64) int64 {
	created, since, found := strings.Cut(mark, " ")
	if !found {
		return 0
	}
	markedMs, _ := strconv.ParseInt(created, 10, 64) // both are 0 if they are no numbers
	sinceMs, _ := strconv.ParseInt(since, 10, 64)
	if markedMs != createdMs {
		return 0
	}
	return sinceMs
}

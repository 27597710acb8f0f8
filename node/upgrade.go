package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// The version that wrote stores of format 1 let users create collections with names that later versions reserve for the system.

// finishUpgrade moves those collections to other names when the store had format 1. It must run before the location serves, and
// before anything reads definitions. A start that fails or crashes here repeats it.
func finishUpgrade(ctx context.Context, n *Node) error {
	if upgrading, err := n.db.Upgrading(); err != nil || !upgrading || n.db.ReadOnly() != nil {
		return err
	}
	if err := n.guard.held(ctx); err != nil { // waits until the startup checks allow writes
		return err
	}
	for _, h := range n.all() {
		title, tenant := h.titled()
		moves, err := h.fabric.MoveCollections(ctx, collidesWithSystemName)
		if fabric.CodeOf(err) == fabric.ReadOnly && n.guard.trust() == "" {
			// guard.trust has no objection to the clock, so the fabric is read-only because its local copy is being replaced or removed. Another
			// location has to rename the collections.
			n.log.Warn("collections with reserved names are not renamed until another location of the fabric is upgraded", "fabric", h.reg.ID, "error", err)
			continue
		}
		if err != nil {
			return fmt.Errorf("moving collections with reserved names in fabric %s: %w", h.reg.ID, err)
		}
		for _, m := range moves {
			n.log.Warn("a collection was moved, because the system uses its name", "fabric", h.reg.ID, "from", m.From, "to", m.To)
			n.note(api.EventWarn, "upgrade", tenant, "the collection %s of %s was moved to %s, because the system uses its name", m.From, title, m.To)
		}
	}
	return n.db.FinishUpgrade()
}

// collidesWithSystemName reports whether a user made a collection under a name that the system has taken. The name alone does not decide: a
// store of format 1 also holds the system collections that upgraded locations have sent to it.
func collidesWithSystemName(v *fabric.View, c *fabric.Collection) (bool, error) {
	if scope.IsTraced(c) {
		return false, nil
	}
	switch c.Name {
	case "_owners", "_slices", "_pipelinestates": // the system makes them locally, or only after all locations of the fabric are upgraded
		return true, nil
	case "_audit", "_timers", "_functionreplies": // users could enable expiry only on key-value collections
		return !c.Expires || c.Model != api.ModelDoc, nil
	case "_roles":
		return differsFromSystem(v, c, "tenant fabric role rules")
	case "_tenants":
		return differsFromSystem(v, c, "tenant plan", "active")
	case "_pipelines":
		return differsFromSystem(v, c, "text user deployed")
	case "_functions":
		return differsFromSystem(v, c, "deployed user", "use")
	case "_functioncode":
		return differsFromSystem(v, c, "source", "value changed user")
	case "_queryfunctions":
		return differsFromSystem(v, c, "name code deterministic")
	case "_schedules":
		return differsFromSystem(v, c, "fired")
	}
	return strings.HasPrefix(c.Name, reserved.Materialized), nil
}

// differsFromSystem reports whether a collection has an option or a document that the system collection of that name never has.
// Each shape lists the field names of one kind of the system's documents.
func differsFromSystem(v *fabric.View, c *fabric.Collection, shapes ...string) (differs bool, err error) {
	if c.Local || c.Model != api.ModelDoc || c.WaitForSync || c.AllowAsync || c.HasStream || !c.HoldsDocuments() ||
		len(c.Indexes)+len(c.Extra) > 0 || !c.CRDT.Empty() {
		return true, nil
	}
	err = v.Each(c.Name, "", false, func(d fabric.Document) bool {
		doc, err := d.Value()
		differs = err != nil || !slices.ContainsFunc(shapes, func(shape string) bool { return hasFields(doc, shape) })
		return !differs
	})
	return differs, err
}

func hasFields(doc value.Value, names string) bool {
	for name := range strings.FieldsSeq(names) {
		if _, ok := doc.Get(name); !ok {
			return false
		}
	}
	return true
}

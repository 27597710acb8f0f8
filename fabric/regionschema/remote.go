package regionschema

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// updateParent copies the region's newer settings to the parent. After SendToParent it still fails, so that Run compares again.
func (c *Copier) updateParent(ctx context.Context, parent *fabric.Fabric, now schemas, report func(error)) error {
	refusal := update(ctx, parent, ToParent(now.parent, now.region), report)
	if fabric.CodeOf(refusal) != fabric.ReadOnly || c.SendToParent == nil {
		return refusal
	}
	var documents []value.Value
	for key, d := range now.region.Definitions() {
		if _, needed := d.Patch(now.parent.Definition(key)); needed {
			whole, _ := d.Patch(nil)
			documents = append(documents, whole)
		}
	}
	if err := c.SendToParent(ctx, value.AppendJSON(nil, value.OwnItems(documents))); err != nil && ctx.Err() == nil {
		report(fmt.Errorf("sending the definitions of placed collections to %s: %w", parent, err))
	}
	return refusal
}

// Receive copies to a parent what a Copier has passed to SendToParent: a JSON array of schema documents.
func Receive(ctx context.Context, parent *fabric.Fabric, message []byte) error {
	documents, err := value.Parse(message, value.Limits{Bytes: len(message)})
	if err != nil {
		return err
	}
	var definitions []*schema.Definition
	for _, doc := range documents.Items() {
		d := schema.ReadDefinition(doc)
		if d == nil {
			return errors.New("a definition from a region has no settings")
		}
		definitions = append(definitions, d)
	}
	return parent.SchemaUpdate(ctx, fabric.CopyDefinitions(definitions))
}

package reshard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// readSource checks the source, and derives the target's definition from it, except for the placement.
func (c *copier) readSource(ctx context.Context) (err error) {
	if c.source, err = c.client.Properties(ctx, c.Source); err != nil {
		return err
	}
	if c.state.SourceID != "" && c.state.SourceID != c.source.ID {
		return fmt.Errorf("%s was replaced during the copy: drop %s, and start again", c.Source, c.Target)
	}
	if err := checkSource(&c.source); err != nil {
		return err
	}
	if c.definition, err = c.client.Definition(ctx, c.Source); err != nil {
		return err
	}
	if checkpointOf(c.definition.Metadata).Run != "" {
		return fmt.Errorf("%s is an unfinished copy: finish it first", c.Source)
	}
	c.definition.Name = c.Target
	if keys := c.source.KeyOptions; !keys.UserKeys {
		if !c.AllowUserKeys {
			return fmt.Errorf("%s has allowUserKeys false, with which %s would refuse the copied keys: add --allow-user-keys if its writers may choose keys", c.Source, c.Target)
		}
		c.definition.Properties["keyOptions"], _ = json.Marshal(client.KeyOptions{UserKeys: true, Type: keys.Type}) // it always encodes
	}
	return nil
}

// choosePlacement completes the options from the existing collections. target is nil unless a placed one exists.
func (c *copier) choosePlacement(target *client.Placement) error {
	from, to := cmp.Or(c.source.Placement, &client.Placement{}), cmp.Or(target, &client.Placement{})
	c.placement = client.Placement{ShardBy: cmp.Or(c.ShardBy, to.ShardBy, from.ShardBy), Shards: cmp.Or(c.Shards, to.Shards, DefaultShards), Keys: cmp.Or(target, from).Keys}
	switch {
	case c.placement.ShardBy == "":
		return errors.New("name the field that chooses the shard with --shard-by; _key suits most collections")
	case from.Shards > 0 && c.placement.Shards%from.Shards != 0:
		return fmt.Errorf("%s has %d shards: --shards must be a multiple of that, not %d", c.Source, from.Shards, c.placement.Shards)
	case from.Shards > 0 && c.placement.ShardBy != from.ShardBy:
		return fmt.Errorf("%s is sharded by %s, and another field would mix its data subjects: leave out --shard-by, or export and import it", c.Source, from.ShardBy)
	case target != nil && target.String() != c.placement.String():
		return fmt.Errorf("%s exists with the placement %s: drop it, or choose another name", c.Target, target)
	}
	c.definition.Properties["placement"] = json.RawMessage(c.placement.String())
	return c.placement.Validate()
}

// openTarget creates the target or takes its copy over, and prepares it for rows.
func (c *copier) openTarget(ctx context.Context) error {
	target, err := c.client.Properties(ctx, c.Target)
	missing := client.NumOf(err) == client.NumCollectionNotFound
	if err != nil && !missing {
		return err
	}
	if err := c.choosePlacement(target.Placement); err != nil {
		return err
	}
	var previous string
	if missing {
		// The target begins with the constraints, so that the server refuses now what shards cannot have.
		initial := c.definition
		initial.Properties = maps.Clone(initial.Properties)
		delete(initial.Properties, "events")
		err = progress.While(c.Progress, "creating the shards", func() error { return c.client.CreateFromDefinition(ctx, initial) })
		if err == nil {
			target, err = c.client.Properties(ctx, c.Target)
		}
	} else {
		previous, err = c.resume(ctx)
	}
	if err == nil && c.state.Token == "" {
		c.state.SourceID = c.source.ID
		c.state.Token, err = c.tokenOfNow(ctx, c.Source)
	}
	if err != nil {
		return err
	}
	c.state.Gap = c.state.Gap || c.Repair
	if err := c.takeOver(ctx, cmp.Or(previous, target.ID)); err != nil { // the ID stands for a target that no command has owned
		return err
	}
	if err := c.inheritErasures(ctx); err != nil {
		return err
	}
	return c.prepareTarget(ctx)
}

// resume reads the checkpoint, and returns its run. It also accepts the empty target that a command leaves if it is killed before the first one.
func (c *copier) resume(ctx context.Context) (run string, _ error) {
	target, err := c.client.Definition(ctx, c.Target)
	if err != nil {
		return "", err
	}
	if saved := checkpointOf(target.Metadata); saved.SourceID == c.source.ID {
		run, saved.Run, saved.Inherit = saved.Run, c.state.Run, false
		c.state = saved
		return run, nil
	}
	rows, err := c.client.Count(ctx, c.Target)
	unused := c.Source != c.Target && rows == 0 && target.Metadata == nil && len(target.Indexes) == 0 && target.Properties["events"] == nil &&
		target.Properties["placement"] != nil && reflect.DeepEqual(target.KeyValue, c.definition.KeyValue)
	for name, text := range target.Properties {
		unused = unused && bytes.Equal(text, c.definition.Properties[name])
	}
	if err == nil && !unused {
		return "", fmt.Errorf("%s exists, and is not an unfinished copy of %s: if that copy has finished, use it; otherwise choose another name", c.Target, c.Source)
	}
	return "", err
}

// prepareTarget gives the target the source's indexes and merge rules, but no constraints: rows arrive in another order than they were
// written, so two may hold one unique value for a while, and old rows need not match the schema.
func (c *copier) prepareTarget(ctx context.Context) error {
	properties := c.properties("crdt")
	maps.Copy(properties, map[string]any{"schema": nil, "strong": false, "consistency": nil, "invariants": map[string]any{"unique": nil, "check": nil}})
	if c.source.Files != nil { // old files need not keep to the limits
		properties["files"] = nil
	}
	if _, err := c.writer.SetProperties(ctx, c.Target, properties); err != nil {
		return err
	}
	target, err := c.client.Definition(ctx, c.Target)
	if err != nil {
		return err
	}
	for _, x := range target.Indexes {
		if !slices.ContainsFunc(c.definition.Indexes, func(y client.Index) bool { return reflect.DeepEqual(x, y) }) {
			c.report("dropping the index %s of %s, because %s lacks it", x.Name, c.Target, c.Source)
			if err := c.writer.DropIndex(ctx, c.Target, x.Name); err != nil {
				return err
			}
		}
	}
	for _, x := range c.definition.Indexes {
		if _, err := c.writer.CreateIndex(ctx, c.Target, x); err != nil {
			return fmt.Errorf("index %s: %w", x.Name, err)
		}
	}
	return nil
}

// completeTarget sets the options that the target has lacked. Events come last, so that copied rows trigger nothing.
func (c *copier) completeTarget(ctx context.Context) error {
	properties := map[string]any{"restoreSchema": true, "waitForSync": false, "allowAsync": false, "hasStream": false}
	maps.Copy(properties, c.properties("schema", "strong", "invariants", "consistency", "waitForSync", "allowAsync", "hasStream", "files"))
	target, err := c.writer.SetProperties(ctx, c.Target, properties)
	for err == nil && slices.ContainsFunc(target.Promises, func(p client.Promise) bool { return p.State != "active" }) {
		if err := cmp.Or(checkPromises(&target), pause(ctx)); err != nil {
			return err
		}
		target, err = c.client.Properties(ctx, c.Target)
	}
	if err == nil && c.source.Events {
		_, err = c.writer.SetProperties(ctx, c.Target, c.properties("events"))
	}
	return err
}

// properties returns those of the named properties that the source declares.
func (c *copier) properties(names ...string) map[string]any {
	out := map[string]any{}
	for _, name := range names {
		if text, ok := c.definition.Properties[name]; ok {
			out[name] = text
		}
	}
	return out
}

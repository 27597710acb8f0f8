package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/region"
)

// Definition has the options, indexes and metadata of a collection: what is needed to create an empty copy of it.
type Definition struct {
	Name string `json:"name"`
	// Properties are members of the request that creates a collection. Those that have their default value are left out.
	Properties map[string]json.RawMessage `json:"properties"`
	KeyValue   *KeyValueOptions           `json:"keyValue,omitempty"` // nil unless it is a key-value collection
	Metadata   json.RawMessage            `json:"metadata,omitempty"`
	// Indexes lists the indexes that users created. The others follow from the properties.
	Indexes []Index `json:"indexes,omitempty"`
}

// KeyValueOptions are the options of a key-value collection.
type KeyValueOptions struct {
	Expiration bool `json:"expiration"`
	Blobs      bool `json:"blobs,omitempty"` // the values are files
}

// DefinitionProperties lists the names that Definition.Properties can have.
func DefinitionProperties() []string {
	return []string{"type", "isLocal", "isSystem", "waitForSync", "allowAsync", "hasStream", "events", "keyOptions", "crdt", "timeseries",
		"schema", "consistency", "strong", "invariants", "materialized", "acrossRegions", "placement", "files"}
}

// Definition reads the definition of a collection. The server refuses a caller who may see only a part of the collection.
func (c *Client) Definition(ctx context.Context, name string) (Definition, error) {
	var properties map[string]json.RawMessage
	if err := c.do(ctx, &call{method: http.MethodGet, path: schemaPath(name) + "/properties", repeat: repeatSafe}, &properties); err != nil {
		return Definition{}, err
	}
	if string(properties["isStream"]) == "true" {
		return Definition{}, fmt.Errorf("%s is a stream, and only collections have a definition", name)
	}
	d := Definition{Name: name, Properties: declaredProperties(properties)}
	indexes, err := c.Indexes(ctx, name)
	if err != nil {
		return Definition{}, err
	}
	for _, x := range indexes {
		if !isImplicitIndex(x, properties["invariants"]) {
			x.ID, x.Building, x.Progress = "", false, 0
			d.Indexes = append(d.Indexes, x)
		}
	}
	metadata, err := c.Metadata(ctx, name)
	if err != nil {
		return Definition{}, err
	}
	if string(metadata) != "{}" {
		d.Metadata = metadata
	}
	if string(properties["collectionModel"]) == `"KV"` {
		all, err := c.KVCollections(ctx)
		if err != nil {
			return Definition{}, err
		}
		d.KeyValue = &KeyValueOptions{Expiration: slices.Contains(all, KVCollection{Name: name, Expiration: true}), Blobs: string(properties["blobs"]) == "true"}
	}
	return d, nil
}

// isImplicitIndex reports whether an index is built in or backs a unique or foreign key among the collection's constraints (invariants).
func isImplicitIndex(x Index, invariants json.RawMessage) bool {
	var parsed Invariants
	_ = json.Unmarshal(invariants, &parsed) // an older server sends none
	for field := range parsed.Reference {
		if x.Name == "reference_"+strings.NewReplacer("`", "", ".", "_").Replace(field) {
			return true
		}
	}
	return x.Type == "primary" || x.Type == "edge" || strings.HasPrefix(x.Name, "unique:") || strings.HasPrefix(x.Name, "reference:")
}

// declaredProperties omits properties that describe state or have their default value.
func declaredProperties(properties map[string]json.RawMessage) map[string]json.RawMessage {
	var keys map[string]json.RawMessage
	if json.Unmarshal(properties["keyOptions"], &keys) == nil {
		delete(keys, "lastValue")
		properties["keyOptions"], _ = json.Marshal(keys) // the members were JSON before
	}
	var crdt map[string]map[string]json.RawMessage
	if json.Unmarshal(properties["crdt"], &crdt) == nil {
		for _, declaration := range crdt {
			delete(declaration, "disputed") // set when locations have concurrently declared different types
		}
		properties["crdt"], _ = json.Marshal(crdt) // the members were JSON before
	}
	defaults := []string{"", "null", "false", "{}", `"session"`, `{"allowUserKeys":true,"type":"traditional"}`}
	declared := map[string]json.RawMessage{}
	if properties["materialized"] != nil { // a materialized view's query determines where its rows are stored
		delete(properties, "placement")
	}
	for _, name := range DefinitionProperties() {
		if !slices.Contains(defaults, string(properties[name])) {
			declared[name] = properties[name]
		}
	}
	if string(declared["consistency"]) == `"strong"` { // implied by the property "strong"
		delete(declared, "consistency")
	}
	return declared
}

// CreateFromDefinition creates a collection with the name and the properties of d, without indexes and metadata. For a
// key-value collection, it sets only isLocal and placement; SetProperties sets the others.
func (c *Client) CreateFromDefinition(ctx context.Context, d Definition) error {
	// A placement restricts each row to some locations (a region). A server that predates regions would ignore it, and store the rows
	// everywhere.
	if err := c.regions.require(ctx, c, d.Properties["placement"] != nil); err != nil {
		return err
	}
	if d.KeyValue != nil {
		body := map[string]any{"isLocal": string(d.Properties["isLocal"]) == "true"}
		if d.KeyValue.Blobs {
			body["blobs"] = true
		}
		if p := d.Properties["placement"]; p != nil {
			body["placement"] = p
		}
		return c.do(ctx, &call{method: http.MethodPost, path: kvPath(d.Name), body: body,
			query: url.Values{"expiration": {strconv.FormatBool(d.KeyValue.Expiration)}}}, nil)
	}
	body := map[string]any{"name": d.Name}
	if d.Properties["schema"] != nil {
		body["restoreSchema"] = true // accepts JSON Schema keywords that have no effect, which are otherwise refused
	}
	for name, v := range d.Properties {
		body[name] = v
	}
	var p Placement
	if json.Unmarshal(d.Properties["placement"], &p) == nil && p.ShardsByField() && p.Keys == "" && d.Properties["timeseries"] == nil {
		// The described collection takes any key. Later editions must be told so, and versions without editions would refuse that.
		if e, err := c.describedEdition(ctx); err != nil {
			return err
		} else if e > 1 {
			p.Keys, body["placement"] = region.AnyKeys, &p
		}
	}
	return c.do(ctx, &call{method: http.MethodPost, path: "/collection", body: body}, nil)
}

// Metadata returns the object that an application keeps with a collection.
func (c *Client) Metadata(ctx context.Context, collection string) (json.RawMessage, error) {
	var answer struct{ Result json.RawMessage }
	err := c.do(ctx, &call{method: http.MethodGet, path: schemaPath(collection) + "/metadata", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetMetadata replaces the object that an application keeps with a collection.
func (c *Client) SetMetadata(ctx context.Context, collection string, metadata json.RawMessage) error {
	return c.do(ctx, &call{method: http.MethodPut, path: schemaPath(collection) + "/metadata", body: metadata, repeat: repeatSafe}, nil)
}

// PublishStaged renames a collection that was created as NAME.staged-ID to NAME. With replace, the same commit drops the collection that
// has that name.
func (c *Client) PublishStaged(ctx context.Context, staged, name string, replace bool) error {
	return c.do(ctx, &call{method: http.MethodPut, path: schemaPath(staged) + "/rename", body: map[string]any{"name": name, "replace": replace}}, nil)
}

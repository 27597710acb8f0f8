package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// GraphCollection writes the vertices or edges of one collection through a graph: the ends of an edge must exist, and the edges of a
// vertex are removed with it. It sends WriteOptions.IdempotencyKey, but never repeats a write that may have arrived, because older servers
// ignore that key. See Error.Repeatable.
type GraphCollection struct {
	client *Client
	path   string
}

// GraphVertices returns a vertex collection of a graph.
func (c *Client) GraphVertices(graph, collection string) GraphCollection {
	return GraphCollection{c, "/graph/" + url.PathEscape(graph) + "/vertex/" + url.PathEscape(collection)}
}

// GraphEdges returns an edge collection of a graph.
func (c *Client) GraphEdges(graph, collection string) GraphCollection {
	return GraphCollection{c, "/graph/" + url.PathEscape(graph) + "/edge/" + url.PathEscape(collection)}
}

// Insert adds a vertex or an edge.
func (g GraphCollection) Insert(ctx context.Context, document any, o WriteOptions) (Meta, error) {
	return g.write(ctx, o.call(http.MethodPost, g.path, document))
}

// Update merges a patch into a vertex or an edge.
func (g GraphCollection) Update(ctx context.Context, key string, patch any, o WriteOptions) (Meta, error) {
	return g.write(ctx, o.call(http.MethodPatch, g.path+"/"+url.PathEscape(key), patch))
}

// Replace gives a vertex or an edge a new content.
func (g GraphCollection) Replace(ctx context.Context, key string, document any, o WriteOptions) (Meta, error) {
	return g.write(ctx, o.call(http.MethodPut, g.path+"/"+url.PathEscape(key), document))
}

// Remove removes a vertex or an edge. The result has only Old, if that was asked for.
func (g GraphCollection) Remove(ctx context.Context, key string, o WriteOptions) (Meta, error) {
	return g.write(ctx, o.call(http.MethodDelete, g.path+"/"+url.PathEscape(key), nil))
}

func (g GraphCollection) write(ctx context.Context, k *call) (Meta, error) {
	k.repeat = repeatUnsent
	var reply struct {
		Vertex Meta            `json:"vertex"`
		Edge   Meta            `json:"edge"`
		Old    json.RawMessage `json:"old"`
		New    json.RawMessage `json:"new"`
	}
	err := g.client.do(ctx, k, &reply)
	meta := reply.Vertex
	if reply.Edge.Key != "" {
		meta = reply.Edge
	}
	meta.Old, meta.New = reply.Old, reply.New
	return meta, err
}

package client

import (
	"context"
	"net/http"
	"net/url"
)

// Region is a subset of a fabric's locations that stores some of its rows.
type Region struct {
	Name      string   `json:"name"`
	Locations []string `json:"locations"`
	Outside   string   `json:"outside,omitempty"` // access through other locations: refuse (the default), aggregates (only) or forward
	Public    []string `json:"public,omitempty"`  // the COLLECTION.FIELD by which other locations may group aggregates
}

// RegionInfo is a region as one location sees it.
type RegionInfo struct {
	Region
	URLs   []string `json:"urls"`   // of the region's locations, the nearest first
	Member bool     `json:"member"` // the answering location stores the region
}

// RegionChange has new settings of a region. A zero field leaves its setting as it is; an empty Public that is not nil clears the list.
type RegionChange struct {
	Locations []string `json:"locations,omitzero"`
	Outside   string   `json:"outside,omitzero"`
	Public    []string `json:"public,omitzero"`
	Force     bool     `json:"force,omitzero"` // remove locations that cannot hand over their writes
}

// Regions manages the regions of a fabric, through any of the fabric's locations.
type Regions struct {
	// Client must be set. Changes need admin permission.
	Client *Client
	// Fabric is the parent of the regions. The default is the client's fabric.
	Fabric string
}

// Regions manages the regions of the client's fabric.
func (c *Client) Regions() Regions { return Regions{Client: c} }

func regionPath(name string) string { return "/regions/" + url.PathEscape(name) }

func (r Regions) do(ctx context.Context, c *call, result any) error {
	client := r.Client
	if r.Fabric != "" {
		client = client.InFabric(r.Fabric)
	}
	return client.do(ctx, c, &struct {
		Result any `json:"result"`
	}{result})
}

// List returns the regions by name.
func (r Regions) List(ctx context.Context) (list []RegionInfo, err error) {
	err = r.do(ctx, &call{method: http.MethodGet, path: "/regions", repeat: repeatSafe}, &list)
	return list, err
}

// Get returns one region.
func (r Regions) Get(ctx context.Context, name string) (info RegionInfo, err error) {
	err = r.do(ctx, &call{method: http.MethodGet, path: regionPath(name), repeat: repeatSafe}, &info)
	return info, err
}

// Create makes a region.
func (r Regions) Create(ctx context.Context, region Region) (info RegionInfo, err error) {
	err = r.do(ctx, &call{method: http.MethodPost, path: "/regions", body: region}, &info)
	return info, err
}

// Update changes a region. New locations copy it, and those that are left out hand over their writes first.
func (r Regions) Update(ctx context.Context, name string, change RegionChange) (info RegionInfo, err error) {
	err = r.do(ctx, &call{method: http.MethodPatch, path: regionPath(name), body: change}, &info)
	return info, err
}

// Drop removes a region with its rows. It needs force if the placement of a collection names the region.
func (r Regions) Drop(ctx context.Context, name string, force bool) error {
	c := &call{method: http.MethodDelete, path: regionPath(name)}
	if force {
		c.query = url.Values{"force": {"true"}}
	}
	return r.do(ctx, c, nil)
}

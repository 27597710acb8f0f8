package client

import (
	"context"
	"net/http"
	"net/url"
)

// Region is a geo-partition: a named subset of a fabric's locations, with rows that only they store. A region "eu" can keep the rows of
// European customers in Frankfurt and Paris, for example. A collection's Placement assigns its rows to regions.
type Region struct {
	Name      string   `json:"name"`
	Locations []string `json:"locations"`
	// Outside says how other locations treat requests for these rows: "refuse" them (the default), answer only queries for
	// "aggregates", or "forward" them to the region.
	Outside string   `json:"outside,omitempty"`
	Public  []string `json:"public,omitempty"` // the COLLECTION.FIELD by which other locations may group aggregates
	// KeepErasures makes Create keep the names closed that a dropped region of this name has erased.
	KeepErasures bool `json:"keepErasures,omitempty"`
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
	Force     bool     `json:"force,omitzero"` // remove locations even if their latest writes cannot be replicated first
}

// Regions manages the regions of a fabric, through any of the fabric's locations.
type Regions struct {
	// Client must be set. Changes need admin permission.
	Client *Client
	// Fabric names the fabric whose regions are managed. The default is the client's fabric.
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

// Update changes a region. Added locations copy its rows. Removed ones first replicate their writes to those that remain.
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

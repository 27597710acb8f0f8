package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
)

// AllLocations, as the only location in CreateFabric or SetFabricLocations, makes a fabric live at all locations, future ones included.
const AllLocations = "*"

// FabricInfo describes a fabric. Locations is empty when it lives in all of them.
type FabricInfo struct {
	Name      string          `json:"name"`
	System    bool            `json:"isSystem"`
	Locations []string        `json:"locations"`
	Metadata  json.RawMessage `json:"metadata,omitempty"`
	// Everywhere is true if future locations get the fabric too.
	Everywhere bool `json:"everywhere,omitempty"`
	// Edition chooses the defaults. It is 0 in a list if another replica set has the fabric, and from a version without editions.
	Edition int `json:"edition,omitempty"`
}

// UnmarshalJSON reads the server's form, in which most is below options.
func (f *FabricInfo) UnmarshalJSON(text []byte) error {
	var raw struct {
		Name    string `json:"name"`
		System  bool   `json:"isSystem"`
		Edition int    `json:"edition"`
		Options struct {
			Places     string          `json:"dcList"`
			Everywhere bool            `json:"everywhere"`
			Metadata   json.RawMessage `json:"metadata"`
		} `json:"options"`
	}
	if err := json.Unmarshal(text, &raw); err != nil {
		return err
	}
	*f = FabricInfo{Name: raw.Name, System: raw.System, Locations: []string{}, Metadata: raw.Options.Metadata, Everywhere: raw.Options.Everywhere, Edition: raw.Edition}
	for name := range strings.SplitSeq(raw.Options.Places, ",") {
		if name = strings.TrimSpace(name); name != "" {
			f.Locations = append(f.Locations, name)
		}
	}
	return nil
}

// DescribeFabrics lists the tenant's databases that live at this location, with the locations of each.
func (c *Client) DescribeFabrics(ctx context.Context) ([]FabricInfo, error) {
	var answer struct {
		Result []FabricInfo `json:"result"`
	}
	system := c.InFabric(SystemFabric)
	err := system.do(ctx, &call{method: http.MethodGet, path: "/database/user", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetFabricLocations says in which locations a database lives from now on. New ones copy it; those that are left out
// send what they have first. One that cannot stays, and the error says what would be lost.
func (c *Client) SetFabricLocations(ctx context.Context, name string, locations []string) error {
	return c.InFabric(SystemFabric).do(ctx, fabricLocationsCall(name, map[string]any{"locations": locations}), nil)
}

// ForceFabricLocations is SetFabricLocations for when a location that is left out cannot send what it has: the others
// go on without that.
func (c *Client) ForceFabricLocations(ctx context.Context, name string, locations []string) error {
	return c.InFabric(SystemFabric).do(ctx, fabricLocationsCall(name, map[string]any{"locations": locations, "force": true}), nil)
}

func fabricLocationsCall(name string, body map[string]any) *call {
	return &call{method: http.MethodPut, path: "/database/locations/" + url.PathEscape(name), body: body, repeat: repeatSafe}
}

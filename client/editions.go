package client

import (
	"context"
	"net/http"
	"strings"
)

// FabricOptions are the options of CreateFabricWith.
type FabricOptions struct {
	Locations []string // empty for all
	Edition   int      // chooses the defaults; 0 for the edition of the system fabric
}

// CreateFabricWith is CreateFabric with options.
func (c *Client) CreateFabricWith(ctx context.Context, name string, o FabricOptions) error {
	system, options := c.InFabric(SystemFabric), map[string]any{}
	if len(o.Locations) > 0 {
		options["dcList"] = strings.Join(o.Locations, ",")
	}
	body := map[string]any{"name": name, "options": options}
	if o.Edition != 0 {
		body["edition"] = o.Edition
		if e, err := system.describedEdition(ctx); err != nil {
			return err
		} else if e == 0 && o.Edition != 1 { // it would ignore the member
			return &Error{Status: http.StatusConflict, Code: "upgrade-needed", Index: -1, Message: "the location runs a version without editions: upgrade it"}
		}
	}
	return system.do(ctx, &call{method: http.MethodPost, path: "/database", body: body}, nil)
}

// Edition returns the edition of the fabric, which chooses its defaults.
func (c *Client) Edition(ctx context.Context) (int, error) {
	e, err := c.describedEdition(ctx)
	return max(e, 1), err
}

// describedEdition returns 0 if the location runs a version without editions.
func (c *Client) describedEdition(ctx context.Context) (int, error) {
	var answer struct{ Result FabricInfo }
	err := c.InRegion("").do(ctx, &call{method: http.MethodGet, path: "/database/current", repeat: repeatSafe}, &answer)
	return answer.Result.Edition, err
}

// EditionRaise says what raising the edition of a fabric changes.
type EditionRaise struct {
	From    int             `json:"from"`
	Edition int             `json:"edition"`
	Changes []EditionChange `json:"changes"`
}

// EditionChange is the effect of one default.
type EditionChange struct {
	Row  string `json:"row"`            // the name of the default
	When string `json:"when"`           // now, or deploy for the next deployment
	Kind string `json:"kind,omitempty"` // function, pipeline, query or materialized; empty unless it concerns a stored program
	Name string `json:"name,omitempty"`
	Text string `json:"text"`
}

// RaiseEdition gives the fabric a later edition. That cannot be undone.
func (c *Client) RaiseEdition(ctx context.Context, edition int) (EditionRaise, error) {
	return c.putEdition(ctx, map[string]any{"edition": edition})
}

// PreviewEdition returns what RaiseEdition would, and changes nothing.
func (c *Client) PreviewEdition(ctx context.Context, edition int) (EditionRaise, error) {
	return c.putEdition(ctx, map[string]any{"edition": edition, "dryRun": true})
}

func (c *Client) putEdition(ctx context.Context, body map[string]any) (EditionRaise, error) {
	var answer struct{ Result EditionRaise }
	err := c.InRegion("").do(ctx, &call{method: http.MethodPut, path: "/database/edition", body: body, repeat: repeatSafe}, &answer)
	return answer.Result, err
}

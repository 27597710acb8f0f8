package client

import (
	"context"
	"net/http"
	"net/url"
)

// Pipeline is a program of the streaming SQL that reads a stream, and writes streams and collections. To deploy one, only Name and Text count.
type Pipeline struct {
	Name      string              `json:"name"`
	Text      string              `json:"text"`
	User      string              `json:"user"`
	Deployed  string              `json:"deployed"`
	Active    bool                `json:"active"` // it works; otherwise messages wait for it
	Reads     string              `json:"reads"`
	Writes    []string            `json:"writes"`
	Placement string              `json:"placement"`
	Faults    int64               `json:"faults"`      // events and rows that it could not handle
	FaultsTo  string              `json:"faultStream"` // the stream that has them, with the error of each
	Events    int64               `json:"events"`      // messages that it has handled
	Rows      int64               `json:"rows"`        // that came of them
	Late      int64               `json:"late"`        // events that came after their window had closed
	Backlog   int64               `json:"backlog"`     // messages that it has not handled
	Waits     string              `json:"waits"`       // why it does not go on at this location; empty while it does
	Slices    []SubscriptionSlice `json:"slices"`
	Locations []string            `json:"locations"` // to which it is limited; empty for all of the fabric
	Warnings  []string            `json:"warnings"`  // what the change means that its author may not expect
	Created   []string            `json:"created"`   // streams and collections that the deployment has made

	// FaultMessages counts the messages in the stream FaultsTo, including failed requests and queries of sinks. It is 0 for a caller who may not read them.
	FaultMessages int64 `json:"faultMessages"`
}

// Pipelines lists the pipelines of the fabric.
func (c *Client) Pipelines(ctx context.Context) ([]Pipeline, error) {
	var answer struct {
		Result []Pipeline `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/pipelines", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Pipeline describes one pipeline.
func (c *Client) Pipeline(ctx context.Context, name string) (Pipeline, error) {
	return c.pipeline(ctx, &call{method: http.MethodGet, path: "/pipelines/" + url.PathEscape(name), repeat: repeatSafe})
}

// StopPipeline lets the messages of a pipeline wait until it is deployed again.
func (c *Client) StopPipeline(ctx context.Context, name string) (Pipeline, error) {
	p, err := c.Pipeline(ctx, name)
	if err != nil {
		return p, err
	}
	return c.pipeline(ctx, &call{method: http.MethodPut, path: "/pipelines/" + url.PathEscape(name), repeat: repeatSafe, body: map[string]any{"text": p.Text, "active": false}})
}

// DeployPipeline makes a pipeline, or gives one that is there another program.
func (c *Client) DeployPipeline(ctx context.Context, name, text string) (Pipeline, error) {
	return c.DeployPipelineWith(ctx, name, text, PipelineOptions{})
}

// PipelineOptions say more of a pipeline that is deployed.
type PipelineOptions struct {
	Restart   *bool    // whether windows and totals may begin again that the program changes; with false it is refused if any would
	Locations []string // where it runs; empty for all locations of the fabric, nil for those that it has
}

// DeployPipelineWith is DeployPipeline with options.
func (c *Client) DeployPipelineWith(ctx context.Context, name, text string, o PipelineOptions) (Pipeline, error) {
	body := map[string]any{"text": text}
	if o.Locations != nil {
		body["locations"] = o.Locations
	}
	if o.Restart != nil {
		body["restart"] = *o.Restart
	}
	return c.pipeline(ctx, &call{method: http.MethodPut, path: "/pipelines/" + url.PathEscape(name), repeat: repeatSafe, body: body})
}

// MovePipeline lets a pipeline run at some locations alone, at all of the fabric when none is named. What it has come to moves with it.
func (c *Client) MovePipeline(ctx context.Context, name string, locations ...string) (Pipeline, error) {
	body := map[string]any{"locations": append([]string{}, locations...)}
	return c.pipeline(ctx, &call{method: http.MethodPut, path: "/pipelines/" + url.PathEscape(name) + "/locations", repeat: repeatSafe, body: body})
}

func (c *Client) pipeline(ctx context.Context, k *call) (Pipeline, error) {
	var answer struct {
		Result Pipeline `json:"result"`
	}
	err := c.do(ctx, k, &answer)
	return answer.Result, err
}

// DropPipeline removes a pipeline. What it has written stays.
func (c *Client) DropPipeline(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: "/pipelines/" + url.PathEscape(name)}, nil)
}

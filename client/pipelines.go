package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// Pipeline describes a deployed streaming SQL program, which reads streams and writes streams and collections.
type Pipeline struct {
	Name      string              `json:"name"`
	Text      string              `json:"text"`
	User      string              `json:"user"`
	Deployed  string              `json:"deployed"`
	Active    bool                `json:"active"` // it is running; otherwise messages wait for it
	Reads     string              `json:"reads"`
	Writes    []string            `json:"writes"`
	Placement string              `json:"placement"`   // how events are partitioned: origin (by publishing location), key, one (not at all) or everywhere
	Faults    int64               `json:"faults"`      // events and rows that it could not handle
	FaultsTo  string              `json:"faultStream"` // the stream that receives them, each with its error
	Events    int64               `json:"events"`      // messages that it has handled
	Rows      int64               `json:"rows"`        // rows that those messages produced
	Late      int64               `json:"late"`        // events that came after their window had closed
	Backlog   int64               `json:"backlog"`     // messages that it has not handled
	Waits     string              `json:"waits"`       // why it is stalled at this location; empty while it runs
	Slices    []SubscriptionSlice `json:"slices"`      // its partitions
	Locations []string            `json:"locations"`   // the locations that may run it; empty for all of the fabric
	Warnings  []string            `json:"warnings"`    // effects of the deployment that its author may not expect
	Created   []string            `json:"created"`     // streams and collections that the deployment has made

	// Regional reports that its input is geo-partitioned, and that it runs separately in each partition (region).
	// Its counts are those of all regions that the location may read, and Warnings names the others.
	Regional bool `json:"regional,omitempty"`

	// FaultMessages counts the messages in the stream FaultsTo, including failed requests and queries of sinks. It is 0 for a caller who may not read them.
	FaultMessages int64 `json:"faultMessages"`

	// Missed counts the messages of its inputs that retention deleted at this location before it had handled them.
	Missed int64 `json:"missed"`

	Bytes     int64         `json:"bytes"`           // the size of its state
	StateLost bool          `json:"stateLost"`       // a partition lost its unreplicated state and restarted empty
	Watermark int64         `json:"watermark"`       // the lowest of its partitions, in Unix milliseconds; 0 for none
	HeldBy    PipelineClock `json:"heldBy,omitzero"` // the slowest input, which holds the watermark back

	Connections []Connection `json:"connections"` // its inputs and outputs
}

// PipelineClock identifies one input of the watermark. Event time is tracked separately for each stream and publishing location.
type PipelineClock struct {
	Stream   string `json:"stream"`
	Location string `json:"location"`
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
	return c.fetchPipeline(ctx, &call{method: http.MethodGet, path: "/pipelines/" + url.PathEscape(name), repeat: repeatSafe})
}

// StopPipeline pauses a pipeline. Its messages wait until it is deployed again.
func (c *Client) StopPipeline(ctx context.Context, name string) (Pipeline, error) {
	put := func(body map[string]any) (Pipeline, error) {
		return c.fetchPipeline(ctx, &call{method: http.MethodPut, path: "/pipelines/" + url.PathEscape(name), repeat: repeatSafe, body: body})
	}
	p, err := put(map[string]any{"active": false})
	var refusal *Error
	if !errors.As(err, &refusal) || refusal.ErrorNum != NumBadParameter {
		return p, err
	}
	// An older server requires the program. Sending it back can revert a concurrent deployment.
	if p, err = c.Pipeline(ctx, name); err != nil {
		return p, err
	}
	return put(map[string]any{"text": p.Text, "active": false})
}

// DeployPipeline creates a pipeline or replaces its program.
func (c *Client) DeployPipeline(ctx context.Context, name, text string) (Pipeline, error) {
	return c.DeployPipelineWith(ctx, name, text, PipelineOptions{})
}

// PipelineOptions are the optional settings of a deployment.
type PipelineOptions struct {
	Restart   *bool    // whether changed windows and aggregates may be reset; false refuses such a deployment
	Locations []string // where it runs; empty means all locations of the fabric, nil keeps the current ones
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
	return c.fetchPipeline(ctx, &call{method: http.MethodPut, path: "/pipelines/" + url.PathEscape(name), repeat: repeatSafe, body: body})
}

// MovePipeline restricts a pipeline to some locations, or to all of the fabric if none is
// named. Its state moves with it.
func (c *Client) MovePipeline(ctx context.Context, name string, locations ...string) (Pipeline, error) {
	body := map[string]any{"locations": append([]string{}, locations...)}
	return c.fetchPipeline(ctx, &call{method: http.MethodPut, path: "/pipelines/" + url.PathEscape(name) + "/locations", repeat: repeatSafe, body: body})
}

func (c *Client) fetchPipeline(ctx context.Context, k *call) (Pipeline, error) {
	var answer struct {
		Result Pipeline `json:"result"`
	}
	err := c.do(ctx, k, &answer)
	return answer.Result, err
}

// DropPipeline removes a pipeline. Its output stays.
func (c *Client) DropPipeline(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: "/pipelines/" + url.PathEscape(name)}, nil)
}
